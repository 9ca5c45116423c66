import Protocol
import Storage
import Wire

/// Reads and writes that need something from the disk before they can be applied. The OSD's event loop does not wait
/// for that, so other objects and PGs go on.
///
/// On the primary, such a request holds its object, and begins again when the store has loaded what it needs. On
/// another member, the write and all later messages of the PG wait in the backlog.
extension PlacementGroup {
    /// Returns true if the data for `need` is in memory. Otherwise starts a load, which ends with `loadCompleted`.
    func ensureLoaded(_ need: StoreNeed, for purpose: @autoclosure () -> PendingRead.Purpose) -> Bool {
        let number = freeReadNumber()
        if host.load(need, number: number, for: slot) { return true }
        host.occurred(.waitedForLoad)
        reads[number] = PendingRead(purpose: purpose())
        return false
    }

    /// Continues the work that waited for a load.
    public func loadCompleted(_ number: UInt32) {
        switch reads[number]?.purpose {
        case .load(let request, let client)?:
            reads[number] = nil
            restartRequest(request, client)
        case .changes(var execution)?:
            reads[number] = nil
            continueWrite(&execution)
        case .replica(let request, let client)?:
            reads[number] = nil
            readAsReplica(request, from: client)
        case .backlog?:
            reads[number] = nil
            continueBacklog()
        case .resume(let resume)?:
            reads[number] = nil
            resume()
        default:
            // The load belongs to an older interval, so nothing waits for it.
            break
        }
    }

    // MARK: The primary

    /// True if the request can proceed. Otherwise it has changed nothing, and is restarted after the load.
    func loadIfNeeded(_ need: StoreNeed, for request: OperationRequest, _ client: SessionID) -> Bool {
        // Internal writes cannot be restarted.
        if request.id == .none || ensureLoaded(need, for: .load(request, client)) { return true }
        hold(request.object)
        return false
    }

    /// True if everything that the request's steps need is in memory. Otherwise it is restarted after the load.
    func loadIfNeeded(for request: OperationRequest, _ client: SessionID) -> Bool {
        guard loadIfNeeded(.record(request.object), for: request, client) else { return false }
        var version = request.object
        if request.snap != .head, let clone = clone(neededBy: request) {
            guard loadIfNeeded(.record(clone), for: request, client) else { return false }
            version = clone
        }
        for case .sparseRead(let offset, let length) in request.steps {
            guard loadIfNeeded(.extents(version, offset: offset, length: UInt64(length)), for: request, client) else {
                return false
            }
        }
        // A plain object that grows gets a layout of its extents.
        if isErasureCoded, request.isWrite, store.layoutSummary(of: version) == nil, let size = host.size(of: version),
            size > 0
        {
            guard loadIfNeeded(.extents(version, offset: 0, length: size), for: request, client) else { return false }
        }
        // A full PG accepts only writes over existing data.
        return hasSpace
            || request.steps.lazy.flatMap(\.rewrittenRanges).allSatisfy {
                loadIfNeeded(.extents(version, offset: $0.lowerBound, length: UInt64($0.count)), for: request, client)
            }
    }

    /// Returns true if the changes of a request that has read data can be applied from memory. Otherwise the request
    /// waits for a load, and keeps its results. It is not restarted, because the store would evict the loaded items
    /// while the request read its data again.
    func loadIfNeeded(changesOf execution: Execution) -> Bool {
        let (head, context) = (execution.draft.object, execution.request.context)
        let mayClone = !context.isNone && context.sequence > store.snapSet(of: head).sequence
        let operations = (mayClone ? [.clone(head, to: head.at(context.sequence))] : []) + execution.draft.operations
        if ensureLoaded(.operations(operations), for: .changes(execution)) { return true }
        hold(head)
        return false
    }

    /// Widens a single write to whole blocks, so that only the primary has to read the rest of them.
    func widenWrite(of request: OperationRequest, in operations: inout [Transaction.Operation]) {
        guard request.steps.count == 1, case .write(let offset, let data) = request.steps[0],
            (offset | UInt64(data.count)) % PGLimits.blockSize != 0, !others.isEmpty, !isErasureCoded,
            let whole = host.widened(request.object, offset: offset, data: data)
        else { return }
        for index in operations.indices {
            guard case .write = operations[index] else { continue }
            operations[index] = .write(request.object, offset: whole.offset, data: whole.data)
        }
    }

    // MARK: Other members

    /// True if the message can be handled now. Otherwise it must wait at the front of the backlog.
    func loadIfNeeded(for message: PGMessage) -> Bool {
        switch message.body {
        case .replicate(_, let transaction, _), .replicateTogether(_, let transaction, _):
            ensureLoaded(.operations(transaction.operations), for: .backlog)
        case .flatWrite(let write):
            ensureLoaded(
                .write(write.change.object, offset: write.change.offset, length: UInt64(write.change.data.count)),
                for: .backlog)
        case .push(let part) where host.compresses(id.pool):
            ensureLoaded(.recovery(part.dataOperations), for: .backlog)
        default: true
        }
    }

    private func continueBacklog() {
        while let (from, message) = backlog.first, loadIfNeeded(for: message) {
            backlog.removeFirst()
            handle(message, from: from)
        }
    }
}

extension ObjectOperation {
    /// The range of a write, or the partial blocks of a discard.
    var rewrittenRanges: [Range<UInt64>] {
        let size = PGLimits.blockSize
        switch self {
        case .write(let offset, let data) where offset <= Int64.max: return [offset..<offset + UInt64(data.count)]
        case .zero(let offset, let length):
            return [offset, offset &+ length].filter { $0 % size != 0 && $0 <= Int64.max }.map {
                $0 / size * size..<($0 / size + 1) * size
            }
        default: return []
        }
    }
}
