import ClusterMap
import Protocol
import Wire

/// The load and the used space of the last hour, day and month, each with its own resolution.
///
/// The leader takes the samples, and stores them once an hour, because that takes an epoch. While the dashboard is
/// enabled, it does so every five minutes. A new leader lacks the later ones.
package struct UsageHistory {
    /// The average load of a period, and the used space at its end.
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

        fileprivate init?(time: UInt64, bytesUsed: UInt64, rates: [Double]) {
            self.init([time, bytesUsed] + rates.map { UInt64(min(0x1p62, max(0, $0)).rounded()) })
        }

        /// The average of the samples in the last `period` seconds.
        fileprivate init?(averaging samples: [Sample], period: UInt64) {
            guard let last = samples.last else { return nil }
            let rows = samples.filter { $0.time + period > last.time }.map(\.numbers)
            let rates = (2..<7).map { index in rows.reduce(0) { $0 + Double($1[index]) } / Double(rows.count) }
            self.init(time: last.time, bytesUsed: last.bytesUsed, rates: rates)
        }
    }

    package enum Range: String, CaseIterable, Sendable { case hour, day, month }

    /// The samples for one graph.
    package struct Series: Report, Sendable {
        package static let command = "overview history"

        /// The end of the range, and its length.
        package var time: UInt64
        package var seconds: UInt64
        /// The longest period of a sample. Samples that are much further apart have a gap between them.
        package var step: UInt64
        package var samples: [Sample]
    }

    private static let period: UInt64 = 300, hour: UInt64 = 3600, day: UInt64 = 86400
    private static let storedDays: UInt64 = 30

    /// All samples of the last hour. They are not stored. Each of these lists has its oldest sample first.
    private var latest: [Sample] = []
    /// The averages of five minutes, for a day.
    package private(set) var recent: [Sample]
    /// The averages of an hour, for a month.
    private var hourly: [Sample]
    /// The first sample of each day.
    private var daily: [Sample]
    /// The peak number of degraded or misplaced copies since all copies were last in place.
    package private(set) var recoveryPeak: UInt64 = 0
    package private(set) var images = ImageLoadHistory()

    package init(_ records: MonitorRecords) {
        func samples(_ prefix: String) -> [Sample] {
            records.withPrefix(Bytes(prefix)).flatMap { String($0.value).split(separator: "\n") }
                .compactMap { Sample($0.split(separator: " ").compactMap { UInt64($0) }) }.sorted { $0.time < $1.time }
        }
        (recent, hourly, daily) = (samples("usage/hour/"), samples("usage-month/"), samples("usage/day/"))
    }

    /// Must be called every few seconds. Returns true when the samples should be stored.
    package mutating func recordSample(_ view: ClusterView) -> Bool {
        if view.records.dashboard.isEnabled {
            images.record(view.gateways.currentReports.flatMap(\.loads), now: view.wallSeconds)
        }
        // A new leader has no reports yet.
        guard view.watch.awaited.isEmpty, !view.watch.reports.isEmpty else { return false }
        let data = view.dataCounts, now = view.wallSeconds, before = latest.last?.time ?? now
        let left = data.counts.degraded &+ data.counts.misplaced
        recoveryPeak = left == 0 ? 0 : max(recoveryPeak, left)
        let rates = [data.reads.bytes, data.writes.bytes, data.reads.items, data.writes.items, data.bytesPerSecond]
        latest.append(Sample(time: now, bytesUsed: bytesUsed(view), rates: rates), keeping: Self.hour)
        guard before / Self.period != now / Self.period else { return false }
        recent.append(Sample(averaging: latest, period: Self.period), keeping: Self.day)
        if daily.last.map({ $0.time / Self.day }) != now / Self.day {
            daily.append(recent.last, keeping: (Self.storedDays - 1) * Self.day + now % Self.day)
        }
        guard before / Self.hour != now / Self.hour else { return view.records.dashboard.isEnabled }
        hourly.append(Sample(averaging: recent, period: Self.hour), keeping: Self.storedDays * Self.day)
        return true
    }

    /// Counted by pool, so that an OSD that is down does not look like freed space. Nor do PGs without a report.
    private func bytesUsed(_ view: ClusterView) -> UInt64 {
        var (sum, isWhole) = (UInt64(0), true)
        for pool in view.map.namedPools {
            sum &+= view.usedBytes(of: pool)
            isWhole = isWhole && view.contents(of: pool).isWhole
        }
        return isWhole ? sum : max(sum, latest.last?.bytesUsed ?? 0)
    }

    /// The samples of a range. A young cluster returns finer ones, so that its graphs are not empty.
    package func series(_ range: Range, now: UInt64) -> Series {
        let day = recent.refined(with: latest)
        let (seconds, step, samples) =
            switch range {
            case .hour: (Self.hour, Self.period, recent.filter { $0.time < latest.first?.time ?? .max } + latest)
            case .day: (Self.day, Self.period, day)
            case .month: (Self.storedDays * Self.day, Self.hour, hourly.refined(with: day))
            }
        return Series(
            time: now, seconds: seconds, step: step,
            samples: samples.filter { $0.time <= now && now - $0.time <= seconds })
    }

    /// Writes the records that have changed. Record keys are reused cyclically, so the number of records is bounded.
    package func store(in draft: inout MapDraft) {
        let hours = Dictionary(grouping: recent) { "usage/hour/\($0.time / Self.hour % 25)" }
        let days = Dictionary(grouping: daily) { "usage/day/\($0.time / Self.day % Self.storedDays)" }
        let month = Dictionary(grouping: draft.map.supports(.dashboard) ? hourly : []) {
            "usage-month/\($0.time / Self.day % (Self.storedDays + 1))"
        }
        for (key, samples) in [hours, days, month].joined() {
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

extension [UsageHistory.Sample] {
    /// Adds the newest sample, and drops those that are more than `seconds` older.
    fileprivate mutating func append(_ sample: Element?, keeping seconds: UInt64) {
        guard let sample else { return }
        // Samples in the future come from a wrong clock.
        while let last, last.time >= sample.time { removeLast() }
        removeFirst(prefix { $0.time + seconds < sample.time }.count)
        append(sample)
    }

    /// The finer samples if they reach as far back as these. Otherwise, these and the present value.
    fileprivate func refined(with finer: Self) -> Self {
        guard let first, let last, first.time < finer.first?.time ?? .max else { return finer }
        return self + finer.suffix(1).filter { $0.time > last.time }
    }
}
