import ClusterMap
import DequeModule
import Protocol
import Wire

/// Limits the requests in flight, and queues the others with their PG.
///
/// All PGs share a budget of twice the limits. A PG may send while the mean of its own usage and its pool's usage is
/// within the free budget. So a single PG gets the full limits, and other PGs and pools always find room. A PG with a
/// queue has a request in flight, whose reply starts the next ones.
extension Objecter {
    func startOrQueue(_ submission: Submission, isUrgent: Bool = false) {
        guard fenced.isEmpty || !fenced.contains(submission.client) else {
            return loop.completed(submission.token, Self.failureReply(Errno.blocklisted))
        }
        guard let seed = seed(of: submission) else {
            return loop.completed(submission.token, Self.failureReply(Errno.noEntry))
        }
        let pool = submission.pool
        let isNext =
            isUrgent
            ? pools[pool].pgs[seed].requestsInFlight < window + ClientLimits.urgentRequests
            : (pools[pool].queuedRequests == 0 || pools[pool].backlogs[seed] == nil)
                && isWithinLimits(submission.cost, pool, seed)
        if isNext { return startRequest(submission, in: UInt32(seed)) }
        // Urgent requests are never queued: the next urgent one would overtake them.
        guard !isUrgent, pools[pool].backlogs[seed]?.count ?? 0 < ClientLimits.requestsWaiting else {
            return loop.completed(submission.token, Self.failureReply(Errno.tryAgain))
        }
        pools[pool].backlogs[seed, default: []].append(submission)
        pools[pool].queuedRequests += 1
    }

    /// Nil if the pool or the PG does not exist.
    private func seed(of submission: Submission) -> Int? {
        let count = UInt32(pools[submission.pool].pgs.count)
        guard submission.name == nil ? submission.hash < count : count > 0 else { return nil }
        return Int(Pool.stableModulo(submission.hash, count))
    }

    private func isWithinLimits(_ cost: Int, _ pool: Int, _ seed: Int) -> Bool {
        let count = pools[pool].pgs[seed].requestsInFlight
        guard count > 0 else { return true }
        let requests = (count + pools[pool].requestsInFlight) / 2 + 2 * pools[pool].pgs[seed].cancelledReads
        let bytes = (pools[pool].pgs[seed].bytesInFlight + pools[pool].bytesInFlight) / 2
        return requests + slots.count + 2 <= 2 * window
            && bytes + bytesInFlight + 2 * cost <= 2 * ClientLimits.bytesInFlight
    }

    func drainBacklog(_ pool: Int, _ seed: Int) {
        while let first = pools[pool].backlogs[seed]?.first, isWithinLimits(first.cost, pool, seed) {
            pools[pool].backlogs[seed]?.removeFirst()
            pools[pool].queuedRequests -= 1
            if pools[pool].backlogs[seed]?.isEmpty == true { pools[pool].backlogs[seed] = nil }
            startRequest(first, in: UInt32(seed))
        }
    }

    func drainBacklogs() {
        for pool in pools.indices { for seed in pools[pool].backlogs.keys.sorted() { drainBacklog(pool, seed) } }
    }

    /// Moves the queued requests of a pool to their PGs, after the number of PGs has changed.
    func redistributeBacklogs(_ pool: Int, failed: inout [RequestToken]) {
        for submission in exchange(&pools[pool].backlogs, with: [:]).sorted(by: { $0.key < $1.key }).flatMap(\.value) {
            if let seed = seed(of: submission) {
                pools[pool].backlogs[seed, default: []].append(submission)
            } else {
                pools[pool].queuedRequests -= 1
                failed.append(submission.token)
            }
        }
    }

    func removeQueuedRequests(where isRemoved: (Submission) -> Bool) -> [RequestToken] {
        var tokens: [RequestToken] = []
        for pool in pools.indices {
            for (seed, backlog) in pools[pool].backlogs.sorted(by: { $0.key < $1.key })
            where backlog.contains(where: isRemoved) {
                let rest = backlog.filter { !isRemoved($0) }
                tokens += backlog.filter(isRemoved).map(\.token)
                pools[pool].backlogs[seed] = rest.isEmpty ? nil : Deque(rest)
                pools[pool].queuedRequests -= backlog.count - rest.count
            }
        }
        return tokens
    }

    /// Abandons a request whose reply is no longer awaited, so that it frees its capacity. If it was sent, it may still
    /// be executed.
    public func withdraw(_ token: RequestToken) {
        if let slot = slots.values.first(where: { requests[Int($0)].token == token }) {
            removeRequest(slot)
        } else {
            _ = removeQueuedRequests { $0.token == token }
        }
        drainBacklogs()
    }

    /// Ends abandoned requests with EINTR, except changes that were sent: their successors must wait for them. Returns
    /// false if there was none.
    @discardableResult
    package func cancel(where isAbandoned: (RequestToken) -> Bool) -> Bool {
        let cancelled = slots.values.filter { slot in
            isAbandoned(requests[Int(slot)].token)
                && (requests[Int(slot)].sentEpoch == .none || !requests[Int(slot)].steps.contains(where: \.mayWrite))
        }.sorted { requests[Int($0)].number < requests[Int($1)].number }
        let tokens = cancelled.map { requests[Int($0)].token } + removeQueuedRequests { isAbandoned($0.token) }
        for slot in cancelled {
            let request = requests[Int(slot)]
            if request.sentTo != nil { pools[request.pool].pgs[Int(request.seed)].cancelledReads += 1 }
            removeRequest(slot)
        }
        for token in tokens { loop.completed(token, Self.failureReply(Errno.interrupted)) }
        drainBacklogs()
        return !tokens.isEmpty
    }
}
