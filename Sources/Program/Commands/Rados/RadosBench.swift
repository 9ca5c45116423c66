import ArgumentParser
import CommandSupport
import Glibc
import NIOCore
import Protocol
import RADOS
import Reports
import Storage
import Wire

/// `rados bench`, and the removal of its objects.
extension RadosCommand {
    struct Bench: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "bench",
            abstract: "Measure writes, or reads of what a write with --no-cleanup left.")
        @Argument(help: "For how long.") var seconds: UInt32
        @Argument(help: "write, seq or rand.") var mode: ObjectBench.Mode
        @Option(name: [.customShort("t"), .customLong("concurrent-ios")], help: "Requests at a time.") var concurrency:
            Int = 16
        @Option(name: [.customShort("b"), .customLong("block-size")], help: "Bytes of a write. Default: 4 MiB.")
        var blockSize: Int = 4 << 20
        @Option(
            name: [.customShort("O"), .customLong("object-size")],
            help: "Bytes of an object. Default: those of a write.")
        var objectSize: Int?
        @Flag(help: "Leave the objects for reads.") var noCleanup = false
        @Option(help: "The name that reads find the objects by.") var runName = ObjectBench.defaultRunName
        @OptionGroup var options: PoolOptions

        func run() async throws {
            let plan = try ObjectBench.Plan(
                seconds: seconds, mode: mode, concurrency: concurrency, blockSize: blockSize,
                objectSize: objectSize ?? blockSize, isCleaned: !noCleanup, runName: runName)
            try await options.withRadosAdministration { try await $0.bench(plan) }
        }
    }

    struct CleanUp: RadosPoolCommand {
        static let configuration = CommandConfiguration(
            commandName: "cleanup", abstract: "Remove what `bench` with --no-cleanup has left.")
        @Option(help: "What the names of its objects begin with. Default: benchmark_data.") var prefix: String?
        @Option(help: "Only the objects of the run with this name.") var runName: String?
        @OptionGroup var options: PoolOptions

        func run(in rados: RadosAdministration) async throws {
            let all = "benchmark_data"
            guard prefix?.hasPrefix(all) != false else {
                throw CommandError(
                    errno: RadosAdministration.status,
                    "--prefix is '\(prefix ?? "")': give one that begins with \(all)")
            }
            let pool = try await rados.openPool()
            var removed = 0
            do {
                let record = ObjectName(runName ?? ObjectBench.defaultRunName)
                var wanted = prefix ?? all
                if prefix == nil, runName != nil {
                    let bytes = try await pool.perform([.read(offset: 0, length: 4096)], on: record).first ?? .empty
                    wanted = try ObjectBench.Record(decoding: bytes).prefix + "_object"
                }
                var next: ListingPosition? = ListingPosition(0)
                while let position = next {
                    let part = try await pool.list(from: position, prefix: .empty)
                    for name in part.names.compactMap({ ObjectEntry($0, of: rados.namespace)?.name })
                    where name.hasPrefix(wanted) {
                        try await pool.removeIfExists(ObjectName(name))
                        removed += 1
                    }
                    next = part.next
                }
                if prefix == nil { try await pool.removeIfExists(record) }
            } catch {
                throw CommandError(
                    errno: RadosAdministration.status,
                    "error during cleanup of pool '\(rados.poolName)': \((error as? RADOSError)?.description ?? "\(error)")"
                )
            }
            if removed > 0 { rados.output.show(line: "Removed \(removed) objects") }
        }
    }
}

