import NBD
import Wire

/// An export that records its calls, and answers only when the test does.
final class HeldExport: Export, @unchecked Sendable {
    var description: ExportDescription {
        ExportDescription(
            name: "held", summary: "answers by hand", size: size, isReadOnly: isReadOnly, blockSizes: blockSizes,
            features: features, contexts: contexts)
    }
    var size: UInt64
    var isReadOnly = false
    var blockSizes = BlockSizes()
    var features: ExportFeatures = [.trim, .writeZeroes, .fastZero, .multipleConnections]
    var contexts: [ExportContext] = ["base:allocation", "x-test:colour"]
    /// One line for each call, in order.
    private(set) var calls: [String] = []
    /// The unanswered operations, oldest first, with the length for reads.
    private(set) var pending: [(reply: PendingReply, length: Int?)] = []
    /// The unanswered block status requests, oldest first.
    private(set) var statuses: [StatusReply] = []

    init(size: UInt64 = 1 << 20) {
        self.size = size
    }

    /// The calls since the last time.
    func takeCalls() -> [String] {
        defer { calls = [] }
        return calls
    }

    /// Answers the operation at `index` with success; a read with bytes of the value `fill`.
    func answer(_ index: Int = 0, fill: UInt8 = 0xaa) {
        let (reply, length) = pending.remove(at: index)
        if let length { reply.complete(with: Bytes(repeating: fill, count: length)) } else { reply.complete() }
    }

    func answer(_ index: Int = 0, parts: [ReadPart]) {
        pending.remove(at: index).reply.complete(with: parts)
    }

    /// Answers a block status request with lengths and flags.
    func answerStatus(_ extents: [(UInt64, UInt64)]) { answerStatus(0, extents) }

    func answerStatus(_ index: Int, _ extents: [(UInt64, UInt64)]) {
        statuses.remove(at: index).complete(with: extents.map { StatusExtent(length: $0.0, flags: $0.1) })
    }

    func failStatus(_ index: Int = 0, _ failure: IOFailure) {
        statuses.remove(at: index).fail(failure)
    }

    func answerWithZeroes(_ index: Int = 0) {
        pending.remove(at: index).reply.completeWithZeroes()
    }

    func fail(_ index: Int = 0, _ failure: IOFailure) {
        pending.remove(at: index).reply.fail(failure)
    }

    func answerAll() {
        while !pending.isEmpty { answer() }
        while !statuses.isEmpty { answerStatus([(1, 0)]) }
    }

    func read(offset: UInt64, length: Int, reply: PendingReply) {
        calls.append("read \(offset)+\(length)")
        pending.append((reply, length))
    }

    func write(offset: UInt64, data: Bytes, fua: Bool, reply: PendingReply) {
        let sum = Checksum.crc32c(data)
        calls.append("write \(offset)+\(data.count)\(fua ? " fua" : "") \(String(sum, radix: 16))")
        pending.append((reply, nil))
    }

    func flush(reply: PendingReply) {
        calls.append("flush")
        pending.append((reply, nil))
    }

    func trim(offset: UInt64, length: UInt64, fua: Bool, reply: PendingReply) {
        calls.append("trim \(offset)+\(length)\(fua ? " fua" : "")")
        pending.append((reply, nil))
    }

    func writeZeroes(offset: UInt64, length: UInt64, options: ZeroOptions, reply: PendingReply) {
        var words = ""
        if options.contains(.durable) { words += " fua" }
        if options.contains(.noHole) { words += " nohole" }
        if options.contains(.fast) { words += " fast" }
        calls.append("zero \(offset)+\(length)\(words)")
        pending.append((reply, nil))
    }

    func status(of context: ExportContext, offset: UInt64, length: UInt64, isOne: Bool, reply: StatusReply) {
        calls.append("\(context.name) \(offset)+\(length)\(isOne ? " one" : "")")
        statuses.append(reply)
    }

    func connectionLost(_ connection: ConnectionID, hasAsked: Bool) {
        calls.append("lost \(connection.rawValue)")
    }
}

extension ExportContext: ExpressibleByStringLiteral {
    public init(stringLiteral name: String) { self.init(name: name, id: 0) }
}
