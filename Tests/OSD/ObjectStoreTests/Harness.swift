import Foundation
import KeyValueStore
import ObjectStore
import Protocol
import Simulation
import Storage
import StoreCheck
import Wire

typealias SimulatedStore = ObjectStore<SimulatedDevice, SimulatedKeys>

/// The seed of this run: NACRE_SEED if set, otherwise a fixed value, so that failures are reproducible.
let baseSeed: UInt64 = ProcessInfo.processInfo.environment["NACRE_SEED"].flatMap { UInt64($0) } ?? 20_260_801

struct Failure: Error, CustomStringConvertible {
    let description: String
    init(_ description: String) { self.description = description }
}

/// A store on a simulated device and keys, with a model of the submitted and the acknowledged transactions.
struct Harness {
    let device: SimulatedDevice
    let keys = SimulatedKeys()
    var store: SimulatedStore
    var options: StoreOptions
    var workload: Workload
    var chooser: SeededGenerator
    /// States after each submitted transaction, oldest first; the first is the committed state before them.
    var states: [Model] = [Model()]
    /// The number of transactions acknowledged since the store was opened. It is an index into `states`.
    var committed = 0
    var submitted = 0
    var coverage = Coverage()
    /// Reads that are concurrent with writes.
    private var reads: [UInt64: PendingRead] = [:]
    private var nextRead: UInt64 = 1000
    /// Transactions that wait for a load, and whether random ones are loaded first.
    private var loading: [UInt64: Transaction] = [:]
    private var loaded: [UInt64] = []
    var loadsFirst = false
    /// Whether conversion is allowed and paused at random times.
    var converts = false
    /// Whether checkpoints take so long that the journal fills.
    var hasSlowKeys = false
    /// The settings that each opened store gets.
    var compression: (policies: [PoolID: CompressionPolicy], delay: Int)?

    private var countsSpace = false

    private struct PendingRead {
        var object: ObjectID
        var offset: Int
        var length: Int
        /// The index of the newest state when the read was issued.
        var from: Int
    }

    /// Without `isNewest`, the seed chooses the format.
    init(
        seed: UInt64, journal: UInt64? = nil, deferred: UInt64? = nil, capacity: UInt64 = 32 << 20, objects: Int? = nil,
        isNewest: Bool? = nil
    ) throws {
        chooser = SeededGenerator(seed: seed ^ 0xdead_beef)
        workload = Workload(seed: seed, objects: objects)
        device = SimulatedDevice(capacity: capacity)
        options = StoreOptions()
        options.journalSize = [1 << 20, 2 << 20].randomElement(using: &chooser) ?? 1 << 20
        if let journal { options.journalSize = journal }
        options.growth = 1 << 20
        options.salt = seed | 1
        options.hasNewestFormat = isNewest ?? (seed / 2 % 2 == 0)
        options.pagesPerConversionStep = 1
        options.blocksInMemory = [0, 8, 64, 1000].randomElement(using: &chooser) ?? 8
        options.batchesInFlight = Int.random(in: 1...3, using: &chooser)
        options.preparedJournalLengths = 1
        options.deferredSize = deferred ?? [0, 0, 256 << 10, 1 << 20].randomElement(using: &chooser) ?? 0
        // Tests that damage the disk must not read from the cache.
        options.dataCacheBytes = 0
        options.cachedObjects = [2, 100].randomElement(using: &chooser) ?? 2
        options.replaySortBytes = [1 << 10, 16 << 20].randomElement(using: &chooser) ?? 1 << 10
        let identity = StoreIdentity(
            cluster: UniqueID(high: 1, low: 2), osd: OSDID(3), store: UniqueID(high: 4, low: seed))
        try SimulatedStore.format(device, identity: identity, options: options)
        store = try SimulatedStore.open(device, keys, options: options)
    }

    /// Sets the policy of pool 1, also for later starts.
    mutating func compress(_ policy: CompressionPolicy?, delay: Int = 0) {
        compression = (policy.map { [PoolID(1): $0] } ?? [:], delay)
        applyCompression()
    }

    /// Lets the store take format 8, also at later starts.
    mutating func pack(delay: Int = 0) {
        countsSpace = true
        compression = (compression?.policies ?? [:], delay)
        applyCompression()
    }

