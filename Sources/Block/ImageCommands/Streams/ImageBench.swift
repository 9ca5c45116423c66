import ArgumentParser
import CommandSupport
import Glibc
import NIOCore
import Protocol
import RADOS
import RBD
import Reports
import Synchronization
import Wire

/// `rbd bench`: reads and writes an image, and measures the speed.
struct ImageBench: Sendable {
    enum Kind: String, CaseIterable, ExpressibleByArgument {
        case read, write, readwrite
        /// An alias of `readwrite`.
        case rw
    }

    /// The order of the operations.
    enum Pattern: String, CaseIterable, ExpressibleByArgument {
        /// Sequential, with a separate range for each concurrent request.
        case seq
        case rand
        /// Sequential over the whole image.
        case fullSeq = "full-seq"

        fileprivate var name: String {
            switch self {
            case .seq: "sequential"
            case .rand: "random"
            case .fullSeq: "full sequential"
            }
        }
    }

    let kind: Kind
    let pattern: Pattern
    let size: UInt64
    let concurrency: Int
    let total: UInt64
    let readPercent: Int

    /// Throws EINVAL for invalid parameters, naming the limit. Sizes may have a unit, and are in bytes without one.
    init(
        _ kind: Kind, _ pattern: Pattern, size: String, concurrency: Int, total: String, readPercent: Int
    ) throws(CommandError) {
        do throws(RBDError) {
            self.size = try SizeText.parse(size, unit: 1, what: "--io-size").rawValue
            self.total = try SizeText.parse(total, unit: 1, what: "--io-total").rawValue
        } catch { throw CommandError(error) }
        guard self.size <= ImageLimits.transfer else {
            throw CommandError(errno: EINVAL, "--io-size is \(size): give up to \(ImageLimits.transfer >> 20)M")
        }
        guard (1...1024).contains(concurrency) else {
            throw CommandError(errno: EINVAL, "--io-threads is \(concurrency): give 1 to 1024 requests at a time")
        }
        guard (0...100).contains(readPercent) else {
            throw CommandError(errno: EINVAL, "--rw-mix-read is \(readPercent): give 0 to 100")
        }
        (self.kind, self.pattern, self.concurrency, self.readPercent) = (kind, pattern, concurrency, readPercent)
    }

    /// Chooses the offsets of requests. A state machine without I/O.
    struct Offsets {
        private let bench: ImageBench
        private let blocks: UInt64
        private var next: [UInt64]
        private var nextIndex = 0

        init(_ bench: ImageBench, imageSize: UInt64) {
            self.bench = bench
            blocks = max(1, imageSize / bench.size)
            // Ranges of equal length, one for each concurrent request.
            let stretch = blocks / UInt64(bench.concurrency)
            next = (0..<UInt64(bench.pattern == .fullSeq ? 1 : bench.concurrency)).map { $0 * stretch }
        }

        mutating func chooseNextRequest(_ generator: inout some RandomNumberGenerator) -> UInt64 {
            guard bench.pattern != .rand else { return UInt64.random(in: 0..<blocks, using: &generator) * bench.size }
            defer { nextIndex = (nextIndex + 1) % next.count }
            let block = next[nextIndex]
            next[nextIndex] = (block + 1) % blocks
            return block * bench.size
        }
    }
}

/// One run: several tasks, each with one request in progress at a time.
final class BenchmarkRun: Sendable {
    private struct State {
        var offsets: ImageBench.Offsets
        var generator = SystemRandomNumberGenerator()
        var left: UInt64
        var reads: UInt64 = 0
        var writes: UInt64 = 0
        var rows: Int64 = 0
    }

    private let bench: ImageBench
    private let image: AsyncImage
    private let screen: Output
    private let data: Bytes
    private let start = NIODeadline.now()
    private let state: Mutex<State>

    init(_ bench: ImageBench, _ image: AsyncImage, _ screen: Output) {
        (self.bench, self.image, self.screen) = (bench, image, screen)
        state = Mutex(
            State(
                offsets: ImageBench.Offsets(bench, imageSize: image.size),
                left: max(1, (bench.total + bench.size - 1) / bench.size)))
        data = Bytes((0..<Int(bench.size)).map { UInt8(truncatingIfNeeded: $0 &* 2_654_435_761 >> 7) | 1 })
    }

    func run() async throws {
        let isMixed = bench.kind == .readwrite || bench.kind == .rw
        let kind =
            isMixed ? "readwrite read:write=\(bench.readPercent):\(100 - bench.readPercent)" : bench.kind.rawValue
        screen.show(
            line:
                "bench  type \(kind) io_size \(bench.size) io_threads \(bench.concurrency) bytes \(bench.total) "
                + "pattern \(bench.pattern.name)")
        screen.show(line: "  SEC       OPS   OPS/SEC   BYTES/SEC")
        try await withThrowingTaskGroup(of: Void.self) { tasks in
            for _ in 0..<bench.concurrency { tasks.addTask { try await self.runWorker() } }
            try await tasks.waitForAll()
        }
        let (reads, writes) = state.withLock { ($0.reads, $0.writes) }
        let seconds = elapsed
        screen.show(line: "elapsed: \(Int(seconds))   " + formatRates("", reads + writes, seconds))
        guard isMixed else { return }
        screen.show(line: formatRates("read_", reads, seconds))
        screen.show(line: formatRates("write_", writes, seconds))
    }

    private func runWorker() async throws {
        while let (isRead, offset) = chooseNextRequest() {
            try Task.checkCancellation()
            let operation: ImageOperation =
                isRead ? .read(offset: offset, length: Int(bench.size)) : .write(offset: offset, data: data)
            if case .failed(let errno) = await image.begin(operation).outcome {
                throw CommandError(errno: errno, "image '\(image.label)': \(String(cString: strerror(errno)))")
            }
            recordCompletion(isRead)
        }
    }

    private func chooseNextRequest() -> (isRead: Bool, offset: UInt64)? {
        state.withLock { state in
            guard state.left > 0 else { return nil }
            state.left -= 1
            let isRead =
                switch bench.kind {
                case .read: true
                case .write: false
                case .readwrite, .rw: Int.random(in: 0..<100, using: &state.generator) < bench.readPercent
                }
            return (isRead, state.offsets.chooseNextRequest(&state.generator))
        }
    }

    /// Counts one more request, and prints a line for every second that has passed.
    private func recordCompletion(_ isRead: Bool) {
        let seconds = elapsed
        let done = state.withLock { state -> UInt64? in
            if isRead { state.reads += 1 } else { state.writes += 1 }
            guard Int64(seconds) > state.rows else { return nil }
            state.rows = Int64(seconds)
            return state.reads + state.writes
        }
        guard let done else { return }
        let rate = Double(done) / seconds
        let cells = [
            ("\(Int(seconds))", 5), ("\(done)", 10), (TextFormat.decimal(rate, 2), 10),
            (TextFormat.bytes(UInt64(rate * Double(bench.size))) + "/s", 12),
        ]
        screen.show(line: cells.map { String(repeating: " ", count: max(0, $1 - $0.count)) + $0 }.joined())
    }

    private var elapsed: Double { max(1e-9, Double((NIODeadline.now() - start).nanoseconds) / 1e9) }

    private func formatRates(_ name: String, _ count: UInt64, _ seconds: Double) -> String {
        let rate = Double(count) / seconds
        return "\(name)ops: \(count)   \(name)ops/sec: \(TextFormat.decimal(rate, 2))   \(name)bytes/sec: "
            + TextFormat.bytes(UInt64(rate * Double(bench.size))) + "/s"
    }
}
