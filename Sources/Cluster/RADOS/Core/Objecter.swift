import ClusterMap
import DequeModule
import Protocol
import Storage
import Wire

/// The client's side of every object operation: chooses the OSD that has to execute it, and makes sure that it
/// completes despite changes of the cluster. RADOS uses the same name for this part of a client.
///
/// A state machine without I/O, confined to the client's event loop. The current map determines a request's target
/// (name → hash → PG → primary). The request is sent, and kept until it is answered. It is sent again, with the same
/// request id, whenever it may have been forgotten: a new map begins a new interval of the PG, the session to the
/// OSD was restarted, or the OSD answered that it is the wrong one. An OSD answers a request that it has already
/// executed with the recorded result. So sending twice is harmless, while not sending again could wait forever.
///
/// Requests on one object are executed in the order of submission, even if they are resent:
/// - The requests of a PG are in one list, oldest first, and are only sent in its order: either a new one at its
///   end, or all of them from the start.
/// - When one request of a PG was misdirected, nothing of the PG is sent before the newer map has arrived.
/// - When an OSD cannot execute a request yet (EAGAIN), it is held back until the next `retry`, together with later
///   requests on the object. Only requests that were already on their way could overtake it, so OSDs slow down their
///   clients' sessions before they refuse.
/// - OSDs refuse (as misdirected) requests sent under a map older than the PG's interval. So a late copy from an
///   earlier attempt cannot be executed between requests of a newer one.
///
/// While a PG has no primary, its requests wait, without a time limit. The requests in flight are limited in number and
/// bytes; further ones are accepted and queued (`hasCapacity` shows when to pause). Each PG has its own queue and
/// share, so a PG that does not serve delays only its own requests. Urgent requests are not queued even there, because
/// those that keep a watch alive must get through.
///
/// Requests may belong to several client instances, such as one for each open image: the cluster can blocklist one and
/// leave the others alone. Request numbers are unique over all of them, so a reply is identified by its number.
public final class Objecter<Environment: ObjecterEnvironment> {
    public typealias Map = Environment.Map

    /// This client instance's id in the cluster. Requests belong to it unless they name another instance.
    public let client: UInt64
    unowned let loop: Environment
    /// The newest map; nil before the first.
    public private(set) var map: Map?
    /// The map's epoch, cached because reading it from the map would copy the map.
    private var epoch = Epoch.none

    var pools: ContiguousArray<PoolState> = []
    var requests: ContiguousArray<Request> = []
    private var freeRequests: ContiguousArray<Int32> = []
    private(set) var slots = NumberTable<Int32>()
    private(set) var nextRequestID: UInt64 = 1
    /// The total over all pools.
    private(set) var bytesInFlight = 0
    /// Client instances that a map, or an OSD, has reported as blocklisted. They stay here permanently, even after the
    /// blocklist entry expires: other clients have continued without them, so their state may be outdated.
    private(set) var fenced: Set<UInt64> = []
    /// If true, only a map fences the client's own instance. So it serves again when its address leaves the blocklist.
    package var outlastsBlockedAddress = false
    /// True when the client's own instance is blocklisted.
    public var isFenced: Bool { fenced.contains(client) }
    /// The tracked watches, by cookie.
    var trackedWatches: [UInt64: TrackedWatch] = [:]
    /// The OSDs on the client's host, if they may answer its reads as replicas.
    package var localOSDs: [OSDID] = []
    /// In stretch mode, the OSDs in the client's room. They answer the reads for which its host has no copy.
    package var roomOSDs: Set<OSDID> = []
    /// The requests that one PG may have in flight, at most `ClientLimits.requestsInFlight`.
    var window = ClientLimits.requestsInFlight

    /// The caller chooses `client` at random, never 0.
    public init(client: UInt64, environment: Environment) {
        precondition(client != 0, "client 0 stands for no client")
        ClientLimits.assertConsistent()
        self.client = client
        loop = environment
    }