    private func applyCompression() {
        if countsSpace { store.enableSpaceCounts() }
        if let compression { store.setCompression(compression.policies, delaySeconds: compression.delay) }
    }

    /// Lets seconds pass until nothing is left to rewrite.
    mutating func settleRewriting() throws {
        for _ in 0..<1000 {
            applyCompression()
            store.secondPassed()
            try settle()
            if !store.isRewriting { return }
        }
        throw Failure("rewriting does not end: \(store.compressionUsage), \(store.counters)")
    }

    /// Commits a transaction, and forgets the earlier states.
    mutating func commit(_ operations: Transaction.Operation...) throws { try commit(Transaction(operations)) }

    mutating func commit(_ transaction: Transaction) throws {
        try submit(transaction)
        try settle()
        (states, submitted, committed) = (states.suffix(1), 0, 0)
    }

    mutating func pass(seconds: Int) throws {
        for _ in 0..<seconds {
            store.secondPassed()
            try settle()
        }
    }

    /// Compares the store with the model, and checks it offline.
    mutating func verify() throws {
        try compareRunning()
        let found = try findings()
        guard found.isEmpty else { throw Failure("the check finds \(found)") }
    }

    mutating func drain() throws {
        var all: [Completion] = []
        store.drainCompletions { all.append($0) }
        try take(all)
    }

    /// Submits the transaction, or removes a random object if the disk is too full for it.
    private mutating func submitIfPossible(_ transaction: Transaction) throws {
        // On a small disk, units are reused as early as possible.
        guard store.canAccept(transaction, as: .essential) else {
            return try submit(Transaction([.remove(workload.objects[chooser.number(0..<workload.objects.count)])]))
        }
        try submit(transaction)
    }

    private mutating func take(_ completions: [Completion]) throws {
        for (n, completion) in completions.enumerated() {
            switch completion {
            case .committed(let token):
                committed += 1
                guard token == UInt64(committed) else { throw Failure("committed \(token), expected \(committed)") }
            case .failed(let error):
                for case .committed(let token) in completions[n...] {
                    throw Failure("\(token) is committed after the stop")
                }
                throw error
            case .read(let token, let result): try check(token, result)
            case .loaded(let token):
                coverage.loads += 1
                loaded.append(token)
            }
        }
    }

    /// A read that is concurrent with writes must return one of the states since it was issued.
    private mutating func check(_ token: UInt64, _ result: Result<Bytes, StoreError>) throws {
        guard let read = reads.removeValue(forKey: token) else { throw Failure("read \(token) was not asked for") }
        let found: [UInt8]?
        switch result {
        case .success(let bytes): found = try verified(bytes).array
        case .failure(let error) where error.code == .notFound: found = nil
        case .failure(let error): throw Failure("read of \(read.object): \(error)")
        }
        let matches = states[read.from...].contains { state in
            let data = state.objects[read.object]?.data
            return found == data.map { Array($0.dropFirst(read.offset).prefix(read.length)) }
        }
        guard matches else { throw Failure("read of \(read.object) at \(read.offset)+\(read.length) gives no state") }
        coverage.concurrentReads += 1
    }

    private mutating func beginRead() {
        let object = workload.objects[chooser.number(0..<workload.objects.count)]
        let offset = chooser.number(0..<workload.largestObject), length = chooser.number(1..<100_000)
        nextRead += 1
        reads[nextRead] = PendingRead(object: object, offset: offset, length: length, from: states.count - 1)
        store.read(object, offset: UInt64(offset), length: length, token: nextRead)
        if Bool.random(using: &chooser) { store.endOfTurn() }
    }

    mutating func submit(_ transaction: Transaction) throws { store.submit(transaction, token: expect(transaction)) }

    mutating func submit(_ change: Overwrite) { store.submit(change, token: expect(change.transaction)) }

    /// Applies the transaction to the model, and returns its token.
    private mutating func expect(_ transaction: Transaction) -> UInt64 {
        submitted += 1
        var next = states[states.count - 1]
        next.apply(transaction)
        states.append(next)
        return UInt64(submitted)
    }

