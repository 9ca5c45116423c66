import Protocol
import Wire

/// The load of each image in the last hour and day, as gateways report it. Only the leader has it, in memory.
package struct ImageLoadHistory {
    /// The average load of a period.
    package struct Sample: Codable, Hashable, Sendable {
        /// The end of the period, in seconds since 1970.
        package var time: UInt64
        package var writeOpPerSec: Double = 0
        package var readOpPerSec: Double = 0
        package var writeMs: Double = 0
        package var readMs: Double = 0

        /// Each request counts equally in the latencies. The rates are added, and then divided.
        fileprivate init(time: UInt64, combining samples: [Sample], dividedBy divisor: Int) {
            let (writes, reads) = (
                samples.reduce(0) { $0 + $1.writeOpPerSec }, samples.reduce(0) { $0 + $1.readOpPerSec }
            )
            self.time = time
            (writeOpPerSec, readOpPerSec) = (writes / Double(divisor), reads / Double(divisor))
            if writes > 0 { writeMs = samples.reduce(0) { $0 + $1.writeMs * $1.writeOpPerSec } / writes }
            if reads > 0 { readMs = samples.reduce(0) { $0 + $1.readMs * $1.readOpPerSec } / reads }
        }

        fileprivate init(time: UInt64, _ load: GatewayReport.Load) {
            (self.time, writeOpPerSec, readOpPerSec) = (time, Double(load.writes), Double(load.reads))
            (writeMs, readMs) = (Double(load.writeTime) / 1000, Double(load.readTime) / 1000)
        }
    }

    package struct Series: Report, Sendable {
        package static let command = "overview image-history"

        /// As in `UsageHistory.Series`.
        package var time: UInt64
        package var seconds: UInt64
        package var step: UInt64
        package var samples: [Sample]
    }

    /// The averages of fixed periods, oldest first. The last one is that of the period that still runs.
    private struct Track {
        let step: UInt64
        let seconds: UInt64
        private(set) var samples: [Sample] = []
        private var countInLast = 0

        init(step: UInt64, seconds: UInt64) { (self.step, self.seconds) = (step, seconds) }

        mutating func add(_ sample: Sample) {
            // Samples in the future come from a wrong clock.
            samples.removeAll { $0.time > sample.time || $0.time + seconds < sample.time }
            guard var last = samples.last, last.time / step == sample.time / step else {
                countInLast = 1
                return samples.append(sample)
            }
            last.writeOpPerSec *= Double(countInLast)
            last.readOpPerSec *= Double(countInLast)
            countInLast += 1
            samples[samples.count - 1] = Sample(time: sample.time, combining: [last, sample], dividedBy: countInLast)
        }
    }

    private static let imageLimit = 1024

    private var images: [Name: (hour: Track, day: Track)] = [:]

    /// Call this every few seconds. Beyond the limit, the images that have not been reported for longest are dropped.
    mutating func record(_ loads: [GatewayReport.Load], now: UInt64) {
        for (image, loads) in Dictionary(grouping: loads, by: { Name($0.image) }) {
            let sample = Sample(time: now, combining: loads.map { Sample(time: now, $0) }, dividedBy: 1)
            var tracks =
                images.removeValue(forKey: image) ?? (Track(step: 15, seconds: 3600), Track(step: 300, seconds: 86400))
            tracks.hour.add(sample)
            tracks.day.add(sample)
            images[image] = tracks
        }
        guard images.count > Self.imageLimit else { return }
        let oldest = images.map { ($0.value.day.samples.last?.time ?? 0, $0.key) }.sorted(by: <)
        for (_, image) in oldest.prefix(images.count - Self.imageLimit) { images[image] = nil }
    }

    package func series(of image: Name, forDay isDay: Bool, now: UInt64) -> Series {
        let track = images[image].map { isDay ? $0.day : $0.hour } ?? Track(step: 1, seconds: isDay ? 86400 : 3600)
        return Series(
            time: now, seconds: track.seconds, step: track.step,
            samples: track.samples.filter { $0.time <= now && now - $0.time <= track.seconds })
    }
}
