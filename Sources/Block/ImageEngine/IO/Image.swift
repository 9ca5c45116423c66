import Protocol
import RADOS
import Wire

/// The data path of an open image: requests on byte ranges become requests on objects.
///
/// A state machine without I/O, confined to the client's event loop. It guarantees:
/// - A completed change is replicated and durable, because that is what the cluster's reply means. So a flush has
///   nothing to wait for. It covers the writes that were answered before it, and those are durable. Writes in progress
///   have not been promised to any client.
/// - Requests on the same object are done in the order of their calls. A request on many objects is sent in parts, and
///   a later request waits if it touches an object that the earlier one has yet to reach. So an abandoned request
///   cannot overtake its resent copy.
/// - Overlapping changes end in the order of their calls: a change does not begin while an overlapping one on several
///   objects is unfinished. So the unfinished changes can be repeated in their order, and replace no acknowledged one.
/// - A range that was never written, or was discarded, reads as zeros.
/// - Ranges are checked against the size at the time of the call.
///
/// `ImageLayout` maps image offsets to objects.
public final class Image<Objects: ImageObjects, Reply: ImageReply> {
    unowned let objects: Objects
    /// The image's id.
    public let id: String
    /// The mapping of image offsets to objects.
    public let layout: ImageLayout
    /// The current size of the image in bytes.
    public internal(set) var size: UInt64
    let prefix: [UInt8]
    let headerName: ObjectName
    /// The watch cookie, which is unique within this client.
    let cookie: UInt64
    /// The last rollback that had started when the image was opened.
    let lastRollback: UInt64?
    /// The snapshot that is read; nil for the image itself.
    public let snapshot: ImageSnapshot?
    /// The snapshot scope of every request on data.
    var scope: SnapshotScope
    /// The state derived from the header. Changes need no ownership unless `requireOwnership(as:)` is called.
    var tracker: HeaderTracker
    /// Whether the image's mirror allows changes.
    var permit: WritePermit
    /// The requests that wait for `tracker` or `permit`. They have no slot, and do not count as outstanding.
    var parked = ParkedRequests<Reply>()
    /// The layers of a clone; nil for an image that shows only its own data.
    let layering: Layering?
    /// The parent overlap of each snapshot.
    var overlaps: [SnapID: UInt64]
    var absentObjects = AbsentObjects()
    /// True if another client instance may continue when this one is blocklisted.
    var mayReopen = false
    /// When a change last failed because this client was not allowed to write, on the clock `ImageObjects.now`.
    var lastRefusal: UInt64?
    /// When an OSD last refused the client's key.
    var lastKeyRefusal: UInt64?
    /// See `ObjectOperation.usingReserve`.
    var usesReserve = false
    var comparisons = Slots<ObjectComparison>()

    /// The requests that have begun, by slot. A slot has a reply unless it is in `free`.
    var requests: ContiguousArray<Request> = []
    private(set) var replies: ContiguousArray<Reply?> = []
    private var free: ContiguousArray<Int32> = []
    /// Requests whose parts are not all submitted, in the order of their calls.
    private(set) var dispatchQueue: ContiguousArray<Int32> = []
    private var wideChanges = WideChanges()
    private var isPumping = false
    /// True if `dispatchQueuedRequests` was called again while it was running.
    private var needsAnotherPump = false
    /// The number of discard and write-zeroes parts in flight, and the bytes of zeros that they carry.
    private var clearing = (parts: 0, bytes: 0)
    private var zeros = ZeroBuffer()
    /// The number of operations in flight, each of which has a slot.
    public private(set) var outstanding = 0
    /// The operations since the image was opened.
    public private(set) var statistics = ImageStatistics()
    var slow = SlowRequests()
    /// How long the request that is being started has already waited, in nanoseconds.
    private var priorWait = (limits: UInt64(0), gateway: UInt64(0))

