import ClusterMap
import Protocol
import Wire

/// The load and the used space of the last day, and the used space of the last month.
///
/// The leader takes the samples, and stores them once an hour. So a new leader lacks at most the last hour.
package struct UsageHistory {
    /// The averages of five minutes.
    package struct Sample: Codable, Hashable, Sendable {
        /// The end of the period, in seconds since 1970.
        package var time: UInt64
        package var bytesUsed: UInt64
        package var readBytesSec: UInt64
        package var writeBytesSec: UInt64
        package var readOpPerSec: UInt64
        package var writeOpPerSec: UInt64
        package var recoveringBytesSec: UInt64

        /// The sample in its stored form. A later release may append numbers.
        fileprivate var numbers: [UInt64] {
            [time, bytesUsed, readBytesSec, writeBytesSec, readOpPerSec, writeOpPerSec, recoveringBytesSec]
        }

        fileprivate init?(_ numbers: [UInt64]) {
            guard numbers.count >= 7 else { return nil }
            (time, bytesUsed, readBytesSec, writeBytesSec) = (numbers[0], numbers[1], numbers[2], numbers[3])
            (readOpPerSec, writeOpPerSec, recoveringBytesSec) = (numbers[4], numbers[5], numbers[6])
        }
    }

    private static let period: UInt64 = 300, hour: UInt64 = 3600, day: UInt64 = 86400
    private static let storedDays: UInt64 = 30

    /// The samples of the last day, oldest first.
    package private(set) var recent: [Sample]
    /// The first sample of each day.
    private var daily: [Sample]
    /// The peak number of degraded or misplaced copies since all copies were last in place.
    package private(set) var recoveryPeak: UInt64 = 0
    /// The rates of the current period, in the order of `Sample.numbers`.
    private var rates: [[Double]] = []
    private var currentPeriod: UInt64?

    package init(_ records: MonitorRecords) {
        func samples(_ prefix: String) -> [Sample] {
            records.withPrefix(Bytes(prefix)).flatMap { String($0.value).split(separator: "\n") }
                .compactMap { Sample($0.split(separator: " ").compactMap { UInt64($0) }) }.sorted { $0.time < $1.time }
        }
        (recent, daily) = (samples("usage/hour/"), samples("usage/day/"))
    }

    /// Must be called every few seconds. Returns true when an hour is complete, and should be stored.
    package mutating func recordSample(_ view: ClusterView) -> Bool {
        // A new leader has no reports yet.
        guard view.watch.awaited.isEmpty, !view.watch.reports.isEmpty else { return false }
        let data = view.dataCounts, now = view.wallSeconds
        let left = data.counts.degraded &+ data.counts.misplaced
        recoveryPeak = left == 0 ? 0 : max(recoveryPeak, left)
        rates.append([data.reads.bytes, data.writes.bytes, data.reads.items, data.writes.items, data.bytesPerSecond])
        let ended = currentPeriod ?? now / Self.period
        currentPeriod = now / Self.period
        guard ended != currentPeriod else { return false }
        let averages = (0..<5).map { index in
            UInt64(min(0x1p62, max(0, rates.reduce(0) { $0 + $1[index] } / Double(rates.count))).rounded())
        }
        rates = []
        // Counted by pool, so that an OSD that is down does not look like freed space.
        let used = view.map.poolsInOrder.reduce(UInt64(0)) {
            $0 &+ PoolSavings(of: $1, view).spaceUsed(by: view.contents(of: $1).rawBytes)
        }
        guard let sample = Sample([now, used] + averages) else { return false }
        // Samples in the future come from a wrong clock.
        recent.removeAll { $0.time >= now || $0.time + Self.day < now }
        daily.removeAll { $0.time >= now || $0.time / Self.day + Self.storedDays <= now / Self.day }
        recent.append(sample)
        if daily.last.map({ $0.time / Self.day }) != now / Self.day { daily.append(sample) }
        return ended * Self.period / Self.hour != now / Self.hour
    }

    /// Writes the records that have changed. Record keys are reused cyclically, so the number of records is bounded.
    package func store(in draft: inout MapDraft) {
        let hours = Dictionary(grouping: recent) { "usage/hour/\($0.time / Self.hour % 25)" }
        let days = Dictionary(grouping: daily) { "usage/day/\($0.time / Self.day % Self.storedDays)" }
        for (key, samples) in hours.merging(days, uniquingKeysWith: +) {
            let text = samples.map { $0.numbers.map(String.init).joined(separator: " ") }.joined(separator: "\n")
            if draft.records[Bytes(key)] != Bytes(text) { draft.setRecord(Bytes(key), to: Bytes(text)) }
        }
    }

    /// The bytes of all copies that are added each day, on average; nil until the history covers six hours.
    package var growthPerDay: Double? {
        guard let first = daily.first, let last = recent.last, last.time >= first.time + 6 * Self.hour else {
            return nil
        }
        return (Double(last.bytesUsed) - Double(first.bytesUsed)) * Double(Self.day) / Double(last.time - first.time)
    }
}
