import ArgumentParser
import CommandSupport
import Glibc
import NIOCore
import RADOS
import RBD
import Reports
import Wire

struct PerformanceCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "perf", abstract: "Show how much images are used.", subcommands: [ImagePerformance.self])

    struct ImagePerformance: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "image", abstract: "Show how much images are used.",
            discussion: """
                Clients that have images open count their own requests, so this adds no load to OSDs. For Ceph's clients, \
                OSDs count, and the latencies do not include the network.
                """,
            subcommands: [Statistics.self, Top.self])
    }

    /// Which images are shown, and in which order.
    struct Selection: ParsableArguments, TargetArguments {
        @Argument(help: ArgumentHelp("The pool, as pool[/namespace]. Default: all.", valueName: "pool-spec"))
        var word: Name?
        @Option(name: .shortAndLong, help: "The pool's name.") var pool: Name?
        @Option(help: "The namespace's name.") var namespace: Name?
        @Option(help: "What the images are sorted by.") var sortBy = ImageMetric.writeOps

        var poolSpec: PoolSpec? {
            get throws(CommandError) {
                guard word != nil || pool != nil || namespace != nil else { return nil }
                return try PoolSpec(word: word, option: pool, namespace: namespace)
            }
        }
        var targets: [String] { get throws { [try poolSpec?.description ?? "all"] } }

        /// The length of the measured period: for the first output, and for all later ones. OSDs report every second.
        private static let (firstPeriod, period) = (Duration.seconds(2), Duration.seconds(5))

        /// Shows the images in use, `iterations` times or forever. `before` is printed before each output.
        func show(iterations: Int?, before: String = "", _ clientOptions: ClientOptions) async throws {
            let location = try poolSpec
            try await clientOptions.rbd { cluster in
                var counted = try await ImageCounterSample(in: location, of: cluster)
                var done = 0
                while iterations.map({ done < $0 }) ?? true {
                    try await Task.sleep(for: done == 0 ? Self.firstPeriod : Self.period)
                    let now = try await ImageCounterSample(in: location, of: cluster)
                    let rows = ImageRates.between(counted, now).sorted {
                        (sortBy.value($1), $0.spec) < (sortBy.value($0), $1.spec)
                    }
                    if !before.isEmpty { clientOptions.output.show(line: before) }
                    clientOptions.output.show(rows, as: XMLNames("images", "image")) {
                        ImageRates.text($0, withPools: location == nil) + "\n"
                    }
                    counted = now
                    done += 1
                }
            }
        }
    }

    struct Statistics: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "iostat", abstract: "Show the I/O of the images in use every five seconds.")
        @OptionGroup var selection: Selection
        @Option(help: "How many times to show it. Default: until Ctrl-C.") var iterations: Int?
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            guard iterations ?? 1 > 0 else {
                throw CommandError(errno: EINVAL, "--iterations is \(iterations ?? 0): give 1 or more")
            }
            try await selection.show(iterations: iterations, clientOptions)
        }
    }

    struct Top: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "iotop",
            abstract: "Show the I/O of the images in use on a screen that refreshes, until Ctrl-C.")
        @OptionGroup var selection: Selection
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            // Moves the cursor to the upper left corner, and clears everything below.
            try await selection.show(iterations: nil, before: "\u{1b}[H\u{1b}[J", clientOptions)
        }
    }
}

/// The metric by which images are sorted, in descending order.
enum ImageMetric: String, CaseIterable, ExpressibleByArgument {
    case writeOps = "write-ops"
    case readOps = "read-ops"
    case writeBytes = "write-bytes"
    case readBytes = "read-bytes"
    case writeLatency = "write-latency"
    case readLatency = "read-latency"

    fileprivate func value(_ row: ImageRates) -> Double {
        switch self {
        case .writeOps: row.writeOps
        case .readOps: row.readOps
        case .writeBytes: row.writeBytes
        case .readBytes: row.readBytes
        case .writeLatency: row.writeLatency
        case .readLatency: row.readLatency
        }
    }
}

/// A sample of the images' I/O counters.
private struct ImageCounterSample {
    /// The source of a set of counters.
    enum CounterSource: Hashable {
        /// A client that has the image open.
        case opening(Images.Opening)
        /// An OSD that counts the I/O of a Ceph client.
        case osd(OSDID, client: UInt64, ImageUse.Image)
    }

    /// The pool or namespace of an image, and the source of its counters.
    struct Key: Hashable {
        var poolSpec: PoolSpec
        var counter: CounterSource
    }

    struct ImageSample {
        var name: Name
        var statistics: ImageStatistics
        /// The time of the sample, in seconds on the clock of its source.
        var time: Double
    }

    private(set) var images: [Key: ImageSample] = [:]
    let countedAt = ContinuousClock.now

