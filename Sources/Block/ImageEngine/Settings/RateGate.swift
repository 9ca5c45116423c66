/// Delays requests according to limits. It has no clock: the caller passes the time, in nanoseconds.
///
/// Each limit is a token bucket that fills at its rate. It holds at most a tenth of a second's worth, plus the burst
/// allowance. A request passes when no bucket that it takes from is in debt, and may leave a bucket in debt. So
/// requests of any size pass, and in the long run the limit is kept. Reads and changes each pass in the order in which
/// they arrived, so a limit on one does not delay the other.
public struct RateGate<Request> {
    private struct Bucket {
        var meter: RateLimits.Meter
        /// Tokens per second.
        var rate: Double
        var capacity: Double
        var level: Double

        mutating func refill(_ seconds: Double) { level = min(capacity, level + rate * seconds) }
        /// Seconds until the bucket is out of debt.
        var wait: Double { level >= 0 ? 0 : -level / rate }
    }

    private struct Waiting {
        /// Nil once the request has passed.
        var request: Request?
        var length: UInt64
    }

    private var buckets: [Bucket] = []
    /// The waiting requests, first changes, then reads. The first request of each queue is at `heads`.
    private var queues: [[Waiting]] = [[], []]
    private var heads = [0, 0]
    private var time: UInt64

    /// How many seconds' worth of tokens a bucket can save up without a burst setting.
    private static var slack: Double { 0.1 }

    public init(_ limits: RateLimits, now: UInt64) {
        time = now
        change(to: limits, now: now)
    }

    /// True when there are neither limits nor waiting requests.
    public var isOpen: Bool { buckets.isEmpty && count == 0 }
    /// The number of waiting requests.
    public var count: Int { queues[0].count - heads[0] + queues[1].count - heads[1] }

    /// Sets new limits. Requests that passed under the old ones are not counted again.
    public mutating func change(to limits: RateLimits, now: UInt64) {
        time = now
        buckets = []
        for (meter, rate) in limits.rates.sorted(by: { $0.key.rawValue < $1.key.rawValue }) {
            let slack = Double(rate.limit) * Self.slack
            let isBursting = rate.burst > rate.limit && rate.burstSeconds > 0
            let burst = isBursting ? Double(rate.burst - rate.limit) * Double(rate.burstSeconds) : 0
            buckets.append(
                Bucket(meter: meter, rate: Double(rate.limit), capacity: slack + burst, level: slack + burst))
            guard isBursting else { continue }
            let peak = Double(rate.burst) * Self.slack
            buckets.append(Bucket(meter: meter, rate: Double(rate.burst), capacity: peak, level: peak))
        }
    }

    /// Submits a request. True if it may pass immediately, false if it must wait.
    public mutating func admit(_ request: @autoclosure () -> Request, isRead: Bool, length: UInt64, now: UInt64) -> Bool
    {
        refill(now)
        let queue = isRead ? 1 : 0
        if heads[queue] == queues[queue].count, delay(isRead, length) == 0 {
            consumeTokens(isRead, length)
            return true
        }
        queues[queue].append(Waiting(request: request(), length: length))
        return false
    }

    /// Removes and returns the next request that may pass by now, if there is one.
    public mutating func next(now: UInt64) -> Request? {
        refill(now)
        for queue in [0, 1] where heads[queue] < queues[queue].count {
            let length = queues[queue][heads[queue]].length
            guard delay(queue == 1, length) == 0 else { continue }
            consumeTokens(queue == 1, length)
            let request = queues[queue][heads[queue]].request.take()
            heads[queue] += 1
            if heads[queue] == queues[queue].count || heads[queue] > 256 {
                queues[queue].removeFirst(heads[queue])
                heads[queue] = 0
            }
            return request
        }
        return nil
    }

    /// Removes and returns waiting requests, without charging them.
    package mutating func remove(where isRemoved: (Request) -> Bool) -> [Request] {
        var removed: [Request] = []
        for queue in [0, 1] {
            removed += queues[queue].compactMap(\.request).filter(isRemoved)
            queues[queue].removeAll { $0.request.map(isRemoved) ?? true }
            heads[queue] = 0
        }
        return removed
    }

    /// When to ask for the next request; nil when none is waiting.
    public var wakeUp: UInt64? {
        let delays = [0, 1].compactMap { queue in
            heads[queue] < queues[queue].count ? delay(queue == 1, queues[queue][heads[queue]].length) : nil
        }
        return delays.min().map { time &+ UInt64(min($0, 3600) * 1e9) &+ 1 }
    }

    private mutating func refill(_ now: UInt64) {
        guard now > time else { return }
        let seconds = Double(now - time) / 1e9
        time = now
        for index in buckets.indices { buckets[index].refill(seconds) }
    }

    private func delay(_ isRead: Bool, _ length: UInt64) -> Double {
        buckets.reduce(0) { $1.meter.cost(ofRead: isRead, length) == 0 ? $0 : max($0, $1.wait) }
    }

    private mutating func consumeTokens(_ isRead: Bool, _ length: UInt64) {
        for index in buckets.indices {
            buckets[index].level -= Double(buckets[index].meter.cost(ofRead: isRead, length))
        }
    }
}