/// A run of `rados bench`: it writes objects for some time, or reads those that an earlier run wrote.
package enum ObjectBench {
    /// What is measured.
    package enum Mode: String, CaseIterable, ExpressibleByArgument {
        case write
        /// Reads in the order of writing.
        case seq
        /// Reads in random order.
        case rand
    }

    /// The default run name for reads and for `cleanup`.
    static let defaultRunName = "benchmark_last_metadata"

    /// The validated parameters of a benchmark.
    package struct Plan: Sendable {
        let seconds: UInt32
        let mode: Mode
        let concurrency: Int
        let blockSize: Int
        let objectSize: Int
        let isCleaned: Bool
        let runName: String

        /// Throws EINVAL for invalid parameters, naming the limit.
        package init(
            seconds: UInt32, mode: Mode, concurrency: Int, blockSize: Int, objectSize: Int, isCleaned: Bool,
            runName: String
        ) throws(CommandError) {
            func invalidArgumentError(_ what: String) -> CommandError { CommandError(errno: EINVAL, what) }
            guard (1...86_400).contains(seconds) else {
                throw invalidArgumentError("bench takes \(seconds) seconds: give 1 to 86400")
            }
            guard (1...1024).contains(concurrency) else {
                throw invalidArgumentError("-t is \(concurrency): give 1 to 1024 requests at a time")
            }
            guard (1...StorageLimits.writeSize).contains(blockSize) else {
                throw invalidArgumentError("-b is \(blockSize): give 1 to \(StorageLimits.writeSize) bytes")
            }
            guard (blockSize...Int(StorageLimits.objectSize)).contains(objectSize), objectSize % blockSize == 0 else {
                throw invalidArgumentError(
                    "-O is \(objectSize): give a multiple of the block size up to \(StorageLimits.objectSize) bytes")
            }
            guard !runName.isEmpty, runName.utf8.count <= ObjectName.limit else {
                throw invalidArgumentError("--run-name has to have 1 to \(ObjectName.limit) bytes")
            }
            (self.seconds, self.mode, self.concurrency, self.blockSize) = (seconds, mode, concurrency, blockSize)
            (self.objectSize, self.isCleaned, self.runName) = (objectSize, isCleaned, runName)
        }
    }

    /// What a write benchmark records for later reads. It is stored in the object that has the run's name.
    package struct Record: Equatable {
        var prefix: String
        var blockSize: UInt64
        var objectSize: UInt64
        var blocks: UInt64

        package init(prefix: String, blockSize: UInt64, objectSize: UInt64, blocks: UInt64) {
            (self.prefix, self.blockSize, self.objectSize, self.blocks) = (prefix, blockSize, objectSize, blocks)
        }

        package init(decoding bytes: Bytes) throws(WireError) {
            var reader = ByteReader(bytes)
            self = try reader.versioned("bench record", supported: 1) { r, _ throws(WireError) in
                Record(
                    prefix: try r.readString(atMost: ObjectName.limit), blockSize: try r.readU64(),
                    objectSize: try r.readU64(), blocks: try r.readU64())
            }
            guard (1...UInt64(StorageLimits.writeSize)).contains(blockSize), objectSize >= blockSize,
                objectSize % blockSize == 0, objectSize <= StorageLimits.objectSize, blocks <= 1 << 40
            else { throw WireError("a bench record of blocks of \(blockSize) in objects of \(objectSize) bytes") }
        }

        package var encoded: Bytes {
            .encoding { writer in
                writer.versioned(1) { writer in
                    writer.writeString(prefix)
                    for value in [blockSize, objectSize, blocks] { writer.writeU64(value) }
                }
            }
        }

        /// The object and offset of block `number`.
        package func locate(of number: UInt64) -> (object: ObjectName, offset: UInt64) {
            let perObject = objectSize / blockSize
            return (object(number / perObject), number % perObject * blockSize)
        }

        func object(_ number: UInt64) -> ObjectName { ObjectName("\(prefix)_object\(number)") }

        package var objects: UInt64 { (blocks + objectSize / blockSize - 1) / (objectSize / blockSize) }
    }
}

/// One run, confined to the loop of the cluster's connection.
final class BenchDriver: ReplyReceiver, @unchecked Sendable {
    private let plan: ObjectBench.Plan
    private(set) var record: ObjectBench.Record
    private let loop: any EventLoop
    private var channel: PoolChannel!
    private let data: Bytes
    private let show: (String) -> Void
    private var startTimes: [UInt64: NIODeadline] = [:]
    private let start = NIODeadline.now()
    private var deadline: NIODeadline
    private var nextBlock: UInt64 = 0
    private var finishedCount: UInt64 = 0
    private var isEnding = false
    private var failure: Int32?
    private var latencies: [Double] = []
    private var lastLatency = 0.0
    private var perSecond: [UInt64] = []
    private var lastFinished: UInt64 = 0
    private var ticker: RepeatedTask?
    private var end: NIODeadline?
    private let promise: EventLoopPromise<Void>
    private var generator = SystemRandomNumberGenerator()