    /// Opens the image that `info` describes, or a snapshot of it, which must not be written to. `cookie` distinguishes
    /// this handle from others of the same client.
    public init(_ info: ImageInfo, cookie: UInt64, snapshot: ImageSnapshot? = nil, objects: Objects) {
        self.snapshot = snapshot
        tracker = HeaderTracker(info.header, client: cookie, isWritable: snapshot == nil)
        permit = WritePermit(snapshot == nil ? info.header : nil, worker: info.mirrorWorker)
        scope = snapshot.map { SnapshotScope(snap: $0.id) } ?? SnapshotScope(context: info.header.context)
        self.objects = objects
        id = info.id
        layout = info.header.layout
        size = (snapshot?.size ?? info.header.size).rawValue
        prefix = Array(info.header.objectPrefix.utf8)
        headerName = info.headerObject
        self.cookie = cookie
        lastRollback = info.header.lastRollback
        overlaps = info.header.overlaps
        layering = Self.layering(of: info, at: snapshot)
        if snapshot == nil { apply(hold: info.header.hold) }
        Invariants.register(self)
    }

    /// The client instance that owns the image, as far as it is known; nil for none.
    package var knownOwner: UInt64? { tracker.knownOwner }
    /// True while the image is being migrated. Only the holder can then end a hold.
    public var isBeingMoved: Bool { tracker.isBeingMoved }

    typealias Kind = ImageRequestKind
    typealias Request = ImageRequest
    typealias Parked = ParkedRequest<Reply>

    /// The requests that have not ended.
    var liveRequests: [Request] { requests.indices.filter { replies[$0] != nil }.map { requests[$0] } }

    /// The request in a slot as one that waits to begin again; nil for a free slot.
    func asParked(_ index: Int) -> Parked? { replies[index].map { Parked(requests[index], reply: $0) } }

    // MARK: Operations

    /// Runs `body`, which starts an operation that has already waited so many nanoseconds for rate limits, and in the
    /// gateway.
    public func withPriorWait(limits: UInt64 = 0, gateway: UInt64 = 0, _ body: () -> Void) {
        priorWait = (limits, gateway)
        body()
        priorWait = (0, 0)
    }

    /// Reads `length` bytes, at most `ImageLimits.transfer`. Past the end is EINVAL.
    public func read(offset: UInt64, length: Int, reply: Reply) {
        guard length >= 0, length <= ImageLimits.transfer else { return reply.finish(.failed(errno: Errno.invalid)) }
        begin(.read, offset, UInt64(length), reply, beyondEnd: Errno.invalid)
    }

    /// Writes `data`, at most `ImageLimits.transfer` bytes. Past the end is ENOSPC.
    public func write(offset: UInt64, data: Bytes, reply: Reply) {
        guard data.count <= ImageLimits.transfer else { return reply.finish(.failed(errno: Errno.invalid)) }
        begin(.write(data), offset, UInt64(data.count), reply, beyondEnd: Errno.noSpace)
    }

    /// Discards the range, which reads as zeros afterwards. Past the end is EINVAL.
    public func discard(offset: UInt64, length: UInt64, reply: Reply) {
        begin(.discard, offset, length, reply, beyondEnd: Errno.invalid)
    }

    /// Makes the range read as zeros. With `keepsSpace`, its space stays or becomes allocated. Past the end is ENOSPC.
    public func writeZeroes(offset: UInt64, length: UInt64, keepsSpace: Bool, reply: Reply) {
        begin(keepsSpace ? .provision : .discard, offset, length, reply, beyondEnd: Errno.noSpace)
    }

    /// Finds the parts of a range that match the query, see `ImageOutcome.extents`. With `isOne`, only the first extent
    /// is needed, and few objects beyond it are queried. Past the end is EINVAL.
    public func ask(_ query: ImageQuery, offset: UInt64, length: UInt64, isOne: Bool, reply: Reply) {
        var most = ImageLimits.mappedObjects << UInt64(layout.order) - offset % layout.objectSize
        if layout.isStriped { most = min(most, ImageLimits.mappedStripes) }
        guard offset <= size, length <= size - offset else { return reply.finish(.failed(errno: Errno.invalid)) }
        if case .hasChanged(let since) = query, length > 0,
            let uncertain = tracker.uncertainRange(since: since, in: offset..<offset + min(length, most))
        {
            guard uncertain.lowerBound > offset else {
                return reply.finish(.extents([ImageExtent(length: uncertain.upperBound - offset, isSo: true)]))
            }
            most = uncertain.lowerBound - offset
        }
        begin(.map(query, isOne: isOne), offset, min(length, most), reply, beyondEnd: Errno.invalid)
    }