    /// A request in flight, or a free slot for one.
    struct Request {
        var number: UInt64
        /// The client instance that the request belongs to.
        var client: UInt64
        var token: RequestToken
        var object: ObjectID
        var scope: SnapshotScope
        var steps: [ObjectOperation]
        var pool: Int
        var seed: UInt32
        var cost: Int
        /// Set for operations on a PG itself: the object's name does not determine their PG.
        var isPGOperation: Bool
        /// An OSD refused this request, or an earlier one on its object, with EAGAIN. It is not sent before the next
        /// `retry`.
        var isHeldBack = false
        /// The OSD and the map epoch of the last attempt; nil while the request waits.
        var sentTo: OSDID?
        var sentEpoch: Epoch
        /// True if `sentTo` is a replica, not the primary.
        var isAtReplica = false
        /// Neighbours in the PG's list.
        var previous: Int32
        var next: Int32
    }

    /// The requests of a placement group.
    struct PG {
        /// The epoch from which `target` was computed; any other value when it must be computed again.
        var targetEpoch = Epoch.none
        var target: PGTarget?
        /// Nothing is sent before a map of this epoch has arrived.
        var resumesAt = Epoch.none
        /// Some of the PG's requests are held back.
        var holdsBack = false
        /// Some of the PG's requests may be at a replica.
        var usesReplica = false
        var first: Int32 = -1
        var last: Int32 = -1
        var requestsInFlight = 0
        var bytesInFlight = 0
        /// Cancelled reads that the primary may still hold. They count against this PG alone.
        var cancelledReads = 0

        var isEmpty: Bool { first < 0 }
    }

    struct PoolState {
        var id: PoolID
        /// Nil when the pool was removed.
        var pool: Pool?
        var pgs: ContiguousArray<PG>
        var requestsInFlight = 0
        var bytesInFlight = 0
        /// The queued requests of each PG that has any, oldest first.
        var backlogs: [Int: Deque<Submission>] = [:]
        var queuedRequests = 0
    }

    /// A queued request.
    struct Submission {
        var client: UInt64
        var token: RequestToken
        var pool: Int
        /// The object's name, or the seed of a PG for an operation on the PG itself.
        var name: ObjectName?
        var hash: UInt32
        var scope: SnapshotScope
        var steps: [ObjectOperation]
        var cost: Int
    }

    // MARK: What callers see

    /// Requests in flight, sent or waiting for a primary.
    public var inFlight: Int { slots.count }
    /// False while requests on the pool are queued: a caller with more than one request to submit should pause.
    public func hasCapacity(in slot: PoolSlot) -> Bool {
        pools[slot.index].queuedRequests == 0 && pools[slot.index].requestsInFlight + slots.count + 2 <= 2 * window
            && pools[slot.index].bytesInFlight + bytesInFlight <= 2 * ClientLimits.bytesInFlight
    }

    /// Notifications do not count, because they wait for other clients.
    var oldestRequest: Request? {
        slots.values.lazy.map { self.requests[Int($0)] }
            .filter { !$0.steps.contains { if case .notify = $0 { true } else { false } } }
            .min { $0.number < $1.number }
    }

    /// The slot of a pool; nil when the current map has no such pool. Only after the first map has arrived.
    public func open(_ id: PoolID) -> PoolSlot? {
        guard let map else { preconditionFailure("pool \(id) opened before the first map") }
        // A pool whose deletion was undone gets a new slot, so its earlier users stay cut off.
        if let index = pools.firstIndex(where: { $0.id == id && $0.pool != nil }) { return PoolSlot(index: index) }
        guard let pool = map.pool(id) else { return nil }
        pools.append(
            PoolState(id: id, pool: pool, pgs: ContiguousArray(repeating: PG(), count: Int(pool.groupCount))))
        return PoolSlot(index: pools.count - 1)
    }

    /// The pool in the current map; nil when it was removed.
    public func pool(_ slot: PoolSlot) -> Pool? { pools[slot.index].pool }

    /// Submits a compound request on an object. `Environment.completed` is called with the token, perhaps before this
    /// returns. An urgent request overtakes queued ones, even on its own object: if the order on an object matters,
    /// make all requests on it urgent, or none. `instance` is the client instance that sends the request, if it is not
    /// this one.
    public func submit(
        _ steps: [ObjectOperation], on name: ObjectName, in slot: PoolSlot, scope: SnapshotScope = .head,
        token: RequestToken, isUrgent: Bool = false, as instance: UInt64? = nil
    ) {
        precondition(!steps.isEmpty && steps.count <= OperationLimits.steps, "a request of \(steps.count) steps")
        assert(OperationRequest.excess(of: steps) == nil, "\(OperationRequest.excess(of: steps) ?? "")")
        startOrQueue(
            Submission(
                client: instance ?? client, token: token, pool: slot.index, name: name,
                hash: Map.hash(of: name), scope: scope, steps: steps, cost: Self.cost(of: steps)), isUrgent: isUrgent)
    }

