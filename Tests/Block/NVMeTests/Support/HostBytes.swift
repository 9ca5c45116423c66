import Wire

func little(_ value: Int, _ size: Int) -> [UInt8] { (0..<size).map { UInt8(truncatingIfNeeded: value >> (8 * $0)) } }

func filled(_ count: Int, with byte: UInt8 = 0) -> [UInt8] { Bytes(repeating: byte, count: count).array }

extension [UInt8] {
    func number(_ offset: Int, _ size: Int) -> Int {
        self[offset..<offset + size].reversed().reduce(0) { $0 << 8 | Int($1) }
    }

    func with(_ offset: Int, _ bytes: [UInt8]) -> [UInt8] {
        var copy = self
        copy.replaceSubrange(offset..<offset + bytes.count, with: bytes)
        return copy
    }

    var digest: [UInt8] { little(Int(Checksum.crc32c(Bytes(self))), 4) }
}

/// A command, and the data in its capsule. The words begin with the tenth.
struct Capsule {
    var entry: [UInt8]
    var data: [UInt8]

    static let id = 0x1234

    init(_ opcode: UInt8, _ words: Int..., namespace: Int = 1, data: [UInt8] = [], length: Int = 0) {
        entry = filled(64).with(0, [opcode, 0x40]).with(2, little(Self.id, 2)).with(4, little(namespace, 4))
        entry = entry.with(32, little(data.count + length, 4)).with(39, [data.isEmpty ? 0x5a : 1])
        (entry, self.data) = (entry.with(40, words.flatMap { little($0, 4) }), data)
    }

    func with(_ offset: Int, _ bytes: UInt8...) -> Capsule {
        var copy = self
        copy.entry = entry.with(offset, bytes)
        return copy
    }

    static func connect(queue: Int = 0, to subsystem: String = "nqn.disk", keepAlive: Int = 0) -> Capsule {
        let names = filled(1024).with(256, Array(subsystem.utf8)).with(512, Array("nqn.host".utf8))
        let data = names.with(16, little(queue == 0 ? 0xffff : 7, 2))
        return Capsule(0x7f, queue << 16, 127, keepAlive, data: data)
    }

    static func configure(_ value: Int) -> Capsule { Capsule(0x7f, 0, 0x14, value, namespace: 0) }
    static let status = Capsule(0x7f, 0, 0x1c, namespace: 4)
    static let eventRequest = Capsule(0x0c)
    static let keepAlive = Capsule(0x18)
    static func identify(_ structure: Int) -> Capsule { Capsule(6, structure, length: 4096) }

    static func log(_ page: Int, _ length: Int, at offset: Int = 0) -> Capsule {
        Capsule(2, page | (length / 4 - 1) << 16, 0, offset, length: length)
    }

    static func read(_ block: Int, _ count: Int = 1) -> Capsule {
        Capsule(2, block, block >> 32, count - 1, length: count * 512)
    }

    static func write(_ block: Int) -> Capsule { Capsule(1, block, 0, 0, data: filled(512, with: 9)) }
    /// A write whose data the controller must request.
    static func longWrite(blocks: Int) -> Capsule { Capsule(1, 0, 0, blocks - 1, length: blocks * 512) }

    static func discard(_ ranges: (block: Int, count: Int)...) -> Capsule {
        let list = ranges.flatMap { filled(16).with(4, little($0.count, 4)).with(8, little($0.block, 8)) }
        return Capsule(9, ranges.count - 1, 4, data: filled(4096).with(0, list))
    }
}

/// Encodes a host's PDUs.
struct HostBytes {
    var hasDigests = false

    var initialize: [UInt8] { filled(128).with(2, [128, 0, 128]).with(11, [hasDigests ? 3 : 0]) }

    func command(_ capsule: Capsule) -> [UInt8] { pdu(4, capsule.entry, capsule.data) }

    func data(_ data: [UInt8], tag: Int = 0, at offset: Int = 0, isLast: Bool = true) -> [UInt8] {
        let fields = [little(Capsule.id, 2), little(tag, 2), little(offset, 4), little(data.count, 8)]
        return pdu(6, fields.flatMap { $0 }, data, flags: isLast ? 4 : 0)
    }

    private func pdu(_ type: UInt8, _ fields: [UInt8], _ data: [UInt8], flags: UInt8 = 0) -> [UInt8] {
        let start = fields.count + (hasDigests ? 12 : 8), body = signed(data)
        let digests: UInt8 = !hasDigests ? 0 : data.isEmpty ? 1 : 3
        let common: [UInt8] = [type, flags | digests, UInt8(8 + fields.count), data.isEmpty ? 0 : UInt8(start)]
        return signed(common + little(start + body.count, 4) + fields) + body
    }

    private func signed(_ part: [UInt8]) -> [UInt8] { hasDigests && !part.isEmpty ? part + part.digest : part }
}

/// A PDU of the controller.
enum Answer: Equatable {
    case initialized
    case terminated(Int, Int)
    /// The status has 0x4000 for "do not retry".
    case done(Int, result: Int = 0)
    case data([UInt8], isSuccess: Bool = false)
    case ready(tag: Int, length: Int)

    static let success = Answer.done(0)

    init(_ pdu: [UInt8]) {
        precondition(pdu[1] & 1 == 0 || Array(pdu[24..<28]) == Array(pdu[..<24]).digest, "wrong header digest")
        switch pdu[0] {
        case 1: self = .initialized
        case 3: self = .terminated(pdu.number(8, 2), pdu.number(10, 4))
        case 5: self = .done(pdu.number(22, 2) >> 1, result: pdu.number(8, 8))
        case 9: self = .ready(tag: pdu.number(10, 2), length: pdu.number(16, 4))
        case 7:
            let end = Int(pdu[3]) + pdu.number(16, 4), data = Array(pdu[Int(pdu[3])..<end])
            precondition(Array(pdu[end...]) == (pdu[1] & 2 == 0 ? [] : data.digest), "wrong data digest")
            self = .data(data, isSuccess: pdu[1] & 8 != 0)
        default: preconditionFailure("a PDU of type \(pdu[0])")
        }
    }
}
