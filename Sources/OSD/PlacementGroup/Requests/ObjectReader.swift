import Protocol
import Storage
import Wire

/// A data read or a load in progress.
struct PendingRead {
    enum Purpose {
        case push(PushKey, serial: UInt32)
        /// A read for the scrub map with this number.
        case scrub(UInt32)
        /// The `step` of a client's request.
        case request(OperationRequest, SessionID, outputs: [Bytes], step: Int)
        /// Data that a step of any kind needs to continue.
        indirect case execution(Execution, offset: UInt64, length: UInt64)
        /// A load after which a client's request begins again.
        case load(OperationRequest, SessionID)
        /// A load for the changes of a request that has read data, and has run all its steps.
        indirect case changes(Execution)
        /// A load for the first message of the backlog.
        case backlog
        /// A load for a client's read from a replica.
        case replica(OperationRequest, SessionID)
        /// Slots of an object with a layout, or blocks for a repair.
        case blocks((ReadOutcome) -> Void)
        /// A load for work with shards.
        case resume(() -> Void)
        /// The data for a client's read from a replica. `outputs` are those of the steps before the read.
        case replicaData(OperationRequest, SessionID, outputs: [Bytes], version: SnapID)

        /// The client's request that gets the data.
        var request: (request: OperationRequest, client: SessionID)? {
            switch self {
            case .push, .scrub, .load, .changes, .backlog, .replica, .blocks, .resume: nil
            case .request(let request, let client, _, _), .replicaData(let request, let client, _, _):
                (request, client)
            case .execution(let execution, _, _): (execution.request, execution.client)
            }
        }
    }
    var purpose: Purpose
    /// True if the object changed during the read: a bad copy is being replaced, or a replica has applied a write.
    var isInvalidated = false
}

/// The number of a read or a load. The PG assigns it, so a cheap hash is enough.
private struct ReadNumber: Hashable {
    private let rawValue: UInt32

    init(_ rawValue: UInt32) { self.rawValue = rawValue }

    /// `Dictionary` calls this.
    func _rawHashValue(seed: Int) -> Int { UInt64(rawValue).quickHash(seed: seed) }
}

/// A request whose steps are being executed.
struct Execution {
    var request: OperationRequest
    var client: SessionID
    /// The object's state after the earlier steps.
    var draft: ObjectDraft
    /// The object's info before the request.
    var before = ObjectInfo.none
    /// The step to be done next.
    var step = 0
    /// Data of the stored object that this step has requested.
    var fetched: [FetchedRange] = []

    /// Whether the request has waited for data or for a base.
    var hasRead = false
    var directBase: DirectWriteOutcome?
    /// True once the write has begun as a `StripeOverwrite`.
    var overwritesStripes = false

    /// True if snapshots share data with the object, or may share some after the request.
    var mayShareData: Bool { !draft.flags.isEmpty || !request.context.isNone }

    /// The outputs for the reply to a request whose present step has failed.
    var outputsAfterFailure: [Bytes] { request.dialect == nil ? [] : draft.outputs }

    mutating func completeStep(_ output: Bytes) {
        let isOptional = request.dialect?.optionalRange(of: step) != nil
        draft.outputs.append(isOptional ? RequestDialect.output(output, errno: 0) : output)
        step += 1
        if !fetched.isEmpty { fetched = [] }
    }

    /// The current step has failed. Returns true if it is optional: the request then continues after its optional
    /// range.
    mutating func skipIfOptional(_ errno: Int32) -> Bool {
        guard let run = request.dialect?.optionalRange(of: step) else { return false }
        draft.outputs += repeatElement(RequestDialect.output(.empty, errno: errno), count: run.upperBound - step)
        (step, fetched) = (run.upperBound, [])
        return true
    }
}

/// A part of the stored object.
struct FetchedRange {
    var offset: UInt64
    /// The requested length; `data` is shorter if the object ends earlier.
    var length: UInt64
    var data: Bytes
}

/// How a step ended.
enum StepOutcome {
    case done(Bytes)
    case failed(errno: Int32)
    /// The step needs this range of the stored object, and then runs again from its start.
    case reads(offset: UInt64, length: UInt64)
}