    /// Runs one random event: a transaction, the end of a turn, or the completion of an operation.
    mutating func event() throws {
        switch Int.random(in: 0..<10, using: &chooser) {
        case 0, 1, 2:
            guard submitted - committed < 12 else { fallthrough }
            let transaction = workload.transaction()
            nextRead += 1
            if loadsFirst, loading.count < 4, !store.load(.operations(transaction.operations), token: nextRead) {
                loading[nextRead] = transaction
            } else {
                try submitIfPossible(transaction)
            }
            if Bool.random(using: &chooser) { store.endOfTurn() }
        case 3:
            store.endOfTurn()
        case 4:
            switch chooser.number(0..<60) {
            case 0: store.requestCheckpoint()
            case 1: try compareRunning()
            case 2..<12: beginRead()
            case 12: store.secondPassed()
            case 13..<25 where converts: store.allowConversion(chooser.number(0..<12) == 0)
            default: break
            }
            if !hasSlowKeys || chooser.number(0..<40) == 0 { keys.step() }
            store.poll()
        default:
            device.step(using: &chooser)
            if Bool.random(using: &chooser) { store.poll() }
        }
        try drain()
        while let token = loaded.popLast() {
            if let transaction = loading.removeValue(forKey: token) { try submitIfPossible(transaction) }
        }
    }

    /// Runs until everything submitted is committed.
    mutating func settle() throws {
        var rounds = 0
        while true {
            store.endOfTurn()
            guard committed < submitted || store.isCheckpointing || device.pendingOperations > 0 || keys.isBusy else {
                return
            }
            device.step(using: &chooser)
            keys.step()
            store.poll()
            try drain()
            rounds += 1
            guard rounds < 100_000 else { throw Failure("nothing goes on: \(store.counters)") }
        }
    }

    /// Either kills the process, which leaves its writes readable but not durable, or cuts the power. Keys in the
    /// process's memory are lost in both cases.
    private mutating func end() {
        if chooser.number(0..<3) == 0 {
            coverage.kills += 1
            device.kill(using: &chooser)
        } else {
            device.crash(using: &chooser)
        }
        keys.crash(using: &chooser)
    }

    /// Kills the process or cuts the power, perhaps again during the next start. Then compares the store with the
    /// model.
    mutating func crash() throws {
        coverage.crashes += 1
        coverage.crashesAtStep[store.checkpointStep, default: 0] += 1
        coverage.add(store.counters)
        if case .underway = store.conversionState { coverage.crashesInConversion += 1 }
        (reads, loading, loaded) = ([:], [:], [])
        let journalEnd = store.journalEnd
        end()
        while Int.random(in: 0..<3, using: &chooser) == 0 {
            // Interrupt the start itself at any of its calls.
            if chooser.number(0..<4) == 0 {
                keys.writesUntilCrash = chooser.number(0..<10)
            } else {
                device.callsUntilCrash = Int.random(in: 0..<[60, 400][chooser.number(0..<2)], using: &chooser)
            }
            do {
                _ = try SimulatedStore.open(device, keys, options: options)
            } catch let error where error.description.contains("simulated crash") {
                coverage.interruptedStarts += 1
            }
            end()
        }
        store = try SimulatedStore.open(device, keys, options: options)
        applyCompression()
        try expectJournal(until: journalEnd)
        try compare()
    }

    /// Runs an offline check and returns its findings. Reopens the store afterwards.
    mutating func findings() throws -> [StoreFinding] {
        store.requestCheckpoint()
        try settle()
        var found: [StoreFinding] = []
        var check = try StoreCheck(device: device, keys: keys) { found.append($0) }
        try check.run(readingData: true) { _ in }
        (reads, loading, loaded) = ([:], [:], [])
        store = try SimulatedStore.open(device, keys, options: options)
        applyCompression()
        return found
    }

    /// Checks that the store has every record that it reported as durable.
    private func expectJournal(until end: UInt64) throws {
        if store.journalEnd < end { throw Failure("the journal ends at \(store.journalEnd), and had come to \(end)") }
    }

    /// Checks that the store equals the committed state or a later one, which becomes the new initial state.
    mutating func compare() throws {
        let found = try contents()
        guard let index = (committed..<states.count).last(where: { states[$0] == found }) else {
            throw Failure(
                "after crash \(coverage.crashes): \(describe(found)) (committed \(committed), submitted \(submitted))")
        }
        if submitted > committed { coverage.crashesWithOpenWork += 1 }
        if index > committed { coverage.crashesKeepingOpenWork += 1 }
        states = [states[index]]
        committed = 0
        submitted = 0
    }