    /// Completes immediately, because every change that was acknowledged before the call is durable.
    public func flush(reply: Reply) {
        reply.finish(tracker.watch.isRemoved ? .failed(errno: Errno.noEntry) : .done)
    }

    func begin(_ kind: Kind, _ offset: UInt64, _ length: UInt64, _ reply: Reply, beyondEnd: Int32) {
        precondition(
            !tracker.watch.isClosing || tracker.handover != nil, "an operation on an image that is being closed")
        if tracker.handover != nil || tracker.watch.isRemoved
            || (permit.isChecked || !tracker.mayChange) && (kind.isChange || !parked.isEmpty),
            parkOrFail(
                Parked(
                    kind: kind, offset: offset, length: length, reply: reply, beyondEnd: beyondEnd, since: objects.now))
        {
            return
        }
        guard offset <= size, length <= size - offset else { return reply.finish(.failed(errno: beyondEnd)) }
        guard length > 0 else { return reply.finish(.done) }
        let touched = layout.objects(of: offset..<offset + length)
        let (first, last) = (touched.lowerBound, touched.upperBound)
        var request = Request(
            kind: kind, offset: offset, length: length, firstObject: first, lastObject: last, next: first,
            generation: tracker.headerReads.generation, start: objects.now)
        if request.isMap || (kind.isRead && first < last) {
            request.parts = [Bytes?](repeating: nil, count: Int(last - first) + 1)
        }
        outstanding += 1
        let slot = storeInFreeSlot(request, reply)
        if priorWait.limits | priorWait.gateway != 0 {
            slow.recordStart(slot, limits: priorWait.limits, gateway: priorWait.gateway)
            priorWait = (0, 0)
        }
        if !dispatchQueue.isEmpty || wideChanges.delay(requests[Int(slot)].unstartedChange)
            || tracker.hold.holder != nil
            || requests[Int(slot)].isClearing
            || requests[Int(slot)].isMap
            || last - first >= UInt64(ImageLimits.partsInFlight)
        {
            waitForDispatch(slot)
        } else {
            submitParts(of: slot)
        }
    }

    /// Queues a request until earlier requests, a hold and the limits on parts in flight allow its dispatch.
    private func waitForDispatch(_ slot: Int32) {
        dispatchQueue.append(slot)
        dispatchQueuedRequests()
    }

    private func storeInFreeSlot(_ request: consuming Request, _ reply: consuming Reply) -> Int32 {
        if let slot = free.popLast() {
            requests[Int(slot)] = request
            replies[Int(slot)] = reply
            return slot
        }
        requests.append(request)
        replies.append(reply)
        return Int32(requests.count - 1)
    }

    // MARK: Parts

    /// Submits more parts of the queued requests, unless they would overtake an older request.
    func dispatchQueuedRequests() {
        needsAnotherPump = true
        guard !isPumping else { return }
        isPumping = true
        defer { isPumping = false }
        while needsAnotherPump {
            needsAnotherPump = false
            runDispatchPass()
        }
    }

    private func runDispatchPass() {
        var index = 0
        while index < dispatchQueue.count {
            let slot = dispatchQueue[index]
            if maySendPart(for: Int(slot)), mayProceed(index), !wideChanges.delay(requests[Int(slot)].unstartedChange) {
                recordQueueTime(of: slot)
                submitParts(of: slot)
            }
            // New requests are appended, so the index stays valid.
            if requests[Int(slot)].isSubmitted {
                dispatchQueue.remove(at: index)
                completeIfDone(slot)
            } else {
                index += 1
            }
        }
    }

    /// False while an older request has unsent parts for an object that this request touches.
    private func mayProceed(_ index: Int) -> Bool {
        // Field by field: a copy of a request costs more than the comparison.
        let (next, last) = (requests[Int(dispatchQueue[index])].next, requests[Int(dispatchQueue[index])].lastObject)
        for earlier in 0..<index {
            let other = Int(dispatchQueue[earlier])
            // A query delays no other request: its result may be from before the change, or from after it.
            if requests[other].isMap { continue }
            if requests[other].next <= last, next <= requests[other].lastObject { return false }
        }
        return true
    }