    /// Submits an operation on a placement group itself, such as a listing; ENOENT if the PG does not exist.
    public func submit(
        _ step: ObjectOperation, onGroup seed: UInt32, in slot: PoolSlot, scope: SnapshotScope = .head,
        token: RequestToken
    ) {
        startOrQueue(
            Submission(
                client: client, token: token, pool: slot.index, name: nil, hash: seed, scope: scope, steps: [step],
                cost: Self.baseCost))
    }

    // MARK: Events

    /// A newer map arrived. Older ones are ignored.
    public func mapChanged(to newMap: Map) {
        let old = map?.epoch ?? .none
        guard newMap.epoch > old else { return }
        map = newMap
        epoch = newMap.epoch
        let ended = removeBlocklistedRequests { newMap.isBlocklisted($0) }
        // After a gap in the epochs, an interval may have passed unseen, so all requests must be resent.
        let sawAll = newMap.epoch == old.next
        var failed: [RequestToken] = []
        for index in pools.indices where pools[index].pool != nil {
            updatePool(index, to: newMap, sawAll: sawAll, failed: &failed)
        }
        for token in failed { loop.completed(token, Self.failureReply(Errno.noEntry)) }
        for token in ended { loop.completed(token, Self.failureReply(Errno.blocklisted)) }
        drainBacklogs()
        requestWatchRenewals(sawAll: sawAll)
    }

    /// The session with `osd` was restarted: messages in both directions are lost.
    public func sessionReset(with osd: OSDID) {
        for pool in pools.indices where pools[pool].pool != nil {
            for seed in pools[pool].pgs.indices where !pools[pool].pgs[seed].isEmpty {
                if pools[pool].pgs[seed].target?.primary == osd {
                    sendAll(pool, seed)
                } else if pools[pool].pgs[seed].usesReplica {
                    redirectReadsToPrimary(pool, seed) { $0.sentTo == osd }
                }
            }
        }
        requestWatchRenewals(of: osd)
    }

    /// The time requested by `wantRetry` has passed.
    public func retry() {
        for pool in pools.indices where pools[pool].pool != nil {
            for seed in pools[pool].pgs.indices where pools[pool].pgs[seed].holdsBack {
                sendHeldBack(pool, seed)
            }
        }
    }

    /// An OSD answered. Ignored unless it is the OSD to which the request was last sent.
    public func received(_ reply: OperationReply, from osd: OSDID) {
        guard let slot = slots[reply.number] else { return }
        let index = Int(slot)
        guard requests[index].sentTo == osd else { return }
        if requests[index].isAtReplica, reply.outcome != .done(errno: 0), reply.outcome != .done(errno: Errno.noEntry) {
            return sendToPrimary(slot)
        }
        switch reply.outcome {
        case .done(Errno.tryAgain):
            holdBack(slot)
            loop.wantRetry()
        case .done(Errno.blocklisted):
            let instance = requests[index].client
            let tokens = removeBlocklistedRequests { $0 == instance }
            if instance == client, outlastsBlockedAddress, map?.isBlocklisted(client) == false { fenced.remove(client) }
            for token in tokens { loop.completed(token, Self.failureReply(Errno.blocklisted)) }
            drainBacklogs()
        case .done:
            let (token, pool, seed) = (requests[index].token, requests[index].pool, Int(requests[index].seed))
            removeRequest(slot)
            pools[pool].pgs[seed].cancelledReads = 0
            loop.completed(token, reply)
            if pools[pool].queuedRequests > 0 { drainBacklog(pool, seed) }
        case .misdirected(let epoch):
            // If the request was resent under that map or a newer one, that attempt gets its own reply.
            guard epoch > requests[index].sentEpoch, let map else { return }
            let (pool, seed) = (requests[index].pool, Int(requests[index].seed))
            if epoch > map.epoch {
                pools[pool].pgs[seed].resumesAt = max(pools[pool].pgs[seed].resumesAt, epoch)
                markUnsent(pool, seed)
                loop.wantMap(atLeast: epoch)
            } else {
                sendAll(pool, seed)
            }
        }
    }

    /// True if a request of this client instance is in flight.
    func hasRequest(of instance: UInt64) -> Bool { slots.values.contains { requests[Int($0)].client == instance } }

