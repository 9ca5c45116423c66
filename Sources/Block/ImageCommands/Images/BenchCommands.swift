import ArgumentParser
import CommandSupport
import Glibc
import RADOS
import RBD
import Reports
import Wire

/// The options of a benchmark, apart from the I/O type.
struct BenchOptions: ParsableArguments {
    @OptionGroup var target: ImageOptionsGroup
    @Option(help: "Bytes of a request, with suffix K or M.") var ioSize = "4K"
    @Option(help: "Requests at a time.") var ioThreads = 16
    @Option(help: "Bytes of all requests, with suffix K, M, G or T.") var ioTotal = "1G"
    @Option(
        help: """
            seq: each parallel request has a part of the image of its own. full-seq: one request after the other. \
            rand: random order.
            """)
    var ioPattern = ImageBench.Pattern.seq
    @Option(help: "The percentage of reads, for readwrite.") var rwMixRead = 50
    @OptionGroup var planOptions: PlanOptions
    @OptionGroup var clientOptions: ClientOptions

    func run(_ kind: ImageBench.Kind) async throws {
        let spec = try target.imageSpec
        let bench = try ImageBench(
            kind, ioPattern, size: ioSize, concurrency: ioThreads, total: ioTotal, readPercent: rwMixRead)
        let output = clientOptions.output
        try await clientOptions.rbd { cluster in
            let pool = try await cluster.pool(spec.place)
            let planner = ImagePlanner("rbd bench", Images(pool: pool), of: cluster)
            let info = try await planner.images.info(spec.image)
            guard info.header.size.rawValue >= bench.size else {
                throw CommandError(
                    errno: EINVAL, "image '\(spec)' has \(info.header.size.rawValue) bytes: give a smaller --io-size")
            }
            let plan =
                kind == .read
                ? Plan(planner.command, targets: [planner.item(info)], losses: [])
                : try await planner.plan(overwriting: info, "wherever the benchmark writes")
            try await planOptions.carryOut(plan, in: kind == .read ? nil : cluster, pool: spec.pool, output: output) {
                try await Interruption.cancelingOnSignal {
                    // A write benchmark must not take the image over from a virtual machine that uses it.
                    try await AsyncImage.with(spec.image, in: pool, toWrite: kind != .read) { image in
                        try image.expect(info)
                        try await BenchmarkRun(bench, image, output).run()
                    }
                }
            }
        }
    }
}

extension RBDCommand {
    struct Bench: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "bench",
            abstract: "Measure how fast an image is read or written. Writing replaces its content.")
        @Option(help: "read, write or readwrite.") var ioType: ImageBench.Kind
        @OptionGroup var options: BenchOptions
        func run() async throws { try await options.run(ioType) }
    }

    /// The legacy name of the write benchmark, for older scripts.
    struct BenchWrite: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "bench-write", abstract: "The same as bench --io-type write.", shouldDisplay: false)
        @OptionGroup var options: BenchOptions
        func run() async throws { try await options.run(.write) }
    }
}
