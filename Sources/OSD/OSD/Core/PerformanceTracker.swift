import Protocol
import Wire

/// Measures an OSD's commit latency from sampled writes, and its stalls from late ticks.
struct PerformanceTracker {
    /// Client traffic since startup, by pool.
    private(set) var traffic: [PoolID: OSDPerformance.ClientTraffic] = [:]
    /// Requests since startup that neither read nor write data.
    private var otherRequests: UInt64 = 0
    /// The commit latency in milliseconds: a moving average in which the latest second has weight 1/4.
    private(set) var commitMilliseconds = 0.0
    /// The fraction of time in which the process could not run its ticks, averaged over about ten seconds.
    private(set) var stallFraction = 0.0

    /// How many transactions the store was given, and how many of them are on disk. They complete in order.
    private var submitted: UInt64 = 0
    private var committed: UInt64 = 0
    /// The transaction that is being measured, and when it was submitted.
    private var sample: (number: UInt64, since: UInt64)?
    private var latenciesThisSecond = (sum: 0.0, count: 0.0)
    private var lastTick: UInt64?

    /// The normal tick interval in milliseconds.
    private static let tickMilliseconds: UInt64 = 200
    /// The half-life of older values, in milliseconds.
    private static let halfLifeMilliseconds = 10_000.0

    mutating func recordSubmission(now: @autoclosure () -> UInt64) {
        submitted += 1
        if sample == nil { sample = (submitted, now()) }
    }

    mutating func recordCommit(now: @autoclosure () -> UInt64) {
        committed += 1
        guard let sample, committed >= sample.number else { return }
        latenciesThisSecond = (
            latenciesThisSecond.sum + Double(max(now(), sample.since) - sample.since), latenciesThisSecond.count + 1
        )
        self.sample = nil
    }

    mutating func secondPassed(now: UInt64) {
        var latest = latenciesThisSecond.count > 0 ? latenciesThisSecond.sum / latenciesThisSecond.count : 0
        // A stuck commit matters more than the completed ones. It may have begun after the tick.
        if let sample, now > sample.since { latest = max(latest, Double(now - sample.since)) }
        commitMilliseconds += (latest - commitMilliseconds) / 4
        latenciesThisSecond = (0, 0)
    }

    mutating func tick(now: UInt64) {
        defer { lastTick = now }
        guard let lastTick, now > lastTick else { return }
        let passed = now - lastTick
        let late = passed > 2 * Self.tickMilliseconds ? Double(passed - Self.tickMilliseconds) : 0
        stallFraction +=
            (late / Double(passed) - stallFraction) * Double(passed) / (Double(passed) + Self.halfLifeMilliseconds)
    }

    /// Counts a request that reads or writes data. True for a write, false for a read, nil for neither.
    mutating func recordRequest(_ steps: [ObjectOperation], in pool: PoolID) -> Bool? {
        let isWrite = traffic[pool, default: .init()].recordRequest(steps)
        if isWrite == nil { otherRequests += 1 }
        return isWrite
    }

    /// All requests since startup. One that reads and writes counts twice.
    var requests: UInt64 { traffic.values.reduce(otherRequests) { $0 + $1.reads + $1.writes } }
}

extension OSDPerformance.ClientTraffic {
    fileprivate mutating func recordRequest(_ steps: [ObjectOperation]) -> Bool? {
        var isRead = false, isWrite = false
        for step in steps {
            switch step {
            case .read(_, let length), .sparseRead(_, let length):
                isRead = true
                readBytes &+= UInt64(length)
            case .write(_, let data), .writeFull(let data), .append(let data):
                isWrite = true
                writtenBytes &+= UInt64(data.count)
            case .writeSame(_, let length, _):
                isWrite = true
                writtenBytes &+= length
            case .zero: isWrite = true
            default: break
            }
        }
        if isRead { reads += 1 }
        if isWrite { writes += 1 }
        return isWrite ? true : isRead ? false : nil
    }
}