    func pools(withRequestsAt osd: OSDID) -> Set<PoolSlot> {
        Set(slots.values.filter { requests[Int($0)].sentTo == osd }.map { PoolSlot(index: requests[Int($0)].pool) })
    }

    /// Removes all requests of the client instances that are blocklisted now. Those that were sent may or may not have
    /// been executed; the queued ones will not be. Returns the tokens, to be answered with ESHUTDOWN.
    private func removeBlocklistedRequests(_ isBlocklisted: (UInt64) -> Bool) -> [RequestToken] {
        // Each instance is looked up once: most requests belong to a few.
        var known: [UInt64: Bool] = [client: isBlocklisted(client)]
        func isOver(_ instance: UInt64) -> Bool {
            if let known = known[instance] { return known }
            let reply = isBlocklisted(instance)
            known[instance] = reply
            return reply
        }
        let sent = slots.values.filter { isOver(requests[Int($0)].client) }
            .sorted { requests[Int($0)].number < requests[Int($1)].number }
        var tokens = sent.map { requests[Int($0)].token }
        for slot in sent { removeRequest(slot) }
        tokens += removeQueuedRequests { isOver($0.client) }
        for (instance, isOver) in known where isOver { fenced.insert(instance) }
        return tokens
    }

    // MARK: Taking requests

    func startRequest(_ submission: Submission, in seed: UInt32) {
        // A hash equal to the seed maps to that PG, so a placeholder object addresses the PG.
        let object = ObjectID(
            pool: pools[submission.pool].id, hash: submission.hash, name: submission.name ?? ObjectName("group"))
        let request = Request(
            number: nextRequestID, client: submission.client, token: submission.token, object: object,
            scope: submission.scope,
            steps: submission.steps,
            pool: submission.pool, seed: seed, cost: submission.cost, isPGOperation: submission.name == nil,
            sentTo: nil, sentEpoch: .none, previous: -1, next: -1)
        nextRequestID += 1
        bytesInFlight += submission.cost
        pools[submission.pool].requestsInFlight += 1
        pools[submission.pool].bytesInFlight += submission.cost
        let slot = storeInFreeSlot(request)
        append(slot, toGroup: Int(seed), of: submission.pool)
        refreshTarget(submission.pool, Int(seed))
        if pools[submission.pool].pgs[Int(seed)].usesReplica { redirectReadsToPrimary(before: slot) }
        if pools[submission.pool].pgs[Int(seed)].holdsBack, followsHeldBack(slot) {
            requests[Int(slot)].isHeldBack = true
        } else if let primary = readyPrimary(submission.pool, Int(seed)) {
            guard let replica = localReplica(for: slot, insteadOf: primary) else { return send(slot, to: primary) }
            pools[submission.pool].pgs[Int(seed)].usesReplica = true
            send(slot, to: replica, isReplica: true)
        }
    }

    private func storeInFreeSlot(_ request: consuming Request) -> Int32 {
        let slot = freeRequests.popLast() ?? Int32(requests.count)
        slots[request.number] = slot
        if Int(slot) < requests.count { requests[Int(slot)] = request } else { requests.append(request) }
        return slot
    }

    // MARK: Targets

    /// Computes the PG's target from the current map, if the PG had no requests when the map arrived.
    func refreshTarget(_ pool: Int, _ seed: Int) {
        guard pools[pool].pgs[seed].targetEpoch != epoch else { return }
        guard let map else { preconditionFailure("a request before the first map") }
        pools[pool].pgs[seed].targetEpoch = map.epoch
        pools[pool].pgs[seed].target = map.target(of: PGID(pool: pools[pool].id, seed: UInt32(seed)))
    }

    /// The OSD that gets the PG's requests now; nil when they wait for a primary or a map.
    private func readyPrimary(_ pool: Int, _ seed: Int) -> OSDID? {
        guard pools[pool].pgs[seed].resumesAt <= epoch else { return nil }
        return pools[pool].pgs[seed].target?.primary
    }

