import DequeModule
import Protocol
import Storage
import Wire

/// Range locks on objects: the requests in progress, and the waiting requests in order of arrival.
///
/// Writes follow each other without waiting. Reads, and requests whose outcome depends on the object's state, wait for
/// the earlier writes that they overlap, so no client learns of data that could still be lost. Writes wait for the
/// earlier reads that they overlap. See `ObjectSpan` for what a request covers.
struct ObjectQueue {
    typealias Waiting = (request: OperationRequest, client: SessionID)

    /// A request may overtake at most this many waiting ones, which bounds the time of a search.
    private static let maxOvertaken = 64

    private struct Activity {
        var reads = ObjectSpans()
        var writes = ObjectSpans()
        /// The number of requests that hold the object while they wait for the disk. Nothing else may begin meanwhile.
        var holds = 0
        /// True while a waiting request is being started; false between events.
        var isWaking = false
        var waiting: Deque<Waiting> = []
        var isWritten: Bool { holds > 0 || !writes.isEmpty }
        var isIdle: Bool { reads.isEmpty && !isWritten && waiting.isEmpty }

        /// True when the work in progress, and the first `passing` waiting requests, let the request begin.
        func allows(_ request: OperationRequest, passing: Int) -> Bool {
            guard holds == 0, passing <= ObjectQueue.maxOvertaken else { return false }
            let span = request.span, isWrite = request.isWrite
            if isWrite, reads.overlap(span) { return false }
            if writes.overlap(span), request.steps.contains(where: \.readsState) { return false }
            return waiting.prefix(passing).allSatisfy { earlier, _ in
                // Writes keep their order, whatever they cover.
                !(isWrite && earlier.isWrite) && !span.overlaps(earlier.span)
            }
        }

        /// Returns the resulting state, so that the caller need not copy the activity.
        mutating func end(_ use: Use) -> (isIdle: Bool, isWritten: Bool) {
            switch use {
            case .read(let span): reads.remove(span)
            case .write(let span): writes.remove(span)
            case .hold:
                precondition(holds > 0, "the object is not held")
                holds -= 1
            }
            return (isIdle, isWritten)
        }

        /// The position of the first waiting request that may begin.
        var firstAllowed: Int? {
            for (index, next) in waiting.prefix(ObjectQueue.maxOvertaken).enumerated() {
                if allows(next.request, passing: index) { return index }
                if next.request.span == .whole { return nil }
            }
            return nil
        }
    }

    /// The objects that are in use or have waiting requests; no idle ones.
    private var activities: [ObjectID: Activity] = [:]
    /// Requests that arrived before the PG served, or while too many writes were in progress.
    private(set) var early: Deque<Waiting> = []
    /// Objects with reads that wait for the lease.
    private var awaitingLease: Set<ObjectID> = []

    // MARK: Queries

    /// True when the object has no work in progress, and no waiting requests, that would stop the request from
    /// beginning.
    func mayBegin(_ request: OperationRequest) -> Bool {
        guard !activities.isEmpty, let activity = activities[request.object] else { return true }
        return activity.allows(request, passing: activity.waiting.count)
    }

    /// True while the object has no work in progress and no waiting requests.
    func isIdle(_ object: ObjectID) -> Bool { activities[object] == nil }

    var hasBusyObjects: Bool { !activities.isEmpty }

    /// True while the object is being written.
    func isBeingWritten(_ object: ObjectID) -> Bool { activities[object]?.isWritten ?? false }

    /// True while a request reads the object, or holds it.
    func isInUse(_ object: ObjectID) -> Bool { activities[object].map { !$0.reads.isEmpty || $0.holds > 0 } ?? false }

    /// True while a hold blocks all other requests on the object.
    func isHeld(_ object: ObjectID) -> Bool { activities[object]?.holds ?? 0 > 0 }

    /// True while requests wait for the object.
    func hasWaitingRequests(_ object: ObjectID) -> Bool { activities[object]?.waiting.isEmpty == false }