    /// Samples the images of a namespace, of a pool with its namespaces, or of all pools.
    init(in location: PoolSpec?, of cluster: Cluster) async throws {
        let now = Double(NIODeadline.now().uptimeNanoseconds) / 1e9
        for (location, found) in try await cluster.collectPerNamespace(in: location, { try await $0.statistics() }) {
            for image in found {
                for (opening, statistics) in image.openings {
                    images[Key(poolSpec: location, counter: .opening(opening))] = ImageSample(
                        name: image.name, statistics: statistics, time: now)
                }
            }
        }
        // Monitors of earlier releases do not report this.
        let uses = (try? await cluster.namedImageUses()) ?? []
        for found in uses where location.map({ found.spec.place.isIn($0) }) ?? true {
            let counter = CounterSource.osd(found.osd, client: found.use.client, found.use.image)
            images[Key(poolSpec: found.spec.place, counter: counter)] = ImageSample(
                name: found.spec.image, statistics: found.use.statistics, time: Double(found.time) / 1e6)
        }
    }
}

extension PoolSpec {
    /// True if this is `other`, or a namespace of the pool `other`.
    fileprivate func isIn(_ other: PoolSpec) -> Bool {
        pool == other.pool && (other.namespace.isEmpty || namespace == other.namespace)
    }
}

/// A line of `rbd perf image iostat`: average operations per second.
private struct ImageRates: Report {
    var pool: Name
    var poolNamespace: Name
    var image: Name
    var writeOps = 0.0
    var readOps = 0.0
    var writeBytes = 0.0
    var readBytes = 0.0
    /// The average duration of a request, in nanoseconds.
    var writeLatency = 0.0
    var readLatency = 0.0

    /// The image's spec, as users write it.
    var spec: String { "\(pool)/" + specInPool }
    /// The image's spec without the pool.
    var specInPool: String { (poolNamespace.isEmpty ? "" : "\(poolNamespace)/") + "\(image)" }

    /// The rates between two samples, for each image that is open at the second one. A client that opened the image in
    /// between counts from then on. The operations of a client that closed it are lost.
    static func between(
        _ first: ImageCounterSample, _ second: ImageCounterSample
    ) -> [ImageRates] {
        struct Image: Hashable {
            var location: PoolSpec
            var name: Name
        }
        var rows: [Image: ImageRates] = [:]
        let period = (second.countedAt - first.countedAt) / .seconds(1)
        for (key, now) in second.images {
            let before = first.images[key], known = before?.statistics ?? ImageStatistics()
            let (reads, writes) = (now.statistics.reads - known.reads, now.statistics.writes - known.writes)
            let time = before.map { now.time - $0.time } ?? 0
            let seconds = time > 0 ? time : period
            var row =
                rows[Image(location: key.poolSpec, name: now.name)]
                ?? ImageRates(pool: key.poolSpec.pool, poolNamespace: key.poolSpec.namespace, image: now.name)
            row.writeOps += Double(writes.requests) / seconds
            row.readOps += Double(reads.requests) / seconds
            row.writeBytes += Double(writes.bytes) / seconds
            row.readBytes += Double(reads.bytes) / seconds
            row.writeLatency += Double(writes.nanoseconds) / seconds
            row.readLatency += Double(reads.nanoseconds) / seconds
            rows[Image(location: key.poolSpec, name: now.name)] = row
        }
        return rows.values.map { row in
            var row = row
            // Converts the total time of all requests to an average.
            row.writeLatency = row.writeOps == 0 ? 0 : row.writeLatency / row.writeOps
            row.readLatency = row.readOps == 0 ? 0 : row.readLatency / row.readOps
            return row
        }
    }

    static func text(_ rows: [ImageRates], withPools: Bool) -> String {
        func latency(_ nanoseconds: Double) -> String {
            let units = [("ns", 1.0), ("us", 1e3), ("ms", 1e6), ("s", 1e9)]
            let unit = units.last { nanoseconds >= $0.1 } ?? units[0]
            return TextFormat.decimal(nanoseconds / unit.1, 2) + " " + unit.0
        }
        return TextFormat.table(
            [
                ("NAME", .left), ("WR", .right), ("RD", .right), ("WR_BYTES", .right), ("RD_BYTES", .right),
                ("WR_LAT", .right), ("RD_LAT", .right),
            ],
            rows.map { row in
                [
                    withPools ? row.spec : row.specInPool, "\(Int(row.writeOps.rounded()))/s",
                    "\(Int(row.readOps.rounded()))/s",
                    TextFormat.bytes(UInt64(row.writeBytes)) + "/s", TextFormat.bytes(UInt64(row.readBytes)) + "/s",
                    latency(row.writeLatency), latency(row.readLatency),
                ]
            })
    }
}
