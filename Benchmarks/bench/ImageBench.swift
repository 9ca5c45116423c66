import ClusterMap
import Dispatch
@preconcurrency import Glibc
import Logging
import RADOS
import RBD
import Synchronization
import Wire

/// `bench images MONITOR WHAT`: the cost of images for a client of a running cluster. `tools/bench images` creates a
/// table of the results.
enum ImageBench {
    static func run(_ arguments: [String]) {
        guard arguments.count == 2, let monitor = Endpoint(arguments[0], defaultPort: 6789),
            let measure = parts[arguments[1]]
        else { Bench.fail("images: give a monitor, and one of \(parts.keys.sorted().joined(separator: ", "))") }
        Task {
            do {
                var logger = Logger(label: "bench")
                logger.logLevel = .critical
                let cluster = try await Cluster.connect(monitors: [monitor], name: "bench", logger: logger)
                try await measure(ImageClient(pool: try await cluster.pool(named: "rbd"), cluster: cluster))
                await cluster.shutdown()
                exit(0)
            } catch { Bench.fail("\(error)") }
        }
        dispatchMain()
    }

    private static let parts: [String: @Sendable (ImageClient) async throws -> Void] = [
        "making": { try await $0.making() },
        "first-write": { try await $0.firstWrites() },
        "deep-read": { try await $0.deepReads() },
        "removal": { try await $0.removals() },
        "crowd": { try await $0.crowd() },
    ]
}

/// Measurements with a client that is already connected. Results are medians, in milliseconds unless their names say
/// otherwise.
struct ImageClient: Sendable {
    let pool: RADOSPool
    let cluster: Cluster
    private var images: Images { Images(pool: pool) }

    /// Operations on large images that change no data.
    func making() async throws {
        var times: [[Double]] = [[], [], []]
        for number in 0..<40 {
            let (image, clone) = (Name("making\(number)"), Name("made\(number)"))
            times[0].append(try await timed { try await images.create(image, size: .gibibytes(1024)) })
            times[1].append(try await timed { try await images.createSnapshot("s", of: image) })
            times[2].append(try await timed { try await images.clone("s", of: image, to: clone, in: images) })
        }
        for (name, times) in zip(["create", "snapshot", "clone"], times) { Bench.report(name, median(times)) }
    }

    /// The first write to each object of clones, alternating with the same on images without a parent.
    func firstWrites() async throws {
        try await fill("golden", mebibytes: 256)
        try await images.createSnapshot("first", of: "golden")
        var (plain, cloned): ([Double], [Double]) = ([], [])
        for round in 0..<4 {
            let names = [Name("plain\(round)"), Name("clone\(round)")]
            try await images.create(names[0], size: .mebibytes(256))
            try await images.clone("first", of: "golden", to: names[1], in: images)
            let opened = [
                try await AsyncImage.open(names[0], in: pool), try await AsyncImage.open(names[1], in: pool),
            ]
            // The first change takes ownership of an image.
            for image in opened { try await write(image, at: 255 << 20) }
            for object in 0..<UInt64(63) {
                plain.append(try await timed { try await write(opened[0], at: object << 22) })
                cloned.append(try await timed { try await write(opened[1], at: object << 22) })
            }
            for image in opened { await image.close() }
        }
        Bench.report("plain", median(plain))
        Bench.report("clone", median(cloned))
    }

    /// Random reads of a chain of sixteen clones, alternating with reads of the original image, in reads per second.
    func deepReads() async throws {
        try await fill("deep0", mebibytes: 256)
        for level in 1...16 {
            let (parent, child) = (Name("deep\(level - 1)"), Name("deep\(level)"))
            try await images.createSnapshot("s", of: parent)
            try await images.clone("s", of: parent, to: child, in: images)
            // Each clone has some data of its own.
            try await AsyncImage.with(child, in: pool) { try await write($0, at: UInt64(level) << 22) }
        }
        let opened = [try await AsyncImage.open("deep0", in: pool), try await AsyncImage.open("deep16", in: pool)]
        var rates: [[Double]] = [[], []]
        for image in opened {
            for offset in stride(from: UInt64(0), to: 256 << 20, by: 1 << 20) {
                _ = await image.begin(.read(offset: offset, length: 1 << 20)).outcome
            }
        }
        for _ in 0..<5 {
            for (index, image) in opened.enumerated() {
                let count = Counter()
                let end = Bench.now + 1
                await work(32) {
                    while Bench.now < end {
                        _ = await image.begin(.read(offset: .random(in: 0..<65_536) << 12, length: 4096)).outcome
                        count.add(1)
                    }
                }
                rates[index].append(Double(count.value))
            }
        }
        for image in opened { await image.close() }
        Bench.report("plain", median(rates[0]))
        Bench.report("deep", median(rates[1]))
    }