    private func updatePool(_ index: Int, to newMap: Map, sawAll: Bool, failed: inout [RequestToken]) {
        guard let pool = newMap.pool(pools[index].id) else {
            pools[index].pool = nil
            for request in requestsInOrder(of: index) {
                failed.append(requests[Int(request)].token)
                removeRequest(request)
            }
            pools[index].pgs = []
            return failed += removeQueuedRequests { $0.pool == index }
        }
        let wasSplit = pool.groupCount != pools[index].pool?.groupCount
        pools[index].pool = pool
        if wasSplit { return redistributeRequests(index, pool, failed: &failed) }
        for seed in pools[index].pgs.indices where !pools[index].pgs[seed].isEmpty {
            let target = newMap.target(of: PGID(pool: pool.id, seed: UInt32(seed)))
            let waited = pools[index].pgs[seed].resumesAt
            let isChanged = target != pools[index].pgs[seed].target
            pools[index].pgs[seed].target = target
            pools[index].pgs[seed].targetEpoch = newMap.epoch
            let hasWaited = waited > .none && waited <= newMap.epoch
            if hasWaited { pools[index].pgs[seed].resumesAt = .none }
            if isChanged || !sawAll || hasWaited { sendAll(index, seed) }
        }
    }

    /// Distributes the requests of a pool to its PGs again, after the number of PGs has changed.
    private func redistributeRequests(_ index: Int, _ pool: Pool, failed: inout [RequestToken]) {
        let all = requestsInOrder(of: index)
        let resumesAt = pools[index].pgs.map(\.resumesAt).max() ?? .none
        pools[index].pgs = ContiguousArray(repeating: PG(), count: Int(pool.groupCount))
        for slot in all {
            let request = requests[Int(slot)]
            requests[Int(slot)].previous = -1
            requests[Int(slot)].next = -1
            if !request.isPGOperation { requests[Int(slot)].seed = pool.group(ofHash: request.object.hash).seed }
            let seed = Int(requests[Int(slot)].seed)
            guard seed < pools[index].pgs.count else {
                failed.append(request.token)
                releaseSlot(slot)
                continue
            }
            append(slot, toGroup: seed, of: index)
        }
        redistributeBacklogs(index, failed: &failed)
        for seed in pools[index].pgs.indices where !pools[index].pgs[seed].isEmpty {
            pools[index].pgs[seed].resumesAt = resumesAt
            refreshTarget(index, seed)
            sendAll(index, seed)
        }
    }

    private func requestsInOrder(of pool: Int) -> [Int32] {
        slots.values.filter { requests[Int($0)].pool == pool }
            .sorted { requests[Int($0)].number < requests[Int($1)].number }
    }

    // MARK: Sending

    private func send(_ slot: Int32, to osd: OSDID, isReplica: Bool = false) {
        let index = Int(slot)
        requests[index].sentTo = osd
        requests[index].sentEpoch = epoch
        requests[index].isAtReplica = isReplica
        var request = OperationRequest(
            id: RequestID(client: requests[index].client, number: requests[index].number), epoch: epoch,
            group: PGID(pool: requests[index].object.pool, seed: requests[index].seed), object: requests[index].object,
            steps: requests[index].steps, snap: requests[index].scope.snap, context: requests[index].scope.context)
        request.isForReplica = isReplica
        loop.send(request, to: osd)
    }

    /// Sends a read that is at a replica to the primary.
    func sendToPrimary(_ slot: Int32) {
        // A read that waits is sent later, with the other waiting requests of its PG.
        guard requests[Int(slot)].sentTo != nil,
            let primary = readyPrimary(requests[Int(slot)].pool, Int(requests[Int(slot)].seed))
        else { return }
        send(slot, to: primary)
    }

    /// Sends all requests of a PG, oldest first, or marks them as waiting when there is no OSD to send to. Requests
    /// are no longer held back, because a different OSD may get them now.
    private func sendAll(_ pool: Int, _ seed: Int) {
        pools[pool].pgs[seed].holdsBack = false
        pools[pool].pgs[seed].cancelledReads = 0
        guard let primary = readyPrimary(pool, seed) else { return markUnsent(pool, seed) }
        var slot = pools[pool].pgs[seed].first
        var last: UInt64 = 0
        while slot >= 0 {
            precondition(requests[Int(slot)].number > last, "request \(requests[Int(slot)].number) after \(last)")
            last = requests[Int(slot)].number
            requests[Int(slot)].isHeldBack = false
            send(slot, to: primary)
            slot = requests[Int(slot)].next
        }
    }

