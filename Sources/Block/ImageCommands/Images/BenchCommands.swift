import ArgumentParser
import CommandSupport
import Glibc
import RADOS
import RBD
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
    @OptionGroup var clientOptions: ClientOptions

    func run(_ kind: ImageBench.Kind) async throws {
        let spec = try target.imageSpec
        let bench = try ImageBench(
            kind, ioPattern, size: ioSize, concurrency: ioThreads, total: ioTotal, readPercent: rwMixRead)
        let output = clientOptions.output
        try await clientOptions.rbd { cluster in
            try await Interruption.cancelingOnSignal {
                let pool = try await cluster.pool(spec.place)
                // A write benchmark must not take the image over from a virtual machine that uses it.
                try await AsyncImage.with(spec.image, in: pool, toWrite: kind != .read) { image in
                    guard image.size >= bench.size else {
                        throw CommandError(
                            errno: EINVAL, "image '\(spec)' has \(image.size) bytes: give a smaller --io-size")
                    }
                    try await BenchmarkRun(bench, image, output).run()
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