    /// True if the next part of a request can be sent. Discard and write-zeroes requests yield to other waiting
    /// requests. They then send only one part at a time, or a few parts if these carry no data.
    private func maySendPart(for index: Int) -> Bool {
        guard requests[index].partsInFlight < ImageLimits.partsInFlight, !isHeld(index) else { return false }
        if case .map(_, isOne: true) = requests[index].kind {
            // The first extent might end in the next object. To avoid needless queries, limit the queries in flight to
            // the number of objects that have already replied.
            let asked = Int(requests[index].next - requests[index].firstObject)
            return requests[index].partsInFlight * 2 <= asked
        }
        guard requests[index].isClearing, clearing.parts > 0, !tracker.watch.isRemoved else { return true }
        if case .provision = requests[index].kind {
            return clearing.bytes < ImageLimits.zerosInFlight && objects.hasRoom
        }
        return clearing.parts < ImageLimits.trimsInFlight || objects.hasRoom
    }

    /// Updates `clearing` when a part is sent or completes.
    private func updateClearingCount(_ index: Int, _ object: UInt64, _ sign: Int) {
        guard requests[index].isClearing else { return }
        clearing.parts += sign
        if case .provision = requests[index].kind {
            clearing.bytes += sign * Int(range(of: requests[index], in: object).length)
        }
    }

    /// Removes and returns the queued requests that have not started anything.
    func takeUnstartedRequests() -> [Parked] {
        var taken: [Parked] = []
        for slot in dispatchQueue {
            let request = requests[Int(slot)]
            guard request.next == request.firstObject, request.partsInFlight == 0, !request.isSubmitting,
                let waiting = asParked(Int(slot))
            else { continue }
            taken.append(waiting)
            freeSlot(slot)
        }
        dispatchQueue.removeAll { replies[Int($0)] == nil }
        return taken
    }

    /// Fails the requests that a hold has delayed, because the header can no longer report the end of the hold.
    func failDelayedByHold(_ errno: Int32) {
        guard tracker.hold.holder != nil, !isPumping else { return }
        let waiting = takeUnstartedRequests()
        guard !waiting.isEmpty else { return }
        startNewGeneration()
        for request in waiting { tracker.isReopening ? parkForHandover([request]) : request.fail(errno) }
        if tracker.isReopening { continueHandover() }
    }

    /// Records how long a request was queued, if it has not started yet.
    private func recordQueueTime(of slot: Int32) {
        guard requests[Int(slot)].next == requests[Int(slot)].firstObject else { return }
        let time = objects.now &- requests[Int(slot)].start
        if time >= ImageLimits.minRecordedWaitNanoseconds { slow.recordWait(slot, time) }
    }

    private func freeSlot(_ slot: Int32) {
        slow.forget(slot)
        replies[Int(slot)] = nil
        requests[Int(slot)].kind = .discard
        requests[Int(slot)].parts = []
        free.append(slot)
        outstanding -= 1
    }

    private func submitParts(of slot: Int32) {
        let index = Int(slot)
        if tracker.watch.isRemoved {
            // The client that rolls the image back no longer waits for us. The rest of this request would corrupt the
            // rolled-back image.
            recordFailure(index, Errno.noEntry)
            requests[index].next = requests[index].lastObject + 1
        }
        if requests[index].next < requests[index].lastObject, let range = requests[index].unstartedChange {
            wideChanges.began(slot, on: range)
        }
        requests[index].isSubmitting = true
        while !requests[index].isSubmitted, maySendPart(for: index) {
            let object = requests[index].next
            if layout.isStriped && range(of: requests[index], in: object).length == 0
                || absentObjects.isTracking && recordAccessAndCheckSkip(object, for: index)
            {
                requests[index].next += 1
                continue
            }
            updateClearingCount(index, object, 1)
            requests[index].next += 1
            requests[index].partsInFlight += 1
            let number = UInt32(truncatingIfNeeded: object - requests[index].firstObject)
            let part = RequestPart(slot: slot, number: number)
            if case .map(.hasChanged(let since), _) = requests[index].kind {
                findObjectChanges(object, since: since, for: part)
            } else if let layering {
                submitThroughLayers(part, layering)
            } else {
                submit(part, index, object)
            }
        }
        requests[index].isSubmitting = false
        if !isPumping { completeIfDone(slot) }
    }

