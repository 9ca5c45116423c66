import NBD
import Wire

/// Passes the commands of an I/O queue to the export. The controller has no write cache, so every change is durable.
final class IOCommands: CommandSet, Requester {
    private let queue: QueuePair
    private let namespace: Namespace
    private let controller: NVMeController
    /// The remaining ranges of discards, by slot. They run one by one, so that a command is one operation at a time.
    private var discards: [Int: Bytes] = [:]

    private static let rangeBytes = 16

    init(_ queue: QueuePair, _ namespace: Namespace, of controller: NVMeController) {
        (self.queue, self.namespace, self.controller) = (queue, namespace, controller)
    }

    func execute(_ command: NVMeCommand, _ data: Bytes, slot: Int) throws(Status) {
        guard let opcode = IOOpcode(rawValue: command.opcode), opcode.isSupported(with: namespace.features) else {
            throw command.fabricsType == .connect ? .sequenceError : .invalidOpcode
        }
        guard
            command.namespace == NVMeCommand.soleNamespace
                || (opcode == .flush && command.namespace == NVMeCommand.allNamespaces)
        else { throw .invalidNamespace }
        if namespace.isInaccessible { throw .pathInaccessible }
        if opcode.changesData, namespace.isReadOnly { throw .writeProtected }
        switch opcode {
        case .read:
            let (offset, length) = try range(of: command, hasData: true)
            namespace.export.read(offset: offset, length: Int(length), reply: begin(.read, slot, bytes: Int(length)))
        case .write:
            let offset = try range(of: command, hasData: true).offset
            namespace.export.write(offset: offset, data: data, fua: true, reply: begin(.write, slot, bytes: data.count))
        case .writeZeroes:
            let (offset, length) = try range(of: command, hasData: false)
            namespace.export.writeZeroes(offset: offset, length: length, options: .durable, reply: begin(opcode, slot))
        case .flush:
            guard command.dataBytes == 0 else { throw .invalidDataLength }
            namespace.export.flush(reply: begin(opcode, slot))
        case .datasetManagement:
            // Linux sends more data than its ranges need.
            let count = (Int(command.dword10 & 0xff) + 1) * Self.rangeBytes
            guard data.count >= count else { throw .invalidDataLength }
            for start in stride(from: 0, to: count, by: Self.rangeBytes) { _ = try range(in: data, at: start) }
            // Without the attribute "deallocate", the command has only hints.
            try discard(command.dword11 & 4 != 0 ? data[0..<count] : .empty, slot)
        }
    }

    /// The host may repeat unanswered commands elsewhere, so the export must learn of their loss.
    func queueDidEnd(wasBusy: Bool) {
        if wasBusy, namespace.isServing { controller.end() }
    }

    private func range(of command: NVMeCommand, hasData: Bool) throws(Status) -> (offset: UInt64, length: UInt64) {
        // There are no directives.
        guard command.dword12 & 0xf0_0000 == 0 else { throw .invalidField }
        let count = UInt64(command.dword12 & 0xffff) + 1
        guard command.dataBytes == (hasData ? Int(count &<< namespace.blockShift) : 0) else { throw .invalidDataLength }
        return try namespace.range(from: UInt64(command.dword10) | UInt64(command.dword11) << 32, count: count)
    }

    private func range(in list: Bytes, at start: Int) throws(Status) -> (offset: UInt64, length: UInt64) {
        let (count, first): (UInt32, UInt64) = list.withUnsafeBytes {
            ($0.integer(at: start + 4), $0.integer(at: start + 8))
        }
        return try namespace.range(from: first, count: UInt64(count))
    }

    private func discard(_ list: Bytes, _ slot: Int) throws(Status) {
        for start in stride(from: 0, to: list.count, by: Self.rangeBytes) {
            let (offset, length) = try range(in: list, at: start)
            guard length > 0 else { continue }
            discards[slot] = list[start + Self.rangeBytes..<list.count]
            let reply = begin(.datasetManagement, slot)
            return namespace.export.trim(offset: offset, length: length, fua: true, reply: reply)
        }
        queue.complete(slot)
    }

    private func begin(_ opcode: IOOpcode, _ slot: Int, bytes: Int = 0) -> PendingReply {
        namespace.willBegin(opcode, bytes: bytes)
        return PendingReply(requester: self, slot: UInt32(slot), generation: 0)
    }

    // MARK: Replies of the export

    var connection: ConnectionID { namespace.connection }
    var isAbandoned: Bool { !namespace.isServing }

    func complete(_ reply: PendingReply, failure: IOFailure?) {
        let slot = finish(reply)
        if failure != nil { controller.updateAccess() }
        if failure != nil, namespace.isInaccessible {
            discards[slot] = nil
            return queue.complete(slot, .pathInaccessible)
        }
        guard !discards.isEmpty, let rest = discards.removeValue(forKey: slot), failure == nil, !isAbandoned else {
            return queue.complete(slot, failure.map(Status.init) ?? .success)
        }
        do { try discard(rest, slot) } catch { queue.complete(slot, error) }
    }

    func complete(_ reply: PendingReply, data: Bytes) { queue.complete(finish(reply), data: data) }
    func complete(_ reply: PendingReply, parts: [ReadPart]) { queue.complete(finish(reply), parts: parts) }
    func completeWithZeroes(_ reply: PendingReply) { queue.completeWithZeroes(finish(reply)) }

    private func finish(_ reply: PendingReply) -> Int {
        if namespace.didComplete() { controller.requestTurn() }
        return Int(reply.slot)
    }
}