    init(_ plan: ObjectBench.Plan, _ record: ObjectBench.Record, _ pool: RADOSPool, show: @escaping (String) -> Void) {
        self.plan = plan
        self.record = record
        self.show = show
        loop = pool.loop
        promise = loop.makePromise(of: Void.self)
        deadline = .now() + .seconds(Int64(plan.seconds))
        data = Bytes(
            (0..<(plan.mode == .write ? plan.blockSize : 0)).map { UInt8(truncatingIfNeeded: $0 &* 2_654_435_761 >> 7) }
        )
        channel = pool.channel(for: self)
    }

    /// Completes when all requests that started before the deadline have completed.
    func run() -> EventLoopFuture<Void> {
        show("  sec Cur ops   started  finished  avg MB/s  cur MB/s last lat(s)  avg lat(s)\n")
        printProgressRow(0)
        ticker = loop.scheduleRepeatedTask(initialDelay: .seconds(1), delay: .seconds(1)) { [weak self] _ in
            guard let self else { return }
            perSecond.append(finishedCount - lastFinished)
            printProgressRow(perSecond.count)
            lastFinished = finishedCount
        }
        for _ in 0..<plan.concurrency { startNextRequest() }
        endIfDone()
        return promise.futureResult
    }

    private func startNextRequest() {
        guard failure == nil, NIODeadline.now() < deadline, plan.mode != .seq || nextBlock < record.blocks else {
            isEnding = true
            return
        }
        let number = nextBlock
        nextBlock += 1
        startTimes[number] = .now()
        if plan.mode == .write {
            record.blocks = nextBlock
            let (object, offset) = record.locate(of: number)
            channel.submit([.write(offset: offset, data: data)], on: object, token: number)
        } else {
            let block = plan.mode == .seq ? number : UInt64.random(in: 0..<record.blocks, using: &generator)
            let (object, offset) = record.locate(of: block)
            channel.submit([.read(offset: offset, length: UInt32(record.blockSize))], on: object, token: number)
        }
    }

    func received(_ reply: OperationReply, token: UInt64) {
        guard let start = startTimes.removeValue(forKey: token), case .done(let errno) = reply.outcome else {
            preconditionFailure("an answer to block \(token) nobody waits for")
        }
        if errno != 0 {
            failure = errno
        } else {
            finishedCount += 1
            lastLatency = Double((NIODeadline.now() - start).nanoseconds) / 1e9
            latencies.append(lastLatency)
        }
        startNextRequest()
        endIfDone()
    }

    private func endIfDone() {
        guard isEnding, startTimes.isEmpty, end == nil else { return }
        end = .now()
        ticker?.cancel()
        ticker = nil
        channel.close()
        if let failure {
            promise.fail(RADOSError(errno: failure, String(cString: strerror(failure))))
        } else {
            promise.succeed(())
        }
    }

    // MARK: Output

    private var elapsed: Double { max(1e-9, Double(((end ?? .now()) - start).nanoseconds) / 1e9) }
    private var blockMegabytes: Double { Double(record.blockSize) / 1_048_576 }

    private func printProgressRow(_ second: Int) {
        let current = Double(finishedCount - lastFinished) * blockMegabytes
        let average = second == 0 ? 0 : Double(finishedCount) / elapsed * blockMegabytes
        let cells = [
            ("\(second)", 5), ("\(startTimes.count)", 8), ("\(nextBlock)", 10), ("\(finishedCount)", 10),
            (TextFormat.decimal(average, 3), 10), (TextFormat.decimal(current, 3), 10),
            (latencies.isEmpty ? "-" : TextFormat.decimal(lastLatency, 6), 12),
            (latencies.isEmpty ? "-" : TextFormat.decimal(Self.mean(latencies), 6), 12),
        ]
        show(cells.map { String(repeating: " ", count: max(0, $1 - $0.count)) + $0 }.joined() + "\n")
    }

    private static func mean(_ values: [Double]) -> Double {
        values.isEmpty ? 0 : values.reduce(0, +) / Double(values.count)
    }

    private static func deviation(_ values: [Double]) -> Double {
        guard values.count > 1 else { return 0 }
        let mean = mean(values)
        return (values.reduce(0) { $0 + ($1 - mean) * ($1 - mean) } / Double(values.count - 1)).squareRoot()
    }