    /// The requests that wait for the object, in order.
    func waitingRequests(for object: ObjectID) -> some Sequence<Waiting> { activities[object]?.waiting ?? [] }

    /// The objects of a scrub window that are in use or have waiting requests, in storage order.
    func objects(touching window: ScrubWindow) -> [ObjectID] {
        activities.keys.filter { window.touches($0) }.sorted()
    }

    /// All requests that wait.
    func forEachWaiting(_ body: (Waiting) -> Void) {
        early.forEach(body)
        for activity in activities.values { activity.waiting.forEach(body) }
    }

    // MARK: Uses

    /// What a request does with its object.
    enum Use {
        case read(ObjectSpan)
        case write(ObjectSpan)
        /// Nothing else may begin on the object. This counts as a write.
        case hold
    }

    mutating func begin(_ use: Use, of object: ObjectID) {
        switch use {
        case .read(let span): activities[object, default: Activity()].reads.insert(span)
        case .write(let span): activities[object, default: Activity()].writes.insert(span)
        case .hold: activities[object, default: Activity()].holds += 1
        }
    }

    /// A use has ended. True when no write is in progress any more.
    mutating func end(_ use: Use, of object: ObjectID) -> Bool {
        guard let index = activities.index(forKey: object) else { preconditionFailure("\(object) is not in use") }
        let (isIdle, isWritten) = activities.values[index].end(use)
        if isIdle { activities.remove(at: index) }
        return !isWritten
    }

    // MARK: Waiting

    mutating func enqueue(_ request: OperationRequest, _ client: SessionID) {
        activities[request.object, default: Activity()].waiting.append((request, client))
    }

    /// Puts a request that had begun back at the front of the queue.
    mutating func requeueAtFront(_ request: OperationRequest, _ client: SessionID) {
        assert(activities[request.object] != nil)
        activities[request.object]?.waiting.prepend((request, client))
    }

    mutating func waitForService(_ request: OperationRequest, _ client: SessionID) { early.append((request, client)) }
    mutating func takeEarlyRequest() -> Waiting? { early.popFirst() }

    mutating func takeEarlyRequests() -> Deque<Waiting> {
        defer { early.removeAll() }
        return early
    }

    mutating func waitForLease(_ object: ObjectID) { awaitingLease.insert(object) }

    /// The objects whose reads may continue with the lease, in storage order.
    mutating func takeObjectsAwaitingLease() -> [ObjectID] {
        defer { awaitingLease.removeAll() }
        return awaitingLease.sorted()
    }

    var isLeaseAwaited: Bool { !awaitingLease.isEmpty }

    /// The object's first waiting request that may begin, and its position among the waiting ones.
    func nextRunnableRequest(on object: ObjectID) -> (request: OperationRequest, position: Int)? {
        guard let activity = activities[object], let index = activity.firstAllowed else { return nil }
        return (activity.waiting[index].request, index)
    }

    /// False while nothing uses the object, and while a request that waited for it is being started.
    func mayWake(_ object: ObjectID) -> Bool { activities[object]?.isWaking == false }

    /// Removes a waiting request, which begins now.
    mutating func beginNext(on object: ObjectID, at position: Int) -> Waiting? {
        guard let next = activities[object]?.waiting.remove(at: position) else { return nil }
        activities[object]?.isWaking = true
        return next
    }

    /// Ends the wake-up of a request, once it has begun or already ended.
    mutating func endWaking(_ object: ObjectID) { activities[object]?.isWaking = false }

    /// Forgets an object that is idle. Returns the first request that waits for it, if any.
    mutating func removeIfIdle(_ object: ObjectID) -> OperationRequest? {
        guard let activity = activities[object] else { return nil }
        if activity.isIdle { activities[object] = nil }
        return activity.waiting.first?.request
    }

    func checkInvariants() {
        assert(early.count <= PGLimits.waitingRequests)
        assert(activities.values.allSatisfy { !$0.isIdle && !$0.isWaking })
    }
}
