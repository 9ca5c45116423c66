/// Makes the rewriter yield: the more requests the store serves, the less work a second allows.
struct RewritePace {
    private(set) var isNearfull = false
    private var requests = 0
    private var previousRequests = 0
    private var work = 0

    var allowsWork: Bool {
        work < (isNearfull ? RewriteLimits.minWorkWhenNearfull : RewriteLimits.minWorkPerSecond)
            || work * max(requests, previousRequests) < RewriteLimits.workTimesRequests
    }

    mutating func recordRequest(bytes: Int) {
        requests += 1 + min(max(0, bytes), StoreLimits.largestDirectWrite) / RewriteLimits.bytesPerRequest
    }

    mutating func recordWrite(bytes: Int) {
        recordRequest(bytes: bytes)
        requests += RewriteLimits.requestsPerWrite - 1
    }

    mutating func recordStep(work groups: Int) { work += 1 + groups }

    mutating func secondPassed(isNearfull: Bool) {
        (previousRequests, requests, work, self.isNearfull) = (requests, 0, 0, isNearfull)
    }
}
