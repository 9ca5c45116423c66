import NBD
import NIOCore
import Wire

/// Big-endian bytes of `value`.
func be(_ value: some FixedWidthInteger) -> [UInt8] {
    withUnsafeBytes(of: value.bigEndian) { [UInt8]($0) }
}

/// Builds the bytes that a client sends.
enum ClientBytes {
    static func flags(_ flags: UInt32 = 3) -> [UInt8] { be(flags) }

    static func option(_ code: UInt32, _ payload: [UInt8] = [], length: UInt32? = nil) -> [UInt8] {
        be(Magic.option) + be(code) + be(length ?? UInt32(payload.count)) + payload
    }

    /// INFO or GO. `nameLength` and `count` override the correct values.
    static func info(
        _ code: UInt32, _ name: String, _ types: [UInt16] = [], nameLength: UInt32? = nil, count: UInt16? = nil
    ) -> [UInt8] {
        let payload =
            be(nameLength ?? UInt32(name.utf8.count)) + Array(name.utf8) + be(count ?? UInt16(types.count))
            + types.flatMap { be($0) }
        return option(code, payload)
    }

    static func go(_ name: String) -> [UInt8] { info(OptionCode.go, name) }

    static func request(
        _ type: UInt16, flags: UInt16 = 0, cookie: UInt64 = 0, offset: UInt64 = 0, length: UInt32 = 0,
        data: [UInt8] = [], magic: UInt32 = Magic.request
    ) -> [UInt8] {
        be(magic) + be(flags) + be(type) + be(cookie) + be(offset) + be(length) + data
    }

    /// A request with an extended header. The payload flag is set if there is `data`.
    static func extended(
        _ type: UInt16, flags: UInt16 = 0, cookie: UInt64 = 0, offset: UInt64 = 0, length: UInt64 = 0,
        data: [UInt8]? = nil
    ) -> [UInt8] {
        be(Magic.extendedRequest) + be(flags | (data == nil ? 0 : 0x20)) + be(type) + be(cookie) + be(offset)
            + be(data.map { UInt64($0.count) } ?? length) + (data ?? [])
    }

    /// LIST_META_CONTEXT or SET_META_CONTEXT.
    static func contexts(_ code: UInt32, _ name: String, _ queries: [String], count: UInt32? = nil) -> [UInt8] {
        func text(_ text: String) -> [UInt8] { be(UInt32(text.utf8.count)) + Array(text.utf8) }
        return option(code, text(name) + be(count ?? UInt32(queries.count)) + queries.flatMap(text))
    }

    static func read(_ offset: UInt64, _ length: UInt32, cookie: UInt64 = 0) -> [UInt8] {
        request(Command.read, cookie: cookie, offset: offset, length: length)
    }

    static func write(_ offset: UInt64, _ data: [UInt8], cookie: UInt64 = 0, flags: UInt16 = 0) -> [UInt8] {
        request(Command.write, flags: flags, cookie: cookie, offset: offset, length: UInt32(data.count), data: data)
    }

    static let disconnect = request(Command.disconnect)
}

/// Builds the bytes that the server is expected to send.
enum ServerBytes {
    static let greeting = Array("NBDMAGICIHAVEOPT".utf8) + be(3 as UInt16)

    static func option(_ code: UInt32, _ type: OptionReply, _ payload: [UInt8] = []) -> [UInt8] {
        be(Magic.optionReply) + be(code) + be(type.rawValue) + be(UInt32(payload.count)) + payload
    }

    static func reply(_ cookie: UInt64, _ error: IOFailure? = nil, data: [UInt8] = []) -> [UInt8] {
        be(Magic.simpleReply) + be(error?.rawValue ?? 0) + be(cookie) + data
    }

    /// A chunk of a structured reply.
    static func chunk(_ type: UInt16, _ cookie: UInt64, _ payload: [UInt8] = [], isLast: Bool = true) -> [UInt8] {
        be(Magic.structuredReply) + be(UInt16(isLast ? 1 : 0)) + be(type) + be(cookie) + be(UInt32(payload.count))
            + payload
    }

    /// A chunk of an extended reply to a request at `offset`.
    static func extended(
        _ type: UInt16, _ cookie: UInt64, _ offset: UInt64, _ payload: [UInt8] = [], isLast: Bool = true
    ) -> [UInt8] {
        be(Magic.extendedReply) + be(UInt16(isLast ? 1 : 0)) + be(type) + be(cookie) + be(offset)
            + be(UInt64(payload.count)) + payload
    }
}

/// A negotiation with its buffers.
struct Handshake {
    var machine: Negotiation
    var input = ByteBuffer()
    var output = ByteBuffer()

    /// A handshake in which greeting and client flags are done.
    init(flags: UInt32? = 3, refusal: OpenFailure? = nil, encryption: EncryptionPolicy = .off) {
        machine = Negotiation(refusal: refusal, encryption: encryption)
        machine.begin(&output)
        if let flags {
            _ = send(ClientBytes.flags(flags))
            output.clear()
        }
    }

    mutating func send(_ bytes: [UInt8]) -> Negotiation.Action {
        input.writeBytes(bytes)
        return machine.receive(&input, &output)
    }

    /// The server's output since the last call.
    mutating func drain() -> [UInt8] {
        output.readBytes(length: output.readableBytes)!
    }

    /// The option replies since the last time, errors without their text.
    mutating func replies() -> [OptionReply] {
        var result: [OptionReply] = []
        while let (_, _, type, length) = output.readMultipleIntegers(as: (UInt64, UInt32, UInt32, UInt32).self) {
            result.append(OptionReply(rawValue: type)!)
            output.moveReaderIndex(forwardBy: Int(length))
        }
        return result
    }
}

/// A transmission with its export.
final class Session {
    let export: HeldExport
    let machine: Transmission
    /// The number of turns requested so far.
    var turns: Int { counter.value }
    private let counter = Counter()

    private final class Counter { var value = 0 }

    init(
        _ export: HeldExport = HeldExport(), connection: UInt64 = 1, terms: NegotiatedOptions = NegotiatedOptions(),
        budget: ByteBudget = ByteBudget(), recent: RecentChanges = RecentChanges(), seesEnd: Bool = false
    ) {
        self.export = export
        let counter = counter
        machine = Transmission(
            connection: ConnectionID(connection), export: export, negotiated: terms, budget: budget, recent: recent,
            seesEnd: seesEnd
        ) {
            counter.value += 1
        }
    }

    func send(_ bytes: [UInt8]) {
        machine.receive(ByteBuffer(bytes: bytes), for: export)
    }

    /// The bytes that one turn of the shell sends. The client acknowledges them at once unless `isSilent`.
    func drain(isSocketFull: Bool = false, isSilent: Bool = false) -> [UInt8] {
        var result: [UInt8] = []
        repeat {
            while let payload = machine.nextReplies() { result += payload.joined.array }
            if !isSilent { machine.clientReceived(allBut: 0) }
            machine.resume(for: export, isSocketFull: isSocketFull)
        } while !machine.replies.isEmpty
        result += machine.takeProbe()
        machine.endTurn()
        return result
    }
}