    /// Submits a part directly to its object, without involving other layers.
    func submit(_ part: RequestPart, _ index: Int, _ object: UInt64) {
        var steps = objectOperations(of: requests[index], object)
        // Without the guard, the reply would not tell that the object is absent.
        if case .zero = steps[0] { steps.insert(.assertExists, at: 0) }
        if usesReserve, requests[index].kind.isChange { steps += ObjectOperation.usingReserve }
        objects.submit(
            steps, on: ImageNaming.dataObject(prefix: prefix, number: object),
            scope: requests[index].isMap ? scope : scopeOfChange(index), token: PartToken.part(part).packed,
            isUrgent: false)
    }

    /// The part of `request` that is in an object, in object offsets.
    func range(of request: Request, in object: UInt64) -> (start: UInt64, length: UInt64) {
        let part = layout.part(of: request.offset..<request.offset + request.length, in: object)
        return (part.lowerBound, part.upperBound - part.lowerBound)
    }

    func objectOperations(of request: Request, _ object: UInt64) -> [ObjectOperation] {
        let (start, length) = range(of: request, in: object)
        switch request.kind {
        case .read: return [.read(offset: start, length: UInt32(length))]
        case .write(let data):
            guard !layout.isStriped else {
                let part = start..<start + length
                return [.write(offset: start, data: self.data(data, of: request, for: part, in: object))]
            }
            let position = Int(layout.position(of: start, in: object) - request.offset)
            return [.write(offset: start, data: data[position..<position + Int(length)])]
        case .discard:
            return [length == layout.objectSize ? .remove : .zero(offset: start, length: length)]
        case .provision: return [.write(offset: start, data: zeros.take(Int(length)))]
        // An OSD that does not know this query still reports whether the object exists.
        case .map: return [.assertExists, ObjectExtents.get(offset: start, length: length)]
        }
    }

    // MARK: Replies

    /// Handles the reply to a submitted request.
    public func received(_ reply: OperationReply, token: UInt64) {
        switch PartToken(token) {
        case .part(let part):
            if let layering, reply.outcome == .done(errno: Errno.stale) {
                return retryThroughAllLayers(part, reply, layering)
            }
            handlePartReply(part, reply)
        case .header(let request): handleHeaderReply(reply, request)
        case .layer(let query): handleLayerReply(reply, query)
        case .comparison(let number): handleComparisonReply(reply, number)
        }
    }

    /// Handles a part that has completed or failed.
    func handlePartReply(_ part: RequestPart, _ reply: OperationReply) {
        let index = Int(part.slot)
        precondition(
            index < requests.count && requests[index].partsInFlight > 0, "unexpected reply to \(part)")
        recordReply(reply, index, part: UInt64(part.number))
        updateClearingCount(index, requests[index].firstObject + UInt64(part.number), -1)
        requests[index].partsInFlight -= 1
        // Any request may now have capacity for a part. Also, a query whose result is complete ends in the queue.
        let isWaitedFor = (requests[index].isClearing || requests[index].isMap) && !dispatchQueue.isEmpty
        let continues = !requests[index].isSubmitted && !requests[index].isSubmitting
        completeIfDone(part.slot)
        if continues || isWaitedFor { dispatchQueuedRequests() }
    }

    private func recordReply(_ reply: OperationReply, _ index: Int, part: UInt64) {
        guard case .done(let errno) = reply.outcome else {
            preconditionFailure("a request ended with \(reply.outcome)")
        }
        // Fail if the OSD did not answer. For example, a missing pool must not read as zeros.
        guard reply.isAnswer || errno == Errno.blocklisted else { return recordFailure(index, Errno.inputOutput) }
        if reply.times.isKnown { slow.recordOSDTimes(Int32(index), reply.times) }
        switch requests[index].kind {
        case .read:
            if errno == Errno.noEntry { return }
            if errno != 0 { return recordFailure(index, errno) }
            let object = requests[index].firstObject + part
            guard let data = reply.outputs.first, data.count <= range(of: requests[index], in: object).length else {
                return recordFailure(index, Errno.inputOutput)
            }
            if requests[index].parts.isEmpty {
                requests[index].parts = [data]
            } else {
                requests[index].parts[Int(part)] = data
            }
        case .map: handleExtentReply(errno, reply.outputs.last, index, part: part)
        case .discard:
            // An object that does not exist reads as zeros already.
            if errno == Errno.noEntry { discardFoundNoObject() } else if errno != 0 { recordFailure(index, errno) }
        case .write, .provision:
            if errno != 0 { recordFailure(index, errno) }
        }
    }

