import NBD
import Wire

/// A path that records its calls, checks the contract of `Export`, and answers only when the test does.
final class HeldPath: ExportPath, @unchecked Sendable {
    var size: UInt64 = 1 << 20
    var isReadOnly = false
    var state = PathState.nonOptimized
    var calls: [String] = []
    /// The unanswered operations, oldest first, with the length of a read.
    var pending: [(reply: PendingReply, length: Int?)] = []
    private(set) var written = Bytes.empty

    var description: ExportDescription {
        ExportDescription(
            name: "held", summary: "", size: size, isReadOnly: isReadOnly, features: [.trim, .writeZeroes])
    }

    func answer() {
        let (reply, length) = pending.removeFirst()
        if let length { reply.complete(with: Bytes(repeating: 5, count: length)) } else { reply.complete() }
    }

    func answerAll() { while !pending.isEmpty { answer() } }

    private func hold(_ name: String, _ offset: UInt64, _ length: Int, _ reply: PendingReply) {
        precondition(length > 0 && offset + UInt64(length) <= size && reply.isAwaited, "\(name) \(offset)+\(length)")
        calls.append("\(name) \(offset)+\(length)")
        pending.append((reply, name == "read" ? length : nil))
    }

    func read(offset: UInt64, length: Int, reply: PendingReply) { hold("read", offset, length, reply) }

    func write(offset: UInt64, data: Bytes, fua: Bool, reply: PendingReply) {
        precondition(fua, "hosts send no flushes")
        written = data
        hold("write", offset, data.count, reply)
    }

    func trim(offset: UInt64, length: UInt64, fua: Bool, reply: PendingReply) {
        hold("trim", offset, Int(length), reply)
    }

    func writeZeroes(offset: UInt64, length: UInt64, options: ZeroOptions, reply: PendingReply) {
        hold("zero", offset, Int(length), reply)
    }

    func flush(reply: PendingReply) { reply.complete() }
    func status(of context: ExportContext, offset: UInt64, length: UInt64, isOne: Bool, reply: StatusReply) {}
    func attach(_ controller: any PathController) {}
    func connectionLost(_ connection: ConnectionID, hasAsked: Bool) { calls.append("lost") }
    func left(by client: ExportClient) { calls.append("left") }
}
