@preconcurrency import Glibc
import ObjectStore
import Protocol
import Wire

/// Repeatedly kills a process that writes to an object store on a real file system, and compares the remaining content
/// with a model.
///
///     store-crash-test kill DIR [--rounds N] [--seed N]
///         starts `store-crash-test write`, kills it with -9, checks the store, and repeats
///     store-crash-test write DIR [--seed N] [--no-flush] [--threads]
///         writes until it is killed; prints a line for each acknowledgement
///     store-crash-test check DIR [--seed N] --acknowledged N
///         checks that the store holds what the first transactions made, at least N
///
/// Each takes `--variant plain|compressed|full`. Variant, seed and number determine each transaction.
@main
struct StoreCrashTest {
    var directory = ""
    var rounds = 100
    var seed: UInt64 = 1
    var variant = Variant.plain
    var acknowledged: UInt64 = 0
    var options = StoreOptions()
    /// A plain store begins in format 5, and is converted after so many transactions. After twice as many, every store
    /// takes format 8.
    private static let convertsAfter: UInt64 = 500

    static func main() {
        var arguments = Array(CommandLine.arguments.dropFirst())[...]
        guard let mode = arguments.popFirst(), let directory = arguments.popFirst() else {
            fail("say kill, write or check, and a directory")
        }
        var test = StoreCrashTest()
        test.directory = directory
        test.options.pagesPerConversionStep = 1
        func number(_ option: String) -> UInt64 {
            guard let value = arguments.popFirst().flatMap({ UInt64($0) }) else { fail("\(option) takes a number") }
            return value
        }
        while let option = arguments.popFirst() {
            switch option {
            case "--rounds": test.rounds = Int(number(option))
            case "--seed": test.seed = number(option)
            case "--acknowledged": test.acknowledged = number(option)
            case "--variant":
                guard let variant = arguments.popFirst().flatMap(Variant.init) else {
                    fail("--variant takes plain, compressed or full")
                }
                test.variant = variant
            case "--no-flush": test.options.unsafeNoFlush = true
            case "--threads": test.options.withoutRing = true
            default: fail("unknown option \(option)")
            }
        }
        do {
            switch mode {
            case "kill": try test.kill()
            case "write": try test.write()
            case "check": try test.check()
            default: fail("there is no \(mode): say kill, write or check")
            }
        } catch {
            fail("seed \(test.seed): \(error)")
        }
    }

    static func fail(_ text: String) -> Never {
        fputs("store-crash-test: \(text)\n", stderr)
        exit(1)
    }

    /// A store of minimal size: its journal wraps and is checkpointed many times a second.
    func prepare() throws -> StoreDirectory {
        guard mkdir(directory, 0o700) == 0 || errno == EEXIST else { throw Failure("cannot make \(directory)") }
        let storeDirectory = try StoreDirectory(directory)
        if try !storeDirectory.isFormatted() {
            var options = options
            options.journalSize = 1 << 20
            options.growth = 4 << 20
            options.capacity = ByteCount(UInt64(variant.capacity))
            options.hasNewestFormat = variant != .plain
            let identity = StoreIdentity(
                cluster: UniqueID(high: 1, low: 2), osd: OSDID(3), store: UniqueID(high: 5, low: seed))
            try storeDirectory.format(identity, options: options)
        }
        return storeDirectory
    }

    /// Opens the store and finds the last transaction in it.
    func open(_ storeDirectory: StoreDirectory) throws -> (Owner, UInt64) {
        let owner = Owner(try storeDirectory.openStore(options: options))
        return (owner, try owner.lastTransaction())
    }

    // MARK: - Modes

    private func write() throws {
        let storeDirectory = try prepare()
        let (owner, last) = try open(storeDirectory)
        var workload = Workload(seed: seed, variant: variant)
        var turns = 0
        try owner.write(from: last + 1) {
            // A step of the conversion takes one commit, so it needs pauses in order to be interrupted.
            owner.store.allowConversion($0 > Self.convertsAfter && $0 % 64 < 8)
            return workload.transaction($0)
        } turnEnds: { next in
            if next > 2 * Self.convertsAfter { owner.store.enableSpaceCounts() }
            let policy = CompressionPolicy(algorithm: next / 2000 % 2 == 0 ? .lz4 : .zstd)
            owner.store.setCompression(variant == .plain ? [:] : [Workload.pg.pool: policy], delaySeconds: 0)
            if turns % 4 == 0 { owner.store.secondPassed() }
            turns += 1
        } acknowledged: { number in
            let line = Array("\(number)\n".utf8)
            // The parent has exited, so the output has no reader.
            guard Glibc.write(STDOUT_FILENO, line, line.count) == line.count else { exit(0) }
        }
        withExtendedLifetime(storeDirectory) {}
    }

    private func check() throws {
        let storeDirectory = try prepare()
        let (owner, last) = try open(storeDirectory)
        var model = Model()
        try check(owner, last, &model, acknowledged: acknowledged)
        print(
            "\(last) transactions are there, \(acknowledged) were acknowledged; \(owner.compressedBytes) bytes are compressed"
        )
        withExtendedLifetime(storeDirectory) {}
    }

    /// The store must hold exactly the result of the first `last` transactions, and these must include all acknowledged
    /// ones.
    private func check(_ owner: Owner, _ last: UInt64, _ model: inout Model, acknowledged: UInt64) throws {
        guard last >= acknowledged else {
            throw Failure("transaction \(acknowledged) was acknowledged, the store has only \(last)")
        }
        var workload = Workload(seed: seed, variant: variant)
        while model.applied < last { model.apply(workload.transaction(model.applied + 1)) }
        guard model.applied == last else { throw Failure("transactions \(last + 1) to \(model.applied) are gone") }
        try owner.compare(with: model)
    }

    private func kill() throws {
        var random = Mixer(seed: seed)
        var model = Model()
        var killedEarly = 0
        var compressedRounds = 0
        var round = 0
        // A slow machine needs more rounds to compress anything.
        while round < rounds || variant != .plain && compressedRounds < rounds / 2 {
            round += 1
            guard round <= 20 * rounds else { throw Failure("only \(compressedRounds) rounds had compressed data") }
            let child = try Child(directory, seed: seed, variant: variant, withoutRing: round % 2 == 0)
            // Some children are killed before they have opened the store.
            if round % 8 != 0 { child.awaitFirstOutput() }
            let acknowledged = child.kill(afterMilliseconds: random.number(below: 50))
            if acknowledged == nil { killedEarly += 1 }
            var test = self
            test.options.withoutRing = round % 3 == 0
            let storeDirectory = try test.prepare()
            let (owner, last) = try test.open(storeDirectory)
            do {
                try check(owner, last, &model, acknowledged: acknowledged ?? model.applied)
            } catch {
                throw Failure("round \(round): \(error)")
            }
            if owner.compressedBytes > 0 { compressedRounds += 1 }
            withExtendedLifetime(storeDirectory) {}
        }
        guard killedEarly < round else { throw Failure("no child came to write") }
        print(
            "\(round) children killed, \(killedEarly) of them before their first acknowledgement; "
                + "\(model.applied) transactions are as they must be")
    }
}

/// A failed check.
struct Failure: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}