    func recordFailure(_ index: Int, _ errno: Int32) {
        if requests[index].errno == 0 { requests[index].errno = errno }
        if errno == Errno.notPermitted { lastKeyRefusal = objects.now }
        if errno == Errno.blocklisted { handleBlocklisting() }
    }

    /// Completes a request once its last part has completed.
    private func completeIfDone(_ slot: Int32) {
        // Checked in place, since a copy of the request is expensive.
        guard requests[Int(slot)].partsInFlight == 0 else { return }
        let request = requests[Int(slot)]
        guard request.isSubmitted, !request.isSubmitting, !dispatchQueue.contains(slot),
            let reply = replies[Int(slot)].take()
        else {
            return
        }
        recordStatistics(request, slot)
        freeSlot(slot)
        let wasWide = request.firstObject < request.lastObject && wideChanges.ended(slot)
        if permit.isChecked, request.kind.isChange, request.errno == 0 {
            acknowledgeIfPermitted(Parked(request, reply: reply))
        } else if request.errno == Errno.blocklisted, tracker.isReopening {
            parkForHandover([Parked(request, reply: reply)])
        } else {
            reply.finish(outcome(of: request))
        }
        if request.generation != tracker.headerReads.generation { outdatedRequestEnded() }
        if wasWide, !dispatchQueue.isEmpty { dispatchQueuedRequests() }
    }

    private func recordStatistics(_ request: Request, _ slot: Int32) {
        guard request.errno == 0 else { return }
        let now = objects.now, time = now &- request.start
        if slow.isRelevant(time) { slow.recordCompletion(request, slot, took: time, at: now) }
        switch request.kind {
        case .read: statistics.reads.count(request.length, time)
        case .write, .provision: statistics.writes.count(request.length, time)
        case .discard: statistics.writes.count(0, time)
        case .map: break
        }
    }

    private func outcome(of request: Request) -> ImageOutcome {
        guard request.errno == 0 else { return .failed(errno: request.errno) }
        switch request.kind {
        case .read: break
        case .write, .discard, .provision: return .done
        case .map: return .extents(extents(of: request))
        }
        let length = Int(request.length)
        if request.parts.count == 1, let only = request.parts[0], only.count == length { return .data(only) }
        if request.parts.allSatisfy({ $0 == nil || $0!.isEmpty }) { return .zeroes }
        if layout.isStriped { return .parts(stripedParts(of: request)) }
        var parts: [ImagePart] = []
        for object in request.firstObject...request.lastObject {
            let wanted = Int(range(of: request, in: object).length)
            parts.append(request.parts[Int(object - request.firstObject)] ?? .empty, paddedTo: wanted)
        }
        return .parts(parts)
    }
}

extension Image: InvariantChecking {
    package func checkInvariants() {
        let live = liveRequests
        assert(outstanding == live.count && outstanding + free.count == requests.count, "\(id) has lost a slot")
        assert(!isPumping && dispatchQueue.allSatisfy { replies[Int($0)] != nil }, "a free slot is queued")
        assert(!parked.contains(.ownership) || tracker.ownership.isTakingOver, "a request waits for no takeover")
        assert(!parked.contains(.ownership) || tracker.handover == nil, "a request has missed the handover")
        assert(!parked.contains(.handover) || tracker.handover?.errno == 0, "a request waits for no handover")
        assert(!parked.awaitsVote || permit.isChecked || tracker.isReopening, "a request waits for no vote")
        tracker.checkInvariants(outdatedRequests: live.count { $0.generation != tracker.headerReads.generation })
    }
}

extension [ImagePart] {
    fileprivate mutating func append(_ data: Bytes, paddedTo wanted: Int) {
        if !data.isEmpty { append(.data(data)) }
        guard data.count < wanted else { return }
        if case .zeroes(let zeros)? = last {
            self[count - 1] = .zeroes(zeros + wanted - data.count)
        } else {
            append(.zeroes(wanted - data.count))
        }
    }
}