/// Keeps the reads and loads that wait for the disk, and executes read-only requests.
final class ObjectReader<Host: PGHost>: PGComponent<Host>, UsesScheduler, UsesExecutor, UsesReplica, UsesWatches,
    UsesSender, UsesScrubber, UsesSalvager, UsesErasure
{
    /// The reads and loads of this interval, by the number that their completion carries.
    private var reads: [ReadNumber: PendingRead] = [:]

    var hasPendingReads: Bool { !reads.isEmpty }

    /// True while a write to the object waits for data.
    func isReading(forWriteTo head: ObjectID) -> Bool {
        reads.values.contains { $0.purpose.request.map { $0.request.isWrite && $0.request.object == head } == true }
    }

    func cancel() { reads.removeAll() }

    func registerRead(_ read: PendingRead) -> UInt32 {
        let number = allocateReadID()
        reads[ReadNumber(number)] = read
        return number
    }

    private func allocateReadID() -> UInt32 {
        var number = nextSerial()
        while !reads.isEmpty, reads[ReadNumber(number)] != nil { number = nextSerial() }
        return number
    }

    // MARK: Loads

    /// Returns true if the data for `need` is in memory. Otherwise starts a load, which ends with `loadCompleted`.
    func ensureLoaded(_ need: StoreNeed, for purpose: @autoclosure () -> PendingRead.Purpose) -> Bool {
        let number = allocateReadID()
        if host.load(need, number: number, for: slot) { return true }
        host.occurred(.waitedForLoad)
        reads[ReadNumber(number)] = PendingRead(purpose: purpose())
        return false
    }

    /// True if the request can proceed. Otherwise it has changed nothing, and is restarted after the load.
    func loadOrRestart(_ need: StoreNeed, for request: OperationRequest, _ client: SessionID) -> Bool {
        // Internal writes cannot be restarted.
        if request.id == .none || ensureLoaded(need, for: .load(request, client)) { return true }
        scheduler.hold(request.object)
        return false
    }

    func endLoad(_ number: UInt32) -> PendingRead.Purpose? { reads.removeValue(forKey: ReadNumber(number))?.purpose }

    // MARK: Reads

    /// Continues a reading request at `step`; it then ends, or waits for data.
    func executeRead(_ request: OperationRequest, _ client: SessionID, outputs: [Bytes], step: Int) {
        assert(!request.isWrite && scheduler.requests.isInUse(request.object))
        guard step < request.steps.count else { return scheduler.finishRead(request, client, outputs: outputs) }
        var draft = store.makeDraft(of: request)
        if case .read(let offset, let length) = request.steps[step], request.dialect?.optionalRange(of: step) == nil {
            // Ordinary reads take the fast path.
            guard draft.exists else {
                return scheduler.finishRead(
                    request, client, errno: Errno.noEntry, outputs: request.dialect == nil ? [] : outputs)
            }
            let pending = PendingRead(purpose: .request(request, client, outputs: outputs, step: step))
            // A write may extend the object before the read ends.
            let size = store.size(of: draft.object) ?? 0
            let length = min(UInt64(length), size - min(size, offset))
            return readData(of: draft.object, offset: offset, length: Int(length), number: registerRead(pending))
        }
        draft.outputs = outputs
        continueRead(Execution(request: request, client: client, draft: draft, step: step))
    }

    private func continueRead(_ execution: Execution) {
        var execution = execution
        let (request, client) = (execution.request, execution.client)
        while execution.step < request.steps.count {
            let step = request.steps[execution.step]
            if case .read = step, request.dialect?.optionalRange(of: execution.step) == nil {
                // The earlier steps have not changed the object.
                return executeRead(request, client, outputs: execution.draft.outputs, step: execution.step)
            }
            if case .notify(let payload, let timeout) = step {
                return watches.notify(request, client, payload, timeoutMilliseconds: timeout, in: execution.draft)
            }
            switch executor.evaluate(step, in: execution) {
            case .done(let output): execution.completeStep(output)
            case .failed(let errno):
                if execution.skipIfOptional(errno) { continue }
                return scheduler.finishRead(request, client, errno: errno, outputs: execution.outputsAfterFailure)
            case .reads(let offset, let length):
                return fetchStepData(offset: offset, length: length, for: execution)
            }
        }
        scheduler.finishRead(request, client, outputs: execution.draft.outputs)
    }

    /// Reads stored data for a step, which then runs again.
    func fetchStepData(offset: UInt64, length: UInt64, for execution: Execution) {
        assert(scheduler.requests.isInUse(execution.request.object))
        let pending = PendingRead(purpose: .execution(execution, offset: offset, length: length))
        readData(of: execution.draft.object, offset: offset, length: Int(length), number: registerRead(pending))
    }

    /// Reads an object's data at the client's offsets. The result goes to `readCompleted`.
    private func readData(of object: ObjectID, offset: UInt64, length: Int, number: UInt32) {
        if store.overlapsLostBlocks(offset: offset, length: UInt64(length), of: object),
            let (request, client) = reads[ReadNumber(number)]?.purpose.request
        {
            reads[ReadNumber(number)] = nil
            return failRead(request, client)
        }
        guard let erasure, let layout = store.layout(of: object) else {
            return host.read(object, offset: offset, length: length, number: number, for: slot)
        }
        erasure.read(object, layout, offset: offset, length: length, number: number)
    }

    func readCompleted(_ number: UInt32, _ outcome: ReadOutcome) {
        // A read of an older interval has no entry, and is ignored.
        guard let read = reads.removeValue(forKey: ReadNumber(number)) else { return }
        if read.isInvalidated, isPrimary, let (request, client) = read.purpose.request {
            return scheduler.restartReadingRequest(request, client)
        }
        switch read.purpose {
        case .replicaData(let request, let client, let outputs, let version):
            guard !read.isInvalidated else { return replica.refuseReplicaRead(request, client) }
            replica.replicaReadCompleted(request, client, outcome, of: version, after: outputs)
        case .push(let key, let serial):
            sender.pushReadCompleted(key, serial: serial, outcome)
        case .scrub(let number):
            scrubber.readCompleted(number, outcome)
        case .blocks(let completion):
            completion(outcome)
        case .load, .changes, .backlog, .replica, .resume:
            preconditionFailure("group \(id): load \(number) ends as a read")
        case .request(let request, let client, var outputs, let step):
            switch outcome {
            case .data(let data):
                scrubber.readSucceeded(of: request.object)
                outputs.append(data)
                executeRead(request, client, outputs: outputs, step: step + 1)
            case .failed: readFailed(read, of: store.makeDraft(of: request).object, request, client)
            }
        case .execution(var execution, let offset, let length):
            switch outcome {
            case .data(let data):
                execution.fetched.append(FetchedRange(offset: offset, length: length, data: data))
                execution.hasRead = true
                execution.request.isWrite ? executor.continueWrite(&execution) : continueRead(execution)
            case .failed: readFailed(read, of: execution.draft.object, execution.request, execution.client)
            }
        }
    }

    /// Completes a read whose data is in several buffers. A native client's plain read gets them without a copy; for
    /// other requests they are joined.
    func readCompleted(_ number: UInt32, pieces: [Bytes]) {
        guard pieces.count > 1, let read = reads[ReadNumber(number)], !read.isInvalidated,
            case .request(let request, let client, _, _) = read.purpose, request.steps.count == 1,
            request.dialect == nil, !scrubber.isUnreadable(request.object)
        else { return readCompleted(number, .data(Bytes(joining: pieces))) }
        reads[ReadNumber(number)] = nil
        let reply = OperationReply(number: request.id.number, outcome: .done(errno: 0), version: info.lastUpdate)
        host.reply(reply, output: pieces, to: client)
        scheduler.endRead(request)
    }

    /// Handles a failed read of an object or one of its clones. The request is restarted after the members' copies were
    /// compared. Then it waits for an OSD that is down, or it fails.
    private func readFailed(_ read: PendingRead, of version: ObjectID, _ request: OperationRequest, _ client: SessionID)
    {
        if scrubber.beginReadErrorCheck(version) { return scheduler.restartReadingRequest(request, client) }
        if !salvager.stall(read, of: version) { failRead(request, client) }
    }

    /// Ends a request whose data cannot be read.
    private func failRead(_ request: OperationRequest, _ client: SessionID) {
        scheduler.sendReply(request, client, errno: Errno.inputOutput)
        request.isWrite ? scheduler.releaseHold(request.object) : scheduler.endRead(request)
    }

    /// Discards the results of client reads in progress on an object, because this copy of it is about to change.
    func invalidateReads(of object: ObjectID) {
        erasure?.readsInvalidated(of: object)
        for (number, read) in reads where read.purpose.request?.request.object.isSameObject(as: object) == true {
            reads[number]?.isInvalidated = true
        }
    }

    /// Begins a client's request again.
    func restartRead(_ number: UInt32) {
        reads[ReadNumber(number)]?.isInvalidated = true
        readCompleted(number, .data(.empty))
    }
}