    /// The result. Must be called when the run has ended, and covers the time until then.
    var report: BenchReport {
        let rates = perSecond.map { Double($0) }
        let bandwidths = rates.map { $0 * blockMegabytes }
        return BenchReport(
            totalTimeRun: latencies.isEmpty ? 0 : elapsed, totalMade: finishedCount, size: record.blockSize,
            objectSize: record.objectSize, bandwidth: Double(finishedCount) / elapsed * blockMegabytes,
            stddevBandwidth: Self.deviation(bandwidths), maxBandwidth: bandwidths.max() ?? 0,
            minBandwidth: bandwidths.min() ?? 0, averageIops: Double(finishedCount) / elapsed,
            stddevIops: Self.deviation(rates), maxIops: rates.max() ?? 0, minIops: rates.min() ?? 0,
            averageLatency: Self.mean(latencies), stddevLatency: Self.deviation(latencies),
            maxLatency: latencies.max() ?? 0, minLatency: latencies.min() ?? 0)
    }
}

extension RadosAdministration {
    /// Runs the benchmark.
    fileprivate func bench(_ plan: ObjectBench.Plan) async throws(CommandError) {
        let pool = try await openPool()
        do {
            let record = try await loadOrCreateRecord(for: plan, pool)
            let (isShown, write) = (output.format == .plain, write)
            let printLine: @Sendable (String) -> Void = { if isShown { write($0) } }
            if plan.mode == .write {
                printLine(
                    "Maintaining \(plan.concurrency) concurrent writes of \(plan.blockSize) bytes to objects of size "
                        + "\(plan.objectSize) for up to \(plan.seconds) seconds or 0 objects\n")
                printLine("Object prefix: \(record.prefix)\n")
            }
            let run = try await pool.loop.submit { BenchDriver(plan, record, pool, show: printLine) }.get()
            try await pool.loop.flatSubmit { run.run() }.get()
            // The run has ended, so its result does not change any more.
            let (report, made) = (run.report, run.record)
            output.show(report) { $0.text(plan.mode) }
            guard plan.mode == .write else { return }
            if plan.isCleaned {
                try await removeBenchObjects(made, pool)
                printLine("Removed \(made.objects) objects\n")
            } else {
                try await pool.perform([.writeFull(data: made.encoded)], on: ObjectName(plan.runName))
            }
        } catch let error as CommandError {
            throw error
        } catch {
            let line = (error as? RADOSError).map { "(\($0.errno)) \($0.description)" } ?? "\(error)"
            throw CommandError(errno: Self.status, "error during benchmark of pool '\(poolName)': \(line)")
        }
    }

    private func loadOrCreateRecord(for plan: ObjectBench.Plan, _ pool: RADOSPool) async throws -> ObjectBench.Record {
        if plan.mode == .write {
            return ObjectBench.Record(
                prefix: "benchmark_data_\(HostName.current)_\(getpid())", blockSize: UInt64(plan.blockSize),
                objectSize: UInt64(plan.objectSize), blocks: 0)
        }
        do {
            let bytes = try await pool.perform([.read(offset: 0, length: 4096)], on: ObjectName(plan.runName)).first
            let record = try ObjectBench.Record(decoding: bytes ?? .empty)
            if record.blocks > 0 { return record }
        } catch let error as RADOSError {
            guard error.errno == ENOENT else { throw error }
        }
        throw CommandError(
            errno: Self.status, "Must write data before running a read benchmark: use bench write --no-cleanup")
    }

    private func removeBenchObjects(_ record: ObjectBench.Record, _ pool: RADOSPool) async throws {
        try await withThrowingTaskGroup(of: Void.self) { tasks in
            for number in 0..<record.objects {
                if number >= UInt64(ClientLimits.administrativeRequests) { try await tasks.next() }
                tasks.addTask {
                    do { try await pool.perform([.remove], on: record.object(number)) } catch let error as RADOSError {
                        guard error.errno == ENOENT else { throw error }
                    }
                }
            }
            try await tasks.waitForAll()
        }
    }
}

extension RADOSPool {
    /// Removes an object, if it exists.
    fileprivate func removeIfExists(_ name: ObjectName) async throws(RADOSError) {
        do { try await perform([.remove], on: name) } catch { guard error.errno == ENOENT else { throw error } }
    }
}