    private func markUnsent(_ pool: Int, _ seed: Int) {
        var slot = pools[pool].pgs[seed].first
        while slot >= 0 {
            requests[Int(slot)].sentTo = nil
            requests[Int(slot)].isHeldBack = false
            slot = requests[Int(slot)].next
        }
        pools[pool].pgs[seed].holdsBack = false
    }

    // MARK: Holding back

    /// Holds back a request and the later ones on its object, which would otherwise overtake it. Other requests of the
    /// PG continue: the refusals may last until the cluster is healthy.
    private func holdBack(_ refused: Int32) {
        let object = requests[Int(refused)].object
        pools[requests[Int(refused)].pool].pgs[Int(requests[Int(refused)].seed)].holdsBack = true
        var slot = refused
        while slot >= 0 {
            if requests[Int(slot)].object == object {
                requests[Int(slot)].sentTo = nil
                requests[Int(slot)].isHeldBack = true
            }
            slot = requests[Int(slot)].next
        }
    }

    /// True when a request before this one on its object is held back.
    private func followsHeldBack(_ slot: Int32) -> Bool {
        var earlier = requests[Int(slot)].previous
        while earlier >= 0 {
            if requests[Int(earlier)].isHeldBack, requests[Int(earlier)].object == requests[Int(slot)].object {
                return true
            }
            earlier = requests[Int(earlier)].previous
        }
        return false
    }

    private func sendHeldBack(_ pool: Int, _ seed: Int) {
        // Without a primary, all requests are sent once there is one.
        guard let primary = readyPrimary(pool, seed) else { return markUnsent(pool, seed) }
        pools[pool].pgs[seed].holdsBack = false
        var slot = pools[pool].pgs[seed].first
        while slot >= 0 {
            if requests[Int(slot)].isHeldBack {
                requests[Int(slot)].isHeldBack = false
                send(slot, to: primary)
            }
            slot = requests[Int(slot)].next
        }
    }

    // MARK: Lists

    private func append(_ slot: Int32, toGroup seed: Int, of pool: Int) {
        let last = pools[pool].pgs[seed].last
        requests[Int(slot)].previous = last
        if last >= 0 { requests[Int(last)].next = slot } else { pools[pool].pgs[seed].first = slot }
        pools[pool].pgs[seed].last = slot
        pools[pool].pgs[seed].requestsInFlight += 1
        pools[pool].pgs[seed].bytesInFlight += requests[Int(slot)].cost
    }

    func removeRequest(_ slot: Int32) {
        let request = requests[Int(slot)]
        let seed = Int(request.seed)
        if request.previous >= 0 {
            requests[Int(request.previous)].next = request.next
        } else {
            pools[request.pool].pgs[seed].first = request.next
        }
        if request.next >= 0 {
            requests[Int(request.next)].previous = request.previous
        } else {
            pools[request.pool].pgs[seed].last = request.previous
        }
        pools[request.pool].pgs[seed].requestsInFlight -= 1
        pools[request.pool].pgs[seed].bytesInFlight -= request.cost
        if pools[request.pool].pgs[seed].isEmpty { pools[request.pool].pgs[seed].usesReplica = false }
        releaseSlot(slot)
    }

    private func releaseSlot(_ slot: Int32) {
        slots.removeValue(for: requests[Int(slot)].number)
        let (pool, cost) = (requests[Int(slot)].pool, requests[Int(slot)].cost)
        bytesInFlight -= cost
        pools[pool].requestsInFlight -= 1
        pools[pool].bytesInFlight -= cost
        // The data is released now, not when the slot is reused.
        requests[Int(slot)].steps = []
        requests[Int(slot)].scope = .head
        requests[Int(slot)].sentTo = nil
        freeRequests.append(slot)
        precondition(pools[pool].bytesInFlight >= 0, "\(pools[pool].bytesInFlight) bytes in flight")
    }

    // MARK: Costs and replies

    /// The cost of a request without data.
    private static var baseCost: Int { 256 }

    private static func cost(of steps: [ObjectOperation]) -> Int {
        var cost = baseCost
        for step in steps {
            switch step {
            case .write(_, let data), .writeFull(let data), .append(let data), .compareExtent(_, let data):
                cost += data.count
            case .read(_, let length), .sparseRead(_, let length): cost += Int(length)
            case .call(let call): cost += call.input.count
            default: break
            }
        }
        return cost
    }

    static func failureReply(_ errno: Int32) -> OperationReply {
        OperationReply(number: 0, outcome: .done(errno: errno))
    }
}
