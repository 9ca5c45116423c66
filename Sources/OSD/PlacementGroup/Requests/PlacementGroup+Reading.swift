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

/// Read-only requests.
extension PlacementGroup {
    func registerRead(_ read: PendingRead) -> UInt32 {
        let number = freeReadNumber()
        reads[number] = read
        return number
    }

    /// A new number for a pause, a scrub map or a request to another OSD.
    func nextSerial() -> UInt32 {
        nextRead &+= 1
        return nextRead
    }

    func freeReadNumber() -> UInt32 {
        repeat { nextRead &+= 1 } while !reads.isEmpty && reads[nextRead] != nil
        return nextRead
    }

    /// A data read has ended.
    public func readCompleted(_ number: UInt32, _ outcome: ReadOutcome) {
        // A read of an older interval has no entry, and is ignored.
        guard let read = reads.removeValue(forKey: number) else { return }
        if read.isInvalidated, isPrimary, let (request, client) = read.purpose.request {
            return restartReadingRequest(request, client)
        }
        switch read.purpose {
        case .replicaData(let request, let client, let outputs, let version):
            guard !read.isInvalidated else { return refuseReplicaRead(request, client) }
            replicaReadCompleted(request, client, outcome, of: version, after: outputs)
        case .push(let key, let serial):
            pushReadCompleted(key, serial: serial, outcome)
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
                self.executeRead(request, client, outputs: outputs, step: step + 1)
            case .failed: readFailed(read, of: store.makeDraft(of: request).object, request, client)
            }
        case .execution(var execution, let offset, let length):
            switch outcome {
            case .data(let data):
                execution.fetched.append(FetchedRange(offset: offset, length: length, data: data))
                execution.hasRead = true
                execution.request.isWrite ? continueWrite(&execution) : continueRead(execution)
            case .failed: readFailed(read, of: execution.draft.object, execution.request, execution.client)
            }
        }
    }

    /// Handles a failed read of an object or one of its clones. The request is restarted after the members' copies were
    /// compared. Then it waits for an OSD that is down, or it fails.
    private func readFailed(_ read: PendingRead, of version: ObjectID, _ request: OperationRequest, _ client: SessionID)
    {
        if scrubber.beginReadErrorCheck(version) { return restartReadingRequest(request, client) }
        if !salvager.stall(read, of: version) { failRead(request, client) }
    }

    /// Ends a request whose data cannot be read.
    func failRead(_ request: OperationRequest, _ client: SessionID) {
        sendReply(request, client, errno: Errno.inputOutput)
        request.isWrite ? releaseHold(request.object) : endRead(request)
    }

    /// Restarts a request that reads data, once nothing blocks it.
    private func restartReadingRequest(_ request: OperationRequest, _ client: SessionID) {
        if request.isWrite { return restartRequest(request, client) }
        requests.requeueAtFront(request, client)
        endRead(request)
    }

    /// Discards the results of client reads in progress on an object, because this copy of it is about to change.
    func invalidateReads(of object: ObjectID) {
        erasure?.readsInvalidated(of: object)
        for (number, read) in reads where read.purpose.request?.request.object.isSameObject(as: object) == true {
            reads[number]?.isInvalidated = true
        }
    }

    /// Continues a reading request at `step`; it then ends, or waits for data.
    func executeRead(_ request: OperationRequest, _ client: SessionID, outputs: [Bytes], step: Int) {
        guard step < request.steps.count else { return finishRead(request, client, outputs) }
        var draft = store.makeDraft(of: request)
        if case .read(let offset, let length) = request.steps[step], request.dialect?.optionalRange(of: step) == nil {
            // Ordinary reads take the fast path.
            guard draft.exists else {
                sendReply(request, client, errno: Errno.noEntry, outputs: request.dialect == nil ? [] : outputs)
                return endRead(request)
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
            switch evaluate(step, in: execution) {
            case .done(let output): execution.completeStep(output)
            case .failed(let errno):
                if execution.skipIfOptional(errno) { continue }
                sendReply(request, client, errno: errno, outputs: execution.outputsAfterFailure)
                return endRead(request)
            case .reads(let offset, let length):
                return fetchStepData(offset: offset, length: length, for: execution)
            }
        }
        finishRead(request, client, execution.draft.outputs)
    }

    private func finishRead(_ request: OperationRequest, _ client: SessionID, _ outputs: [Bytes]) {
        sendReply(request, client, outputs: outputs)
        endRead(request)
    }

    /// Reads stored data for a step, which then runs again.
    func fetchStepData(offset: UInt64, length: UInt64, for execution: Execution) {
        let pending = PendingRead(purpose: .execution(execution, offset: offset, length: length))
        readData(of: execution.draft.object, offset: offset, length: Int(length), number: registerRead(pending))
    }

    /// Evaluates a step that reads or checks the object, in its state after the earlier steps.
    func evaluate(_ step: ObjectOperation, in execution: Execution) -> StepOutcome {
        let draft = execution.draft
        switch step {
        case .compareOmap(let key, let expected):
            return store.omapValue(in: draft, key) == expected ? .done(.empty) : .failed(errno: Errno.canceled)
        case .listSnaps:
            return store.encodedVersionList(of: draft.object.head).map { .done($0) } ?? .failed(errno: Errno.noEntry)
        case .assertUnwatched:
            return draft.exists && !watches.liveWatchers(in: draft).isEmpty ? .failed(errno: Errno.busy) : .done(.empty)
        case .tryWhenFull:
            return .done(.empty)
        case .call(let call):
            return self.callClassMethod(call, in: execution).outcome
        case .compareExtent where execution.request.dialect != nil && execution.request.isWrite:
            // For Ceph clients, a write compares a missing object with zeros.
            return evaluateData(step, in: execution)
        default:
            return draft.exists ? evaluateOnExistingObject(step, in: execution) : .failed(errno: Errno.noEntry)
        }
    }

    private func evaluateOnExistingObject(_ step: ObjectOperation, in execution: Execution) -> StepOutcome {
        let draft = execution.draft
        switch step {
        case .assertExists:
            return .done(.empty)
        case .listWatchers:
            return .done(WatchRegistry<Host>.encode(watches.liveWatchers(in: draft)))
        case .stat:
            let (version, modified) = (
                store.clientVersion(of: draft.object), store.objectInfo(of: draft.object).modified
            )
            return .done(ObjectStatus(size: store.size(in: draft), version: version, modified: modified).encoded)
        case .getAttribute(let name):
            guard store.isClientAttribute(name), let value = store.attribute(name, in: draft) else {
                return .failed(errno: Errno.noData)
            }
            return .done(value)
        case .getAttributes:
            let entries = store.attributes(in: draft).filter { store.isClientAttribute($0.key) }.sorted {
                $0.key < $1.key
            }
            return .done(.encoding { $0.writeArray(entries) { Attribute($1.key, $1.value).encode(into: &$0) } })
        case .compareAttribute(let name, let comparison, let operand):
            let value = store.isClientAttribute(name) ? store.attribute(name, in: draft) ?? .empty : .empty
            return Self.compare(operand, comparison, value) ? .done(.empty) : .failed(errno: Errno.canceled)
        case .assertVersion(let expected):
            let version = store.clientVersion(of: draft.object)
            return version == expected
                ? .done(.empty) : .failed(errno: version > expected ? Errno.range : Errno.overflow)
        case .getOmap(let keys):
            return omapValues(keys, in: execution)
        case .listOmap(let after, let prefix, let limit):
            guard omapBudget(in: execution) > 0 else { return .failed(errno: Errno.tooLarge) }
            var page = store.omap(in: draft, after: after, prefix: prefix, limit: Int(limit) + 1)
            if page.entries.count > Int(limit) { page.entries.removeLast() }
            return .done(
                .encoding { writer in
                    writer.writeArray(page.entries) { $1.encode(into: &$0) }
                    writer.writeBool(page.isCut)
                })
        default:
            return evaluateData(step, in: execution)
        }
    }

    private func omapValues(_ keys: [Bytes], in execution: Execution) -> StepOutcome {
        var (entries, budget): ([KeyValue], Int) = ([], omapBudget(in: execution))
        for key in keys {
            guard let value = store.omapValue(in: execution.draft, key) else { continue }
            budget -= key.count + value.count
            guard budget >= 0 else { return .failed(errno: Errno.tooLarge) }
            entries.append(KeyValue(key, value))
        }
        return .done(.encoding { $0.writeArray(entries) { $1.encode(into: &$0) } })
    }

    /// How many bytes of omap entries the request may still get after the earlier steps.
    private func omapBudget(in execution: Execution) -> Int {
        zip(execution.request.steps, execution.draft.outputs).reduce(OperationLimits.omapSize) { budget, given in
            switch given.0 {
            case .getOmap, .listOmap: budget - given.1.count
            default: budget
            }
        }
    }

    /// Steps that need the object's data.
    private func evaluateData(_ step: ObjectOperation, in execution: Execution) -> StepOutcome {
        switch step {
        case .read(let offset, let length):
            return store.data(offset: offset, length: UInt64(length), in: execution).map { .done($0) }
                ?? .reads(offset: offset, length: UInt64(length))
        case .sparseRead(let offset, let length):
            return sparseRead(offset, UInt64(length), in: execution)
        case .compareExtent(let offset, let expected):
            guard let data = store.data(offset: offset, length: UInt64(expected.count), in: execution) else {
                return .reads(offset: offset, length: UInt64(expected.count))
            }
            guard let mismatch = Self.firstMismatch(data, expected) else { return .done(.empty) }
            return .failed(errno: OperationLimits.mismatch + Int32(mismatch))
        default:
            return .failed(errno: Errno.invalid)
        }
    }

    private func sparseRead(_ offset: UInt64, _ length: UInt64, in execution: Execution) -> StepOutcome {
        let draft = execution.draft
        guard draft.operations.isEmpty else {
            // Extents are known only once the data is stored, so blocks of zeros count as holes.
            return store.data(offset: offset, length: length, in: execution).map {
                .done(SparseData($0, at: offset).encoded)
            }
                ?? .reads(offset: offset, length: length)
        }
        let extents = store.extents(of: draft.object, offset: offset, length: length)
        guard let first = extents.first, let last = extents.last else {
            return .done(SparseData(extents: [], data: .empty).encoded)
        }
        let (start, span) = (first.lowerBound, last.upperBound - first.lowerBound)
        guard let data = store.data(offset: start, length: span, in: execution) else {
            return .reads(offset: start, length: span)
        }
        return .done(SparseData(data, at: start, extents).encoded)
    }

    /// The first byte that differs; bytes that `data` does not have count as zeros.
    private static func firstMismatch(_ data: Bytes, _ expected: Bytes) -> Int? {
        data.withUnsafeBytes { have in
            expected.withUnsafeBytes { want in
                want.indices.first { want[$0] != ($0 < have.count ? have[$0] : 0) }
            }
        }
    }

    private static func compare(_ operand: AttributeOperand, _ comparison: Comparison, _ value: Bytes) -> Bool {
        switch operand {
        case .bytes(let bytes): comparison.holds(bytes, value)
        case .number(let number): comparison.holds(number, UInt64(String(value)) ?? 0)
        }
    }

    /// Reads an object's data at the client's offsets. The result goes to `readCompleted`.
    func readData(of object: ObjectID, offset: UInt64, length: Int, number: UInt32) {
        if store.overlapsLostBlocks(offset: offset, length: UInt64(length), of: object),
            let (request, client) = reads[number]?.purpose.request
        {
            reads[number] = nil
            return failRead(request, client)
        }
        guard let erasure, let layout = store.layout(of: object) else {
            return host.read(object, offset: offset, length: length, number: number, for: slot)
        }
        erasure.read(object, layout, offset: offset, length: length, number: number)
    }

    /// Completes a read whose data is in several buffers. A native client's plain read gets them without a copy; for
    /// other requests they are joined.
    func readCompleted(_ number: UInt32, pieces: [Bytes]) {
        guard pieces.count > 1, let read = reads[number], !read.isInvalidated,
            case .request(let request, let client, _, _) = read.purpose, request.steps.count == 1,
            request.dialect == nil, !scrubber.isUnreadable(request.object)
        else { return readCompleted(number, .data(Bytes(joining: pieces))) }
        reads[number] = nil
        let reply = OperationReply(number: request.id.number, outcome: .done(errno: 0), version: info.lastUpdate)
        host.reply(reply, output: pieces, to: client)
        endRead(request)
    }

    /// Begins a client's request again.
    func restartRead(_ number: UInt32) {
        reads[number]?.isInvalidated = true
        readCompleted(number, .data(.empty))
    }
}
