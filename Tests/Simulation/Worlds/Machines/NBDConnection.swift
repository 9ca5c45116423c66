import ClusterMap
import SimulatedLinux

/// A client's connection of NBD, from the handshake on.
final class NBDConnection {
    private enum Phase { case greeting, options, transmission, closed }

    private static let (optionMagic, requestMagic) = (0x4948_4156_454f_5054, 0x2560_9513)
    private static let (simpleReply, structuredReply) = (0x6744_6698, 0x668e_33ef)
    private static let (goOption, structuredOption, descriptionInfo) = (7, 8, 2)

    private let socket: TCPSocket
    private let export: String
    private let isStructured: Bool
    private var phase = Phase.greeting
    private var lastHandle = 0
    private var pending: [Int: (request: Request, data: [UInt8], error: Int32)] = [:]
    private(set) var geometry: (blocks: Int, isReadOnly: Bool)?
    /// What a device opens the same disk by, whatever its name is.
    private(set) var identity = ""
    /// Only the export of a snapshot has one.
    private(set) var imageID: String?
    var onOpen: () -> Void = {}
    /// Gets the reason. It is not called after `close`.
    var onEnd: (String) -> Void = { _ in }

    init(to gateway: Endpoint, from stack: NetworkStack, export: String, isStructured: Bool) {
        (socket, self.export, self.isStructured) = (TCPSocket(connectingTo: gateway, from: stack), export, isStructured)
        socket.onChange = { [self] in readInput() }
    }

    var isOpen: Bool { phase == .transmission }
    var isOpening: Bool { phase == .greeting || phase == .options }
    var flow: UInt16? { socket.flow }

    /// The unanswered requests, oldest first.
    var requests: [Request] { pending.sorted { $0.key < $1.key }.map(\.value.request) }

    func has(_ request: Request) -> Bool { pending.values.contains { $0.request === request } }

    func forget(_ request: Request) { pending = pending.filter { $1.request !== request } }

    func send(_ request: Request) {
        lastHandle += 1
        pending[lastHandle] = (request, [UInt8](zeros: request.kind == .read ? request.length : 0), 0)
        let command =
            switch request.kind {
            case .read: 0
            case .write: 1
            case .discard: 4
            case .zero: 6
            }
        socket.send(header(command, offset: request.offset, length: request.length) + request.payload)
    }

    private func header(_ command: Int, offset: Int = 0, length: Int = 0) -> [UInt8] {
        var bytes: [UInt8] = []
        for (value, size) in [(Self.requestMagic, 4), (command, 4), (lastHandle, 8), (offset, 8), (length, 4)] {
            bytes.append(big: value, size)
        }
        return bytes
    }

    /// With `isOrderly`, it sends NBD_CMD_DISC first.
    func close(isOrderly: Bool = false) {
        if isOrderly, isOpen { socket.send(header(2)) }
        phase = .closed
        socket.close()
    }

    private func end(_ reason: String) {
        close()
        onEnd(reason)
    }

    // MARK: Input

    private func readInput() {
        while phase != .closed, socket.readableBytes > 0 {
            guard let (count, action) = socket.withInput(parse) else { break }
            socket.consume(count)
            action()
        }
        switch socket.state {
        case .ended where phase != .closed, .failed where phase != .closed: end("the connection has ended")
        default: break
        }
    }

    /// The length of the next message and what it causes; nil if it is incomplete.
    private func parse(_ input: UnsafeRawBufferPointer) -> (Int, () -> Void)? {
        switch phase {
        case .greeting: input.count < 18 ? nil : (18, sendOptions)
        case .options: parseOptionReply(input)
        case .transmission, .closed: parseReply(input)
        }
    }

    private func sendOptions() {
        var (bytes, request): ([UInt8], [UInt8]) = ([0, 0, 0, 3], [])
        request.append(big: export.utf8.count, 4)
        request += Array(export.utf8) + [0, 1, 0, UInt8(Self.descriptionInfo)]
        for (option, data) in (isStructured ? [(Self.structuredOption, [])] : []) + [(Self.goOption, request)] {
            for (value, size) in [(Self.optionMagic, 8), (option, 4), (data.count, 4)] {
                bytes.append(big: value, size)
            }
            bytes += data
        }
        phase = .options
        socket.send(bytes)
    }

    private func parseOptionReply(_ input: UnsafeRawBufferPointer) -> (Int, () -> Void)? {
        guard input.count >= 20, case let length = 20 + input.big(16, 4), input.count >= length else { return nil }
        let (option, type) = (input.big(8, 4), input.big(12, 4))
        if type >> 31 != 0 {
            let reason = String(decoding: input[20..<length], as: UTF8.self)
            return (length, { self.end(reason) })
        }
        if type == 3, input.big(20, 2) == 0 {
            geometry = (input.big(22, 8) / Request.blockBytes, input.big(30, 2) & 2 != 0)
        }
        if type == 3, input.big(20, 2) == Self.descriptionInfo {
            let description = String(decoding: input[22..<length], as: UTF8.self)
            identity = String(description.split(separator: "; identity ").last ?? "")
            imageID = description.split(separator: "; ").first { $0.hasPrefix("id ") }.map { String($0.dropFirst(3)) }
        }
        guard type == 1, option == Self.goOption else { return (length, {}) }
        phase = .transmission
        return (length, onOpen)
    }

    private func parseReply(_ input: UnsafeRawBufferPointer) -> (Int, () -> Void)? {
        guard input.count >= 16 else { return nil }
        let (magic, handle) = (input.big(0, 4), input.big(8, 8))
        guard [Self.simpleReply, Self.structuredReply].contains(magic), let request = pending[handle]?.request else {
            preconditionFailure("a reply of NBD has a wrong magic number or handle")
        }
        var (length, isLast) = (16, true)
        if magic == Self.simpleReply {
            if request.kind == .read, input.big(4, 4) == 0 { length += request.length }
            guard input.count >= length else { return nil }
            pending[handle]?.error = Int32(input.big(4, 4))
            pending[handle]?.data.set(0, input.part(16, length - 16))
        } else {
            guard input.count >= 20, input.count >= 20 + input.big(16, 4) else { return nil }
            (length, isLast) = (20 + input.big(16, 4), input.big(4, 2) & 1 != 0)
            if input.big(6, 2) == 1 {
                pending[handle]?.data.set(input.big(20, 8) - request.offset, input.part(28, length - 28))
            }
            if input.big(6, 2) >> 15 != 0 { pending[handle]?.error = Int32(input.big(20, 4)) }
        }
        guard isLast, let (_, data, error) = pending.removeValue(forKey: handle) else { return (length, {}) }
        return (length, { request.completion(error == 0 ? .done(data) : .failed(error)) })
    }
}
