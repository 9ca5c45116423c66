import DequeModule
import Storage
import Wire

/// A set of an object's units. In an object above 4 MiB, each bit stands for every 64th unit.
typealias UnitMask = UInt64

extension UnitMask {
    init(unit index: Int) { self = 1 << UInt64(index % 64) }

    init(units indices: some Sequence<Int>) { self = indices.reduce(0) { $0 | UnitMask(unit: $1) } }
}

/// The units that the rewriter has yet to examine, and which of them are cold. All versions of an object share an entry.
///
/// A written unit is hot. After each delay, hot units become cooling, and cooling ones become due.
struct RewriteBacklog {
    final class Entry {
        let head: ObjectID
        /// The units of the job in progress.
        fileprivate(set) var taken: UnitMask = 0
        /// The units that have changed in any version since the job began. They will be taken again.
        fileprivate(set) var changed: UnitMask = 0
        fileprivate var hot: UnitMask = 0
        fileprivate var cooling: UnitMask = 0
        fileprivate var due: UnitMask = 0
        /// The size of the largest version that is known.
        fileprivate var size: UInt64 = 1
        fileprivate var lastWrite = 0
        fileprivate var isReady = false
        /// Written units with an oversized piece.
        fileprivate var oversized: UnitMask = 0
        /// A damaged object is not unpacked, because each write would cause another attempt.
        var isDamaged = false

        fileprivate init(_ head: ObjectID) { self.head = head }

        fileprivate var bytes: UInt64 {
            let bytesPerBit = max(UInt64(StoreLimits.unitSize), size / 64)
            return min(size, UInt64((hot | cooling | due | taken).nonzeroBitCount) * bytesPerBit)
        }
    }

    var delaySeconds = 0
    private var second = 0
    private var entries: [ObjectID: Entry] = [:]
    /// Exactly the entries with hot or cooling units, and when their delay began.
    private var warm = Deque<(entry: Entry, since: Int)>()
    /// The entries that may have due units.
    private var ready = Deque<Entry>()
    /// Exactly the entries with oversized units, and the version that has them.
    private var oversized = Deque<(entry: Entry, version: ObjectID)>()
    /// How many oversized entries may still start a job in this second.
    private var allowedUnpackJobs = RewriteLimits.promptUnpackJobs
    /// How many entries have left `ready`.
    private(set) var servedCount = 0
    private(set) var pendingBytes: [PoolID: UInt64] = [:]
    /// The units of all finished jobs.
    private(set) var examinedUnits = 0

    var count: Int { entries.count }
    var readyCount: Int { ready.count }
    /// An estimate of the pending bytes of the objects that are due.
    var readyBytes: UInt64 {
        pendingBytes.values.reduce(0, &+) / UInt64(max(1, count)) * UInt64(min(readyCount, count))
    }
    var isUnpackingDue: Bool { allowedUnpackJobs > 0 && !oversized.isEmpty }
    var hasColdUnits: Bool { !ready.isEmpty || hasDelayEnded }
    private var hasDelayEnded: Bool { warm.first.map { second - $0.since >= delaySeconds } ?? false }

    func find(_ head: ObjectID) -> Entry? { entries[head] }

    mutating func secondPassed() {
        second += 1
        allowedUnpackJobs = oversized.count + RewriteLimits.promptUnpackJobs
    }

    /// Adds an entry. The caller must give it units.
    mutating func add(_ head: ObjectID) -> Entry {
        let entry = Entry(head)
        entries[head] = entry
        return entry
    }

    /// Records changed units. Those of a write must become cold first.
    mutating func mark(_ units: UnitMask, of entry: Entry, size: UInt64, isWrite: Bool) {
        let before = entry.bytes
        entry.changed |= units
        entry.size = max(entry.size, size)
        if isWrite {
            if entry.hot | entry.cooling == 0 { warm.append((entry, second)) }
            entry.hot |= units
            entry.lastWrite = second
        } else {
            makeDue(units, of: entry)
        }
        recount(entry, from: before)
    }

    mutating func markOversized(unit index: Int, of version: ObjectID) {
        guard let entry = entries[version.head], !entry.isDamaged else { return }
        if entry.oversized == 0 { oversized.append((entry, version)) }
        entry.oversized |= UnitMask(unit: index)
    }

    /// Begins a job that unpacks. Its units stay hot or cooling.
    mutating func takeOversized() -> (entry: Entry, version: ObjectID)? {
        while hasDelayEnded { cool(warm.removeFirst().entry) }
        while isUnpackingDue {
            let (entry, version) = oversized.removeFirst()
            allowedUnpackJobs -= 1
            entry.taken = entry.oversized & (entry.hot | entry.cooling)
            entry.oversized = 0
            if entry.taken != 0 { return (entry, version) }
        }
        return nil
    }

    /// Begins a job. An urgent one takes recent writes first, because they are the most likely to free space.
    mutating func take(isUrgent: Bool) -> Entry? {
        while isUrgent, let entry = oversized.popFirst()?.entry { entry.oversized = 0 }
        if isUrgent, let entry = warm.popFirst()?.entry {
            entry.taken = entry.hot | entry.cooling | entry.due
            (entry.hot, entry.cooling, entry.due, entry.changed) = (0, 0, 0, 0)
            return entry
        }
        while hasDelayEnded { cool(warm.removeFirst().entry) }
        while let entry = ready.popFirst() {
            servedCount += 1
            entry.taken = entry.due & ~(entry.hot | entry.cooling)
            (entry.due, entry.changed, entry.isReady) = (0, 0, false)
            if entry.taken != 0 { return entry }
        }
        return nil
    }

    /// Ends a job. Returns true if nothing is left to do for its object.
    mutating func finish(_ entry: Entry) -> Bool {
        let before = entry.bytes
        examinedUnits += entry.taken.nonzeroBitCount
        entry.taken = 0
        recount(entry, from: before)
        guard entry.bytes == 0 else { return false }
        entries[entry.head] = nil
        return true
    }

    /// Drops the entries of a pool. No job may be in progress.
    mutating func removeAll(of pool: PoolID) {
        entries = entries.filter { $0.key.owningPool != pool }
        warm.removeAll { $0.entry.head.owningPool == pool }
        ready.removeAll { $0.head.owningPool == pool }
        oversized.removeAll { $0.entry.head.owningPool == pool }
        pendingBytes[pool] = nil
    }

    private mutating func cool(_ entry: Entry) {
        let recent = second - entry.lastWrite >= delaySeconds ? 0 : entry.hot
        makeDue((entry.hot | entry.cooling) & ~recent, of: entry)
        (entry.hot, entry.cooling) = (0, recent)
        if recent != 0 { warm.append((entry, second)) }
    }

    private mutating func makeDue(_ units: UnitMask, of entry: Entry) {
        entry.due |= units
        guard units != 0, !entry.isReady else { return }
        entry.isReady = true
        ready.append(entry)
    }

    private mutating func recount(_ entry: Entry, from before: UInt64) {
        if entry.bytes != before { pendingBytes[entry.head.owningPool, default: 0] &+= entry.bytes &- before }
    }
}

extension ObjectID {
    /// The pool of an object, or of the object that a shard belongs to.
    var owningPool: PoolID { pool.poolOfShards ?? pool }
}
