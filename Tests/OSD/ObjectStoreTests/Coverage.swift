import ObjectStore

/// Counts how often rare paths were taken. A crash test proves nothing about a path that it never takes.
struct Coverage {
    var crashes = 0
    /// Kills of the process while the machine kept running.
    var kills = 0
    /// Starts that a crash interrupted, before and after replay had begun to write.
    var interruptedStarts = 0
    /// Crashes by checkpoint step.
    var crashesAtStep: [CheckpointStep: Int] = [:]
    /// Crashes with uncommitted transactions, and those crashes that some of these transactions survived.
    var crashesWithOpenWork = 0
    var crashesKeepingOpenWork = 0
    /// Full comparisons of the running store, and single reads that were concurrent with writes.
    var comparisons = 0
    var concurrentReads = 0
    /// Transactions that waited for a load, and crashes of a partly converted store.
    var loads = 0
    var crashesInConversion = 0
    var counters = StoreCounters()

    mutating func add(_ more: StoreCounters) {
        counters.records += more.records
        counters.wraps += more.wraps
        counters.checkpoints += more.checkpoints
        counters.idleCheckpoints += more.idleCheckpoints
        counters.replayedRecords += more.replayedRecords
        counters.journalFull += more.journalFull
        counters.writebackWrites += more.writebackWrites
        counters.preparations += more.preparations
        counters.directBytes += more.directBytes
        counters.mergeReads += more.mergeReads
        counters.sharedUnits += more.sharedUnits
        counters.copiedUnits += more.copiedUnits
        counters.layers += more.layers
        counters.coalescedUnits += more.coalescedUnits
        counters.smallExtents += more.smallExtents
        counters.compressedPieces += more.compressedPieces
        counters.looseBlocks += more.looseBlocks
        counters.holes += more.holes
        counters.corruptBlocks += more.corruptBlocks
    }

    mutating func add(_ other: Coverage) {
        crashes += other.crashes
        kills += other.kills
        interruptedStarts += other.interruptedStarts
        crashesAtStep.merge(other.crashesAtStep) { $0 + $1 }
        crashesWithOpenWork += other.crashesWithOpenWork
        crashesKeepingOpenWork += other.crashesKeepingOpenWork
        comparisons += other.comparisons
        concurrentReads += other.concurrentReads
        loads += other.loads
        crashesInConversion += other.crashesInConversion
        add(other.counters)
    }

    /// The paths that were taken fewer than `least` times.
    func missing(atLeast least: Int) -> [String] {
        var all: [(String, Int)] = [
            ("crashes", crashes), ("kills", kills), ("interrupted starts", interruptedStarts),
            ("crashes with open work", crashesWithOpenWork), ("open work that survived", crashesKeepingOpenWork),
            ("comparisons", comparisons), ("concurrent reads", concurrentReads),
            ("journal wraps", Int(counters.wraps)), ("journal full", Int(counters.journalFull)),
            ("checkpoints", Int(counters.checkpoints)), ("quiet checkpoints", Int(counters.idleCheckpoints)),
            ("replayed records", Int(counters.replayedRecords)),
            ("writeback writes", Int(counters.writebackWrites)), ("preparations", Int(counters.preparations)),
            ("merge reads", Int(counters.mergeReads)),
            ("shared units", Int(counters.sharedUnits)), ("copied units", Int(counters.copiedUnits)),
            ("layers", Int(counters.layers)), ("coalesced units", Int(counters.coalescedUnits)),
            ("loads", loads), ("crashes in a conversion", crashesInConversion),
            ("small extents", Int(counters.smallExtents)),
            ("holes", Int(counters.holes)), ("large writes", Int(counters.directBytes) / StoreLimits.unitSize),
        ]
        for step in CheckpointStep.allCases { all.append(("crashes at \(step)", crashesAtStep[step, default: 0])) }
        return all.filter { $0.1 < least }.map { "\($0.0): \($0.1)" }
    }
}