    /// Checks that the running store shows everything submitted, committed or not.
    mutating func compareRunning() throws {
        let found = try contents()
        guard found == states[states.count - 1] else { throw Failure("while running: \(describe(found))") }
        coverage.comparisons += 1
    }

    /// Checks that the store equals the model.
    mutating func compareContents(with model: Model) throws {
        let found = try contents()
        guard found == model else { throw Failure("not the expected state: \(describe(found))") }
    }

    private func describe(_ found: Model) -> String {
        let want = states[committed]
        if let earlier = states.firstIndex(of: found) { return "the store is at state \(earlier)" }
        for id in workload.objects where found.objects[id] != want.objects[id] {
            guard let a = found.objects[id], let b = want.objects[id] else {
                return "object \(id) is \(found.objects[id] == nil ? "missing" : "there"), it was not"
            }
            if a.data != b.data {
                let at = zip(a.data, b.data).enumerated().first { $0.element.0 != $0.element.1 }?.offset ?? -1
                return "object \(id): size \(a.data.count) and \(b.data.count), differs at \(at)"
            }
            return "object \(id) differs in attributes or omap"
        }
        return found.groups == want.groups ? "no state equals the store" : "groups differ"
    }

    /// Reads the whole content of the store through its public interface.
    mutating func contents() throws -> Model {
        var model = Model()
        var listed: [ObjectID] = []
        for pool in [PoolID(-3), PoolID(1)] {
            for seed in 0..<UInt32(2) {
                let range = ObjectRange(pool: pool, seed: seed, bits: 1)
                let first = listed.count
                var after: ObjectID?
                while let next = try store.list(range, after: after, limit: 1).first {
                    listed.append(next)
                    after = next
                }
                let part = Array(listed[first...])
                guard part == part.sorted(), part.allSatisfy(range.contains) else {
                    throw Failure("list of \(range): \(part)")
                }
                guard try store.list(range, limit: 1000) == part else { throw Failure("two lists of \(range) differ") }
            }
        }
        guard listed == listed.sorted() || Set(listed).count == listed.count else {
            throw Failure("list repeats: \(listed)")
        }
        for id in listed {
            guard let size = try store.stat(id) else { throw Failure("\(id) is listed and does not exist") }
            var object = Model.Object()
            object.data = try read(id, offset: 0, length: Int(size) + 10).array
            guard object.data.count == Int(size) else { throw Failure("\(id): \(object.data.count) of \(size) bytes") }
            var holes = object.data
            for extent in try store.extents(id) {
                holes.clear(Int(extent.lowerBound)..<Int(extent.upperBound))
            }
            guard Bytes(holes).isAllZero else { throw Failure("\(id) has data outside its extents") }
            for (name, value) in try store.attributes(id) { object.attributes[name] = value }
            for entry in try store.omap(id, limit: 10_000) { object.omap[entry.key] = entry.value }
            model.objects[id] = object
        }
        for group in try store.groups() {
            var values: [Bytes: Bytes] = [:]
            for entry in try store.pgKeys(group, limit: 10_000) { values[entry.key] = entry.value }
            model.groups[group] = values
        }
        return model
    }

    mutating func read(_ id: ObjectID, offset: UInt64, length: Int) throws -> Bytes {
        store.read(id, offset: offset, length: length, token: 99)
        return try resultOfRead()
    }

    /// Waits for the read with the token 99.
    mutating func resultOfRead() throws -> Bytes {
        store.endOfTurn()
        var result: Result<Bytes, StoreError>?
        var rounds = 0
        while true {
            var others: [Completion] = []
            store.drainCompletions { completion in
                if case .read(99, let found) = completion { result = found } else { others.append(completion) }
            }
            try take(others)
            if result != nil { break }
            device.step(using: &chooser)
            keys.step()
            store.poll()
            rounds += 1
            guard rounds < 10000 else { throw Failure("a read does not end") }
        }
        switch result {
        case .success(let bytes): return try verified(bytes)
        case .failure(let error): throw error
        case nil: throw Failure("no result")
        }
    }

    /// A long read may carry a checksum, which must match the data.
    private func verified(_ bytes: Bytes) throws -> Bytes {
        guard Checksum.crc32c(bytes) == Checksum.crc32c(Bytes(bytes.array)) else {
            throw Failure("\(bytes) were read and came with a wrong checksum")
        }
        return bytes
    }
}