    /// Deletes a snapshot with 10,000 changed objects while another image is written, and then deletes the snapshot's
    /// image. In seconds, with the 99th percentile of the writes before and during the first deletion.
    func removals() async throws {
        let objects = Self.number("CHANGED") ?? 10_000
        try await images.create("changed", size: ByteCount(objects << 22))
        try await writeAll("changed", objects, order: 22)
        try await images.createSnapshot("s", of: "changed")
        try await writeAll("changed", objects, order: 22)
        try await images.create("others", size: .mebibytes(256))
        try await AsyncImage.with("others", in: pool) { image in
            try await write(image, at: 0)
            let quiet = try await latencies(image) { try? await Task.sleep(for: .seconds(5)) }
            let seconds = Counter()
            let busy = try await latencies(image) {
                let began = Bench.now
                try await images.removeSnapshot("s", of: "changed")
                while try await cluster.map().pools[pool.id]?.snapshots?.trimming.isEmpty == false {
                    try await Task.sleep(for: .milliseconds(20))
                }
                seconds.add(Int((Bench.now - began) * 1000))
            }
            Bench.report("snapshot_s", Double(seconds.value) / 1000)
            Bench.report("quiet_p99", percentile(quiet, 0.99))
            Bench.report("busy_p99", percentile(busy, 0.99))
        }
        Bench.report("image_s", try await timed { try await images.remove("changed") } / 1000)
    }

    /// Many objects of other images, and an image of 1 TiB with 1,000 objects.
    func crowd() async throws {
        let others = Self.number("OTHERS") ?? 100_000
        try await images.create("crowd", size: ByteCount(others << 12), options: ImageOptions(order: 12))
        try await writeAll("crowd", others, order: 12)
        try await images.create("sparse", size: .gibibytes(1024))
        try await writeAll("sparse", 1000, order: 28)
    }

    // MARK: Parts

    private static func number(_ variable: String) -> UInt64? {
        getenv(variable).flatMap { UInt64(String(cString: $0)) }
    }

    /// Writes a block at each multiple of a power of two.
    private func writeAll(_ name: Name, _ count: UInt64, order: UInt64) async throws {
        try await AsyncImage.writing(to: name, in: pool) { writer in
            let block = Bytes(repeating: 7, count: 4096)
            for number in 0..<count { try await writer.write(offset: number << order, block) }
        }
    }

    private func fill(_ name: Name, mebibytes: UInt64) async throws {
        try await images.create(name, size: .mebibytes(mebibytes))
        try await AsyncImage.writing(to: name, in: pool) { writer in
            let block = Bytes((0..<1 << 20).map { UInt8(truncatingIfNeeded: $0 &* 2_654_435_761 >> 7) | 1 })
            for number in 0..<mebibytes { try await writer.write(offset: number << 20, block) }
        }
    }

    private func write(_ image: AsyncImage, at offset: UInt64) async throws {
        let block = Bytes(repeating: 9, count: 4096)
        if case .failed(let errno) = await image.begin(.write(offset: offset, data: block)).outcome {
            throw RBDError(errno: errno, "\(image.label) cannot be written to")
        }
    }

    /// The latencies of writes, four at a time, while `body` runs.
    private func latencies(
        _ image: AsyncImage, _ body: @Sendable () async throws -> Void
    ) async throws -> [Double] {
        let samples = Samples()
        let writers = Task {
            await work(4) {
                while !samples.isOver.load(ordering: .relaxed) {
                    let time = try? await timed { try await write(image, at: .random(in: 0..<65_536) << 12) }
                    if let time { samples.times.withLock { $0.append(time) } }
                }
            }
        }
        try await body()
        samples.isOver.store(true, ordering: .relaxed)
        await writers.value
        return samples.times.withLock { $0 }
    }

    private func work(_ count: Int, _ body: @escaping @Sendable () async -> Void) async {
        await withTaskGroup(of: Void.self) { tasks in for _ in 0..<count { tasks.addTask { await body() } } }
    }

    private func timed(_ body: () async throws -> Void) async throws -> Double {
        let began = Bench.now
        try await body()
        return (Bench.now - began) * 1000
    }

    private func median(_ values: [Double]) -> Double { percentile(values, 0.5) }

    private func percentile(_ values: [Double], _ share: Double) -> Double {
        values.isEmpty ? 0 : values.sorted()[min(values.count - 1, Int(Double(values.count) * share))]
    }

    private final class Samples: Sendable {
        let times = Mutex<[Double]>([])
        let isOver = Atomic(false)
    }

    private final class Counter: Sendable {
        private let count = Atomic(0)
        var value: Int { count.load(ordering: .relaxed) }
        func add(_ more: Int) { count.wrappingAdd(more, ordering: .relaxed) }
    }
}
