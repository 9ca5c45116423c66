import Wire

/// How long requests of one kind took, as counters that only grow.
public struct OperationTimes: Hashable, Sendable, WireRecord {
    /// The upper bounds of the histogram's buckets, in microseconds. Longer requests go into one further bucket.
    public static let edges: [UInt64] = [
        100, 250, 500, 1000, 2500, 5000, 10_000, 25_000, 50_000, 100_000, 250_000, 1_000_000, 5_000_000,
    ]

    /// How many requests are in each bucket.
    public private(set) var counts = [UInt64](repeating: 0, count: Self.edges.count + 1)
    /// The total duration of all requests in microseconds.
    public private(set) var sum: UInt64 = 0

    /// No requests.
    public init() {}

    /// The number of requests.
    public var count: UInt64 { counts.reduce(0, &+) }

    /// Counts a request that took this many microseconds.
    public mutating func add(_ time: UInt64) {
        var part = 0
        while part < Self.edges.count, time > Self.edges[part] { part += 1 }
        counts[part] &+= 1
        sum &+= time
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        sum = try fields.next(\.sum)
        let decoded = try fields.next(\.counts, atMost: MonitorLimits.word)
        // Ignore the counts of a release that uses a different number of histogram buckets.
        if decoded.count == counts.count { counts = decoded }
    }
}
