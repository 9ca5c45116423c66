import Protocol
import Storage
import Wire

/// The scrub of a PG, on its primary: when it runs, and which objects are being compared. Writes to these wait.
///
/// Only this type changes this state. It has no side effects: `Scrubber` queries the members, and passes in their scrub
/// maps.
struct Scrub {
    /// A requested scrub that has not begun.
    private(set) var ordered: Kind?
    /// The scrub in progress. It is kept when it is interrupted, and then continues where it was.
    private(set) var pass: Pass?
    /// `idle` unless the PG is active and needs no recovery.
    private(set) var stage = Stage.idle
    /// The window of the scrub under way. Nil unless the stage is `comparing`.
    private(set) var window: Comparison?
    /// Objects that are examined because a read of them failed.
    private(set) var readErrorChecks: [ObjectID: Comparison] = [:]
    /// Objects without a readable copy: another failed read is not examined.
    private var unreadable: Set<ObjectID> = []
    /// Objects whose bad copies are being replaced.
    private(set) var repairing: Set<ObjectID> = []
    /// True while something is compared, so that writes to it wait.
    private(set) var isBlocking = false
    /// True while a comparison waits for writes to be on every member.
    private(set) var awaitsCommits = false
    /// The last interval in which a scrub was due because a damaged copy had left the PG.
    private var lastForcedDeepScrubInterval = Epoch.none
    private var nextSerial: UInt32 = 0

    enum Kind: UInt8, Comparable {
        /// Compares which objects exist, and their metadata.
        case shallow
        /// Also compares the objects' data.
        case deep
        /// A deep scrub that also repairs damage, if there is a good copy.
        case repair

        static func < (left: Kind, right: Kind) -> Bool { left.rawValue < right.rawValue }
        var isDeep: Bool { self != .shallow }
    }

    /// A scrub of the whole PG.
    struct Pass {
        let kind: Kind
        /// False if an administrator has ordered it.
        let isScheduled: Bool
        /// The newest write when the scrub began.
        let version: Version
        /// Everything up to this object has been compared.
        fileprivate(set) var cursor: ObjectID?
        fileprivate(set) var unlisted: UInt32 = 0
    }

    enum Stage: Hashable {
        case idle
        /// Waits for a reservation on this OSD.
        case waitingHere
        /// Waits for a member to grant its reservation. Members are asked in the order of their ids, so two primaries
        /// never wait for each other.
        case reserving(OSDID)
        /// Waits until the OSD has time for the next window, or for another PG after the last one.
        case pausing
        case comparing
    }

    /// Objects being compared.
    struct Comparison {
        let serial: UInt32
        let window: ScrubWindow
        let isDeep: Bool
        /// The newest write to the window; the comparison begins when every member has it.
        let version: Version
        /// When the comparison was created, in milliseconds.
        let since: UInt64
        fileprivate(set) var hasStarted = false
        fileprivate(set) var awaiting: Set<OSDID> = []
        /// True once strays get no more time to reply.
        fileprivate(set) var isOverdue = false
        fileprivate(set) var entries: [OSDID: [ObjectID: ScrubEntry]] = [:]
        /// The last object that all scrub maps cover; nil for the end of the window.
        fileprivate(set) var through: ObjectID?

        /// Adds a member's scrub map. True when all members have replied.
        fileprivate mutating func add(_ entries: [ScrubEntry], through end: ObjectID?, from osd: OSDID) -> Bool {
            guard awaiting.remove(osd) != nil else { return false }
            let within = entries.filter { window.contains($0.object) }
            self.entries[osd] = Dictionary(within.map { ($0.object, $0) }, uniquingKeysWith: { $1 })
            if let end { through = min(through ?? end, end) }
            return awaiting.isEmpty
        }
    }

    // MARK: Scheduling

    /// Requests a scrub, to begin as soon as possible.
    mutating func requestScrub(_ kind: Kind) { ordered = max(ordered ?? kind, kind) }

    /// Requests a deep scrub, at most once in an interval.
    mutating func requestDeepScrubOnce(in interval: Epoch) {
        if lastForcedDeepScrubInterval != interval { requestScrub(.deep) }
        lastForcedDeepScrubInterval = interval
    }

    /// Begins a scrub, which waits for its reservation. An interrupted scrub restarts, and is at least as thorough.
    mutating func begin(_ kind: Kind, at version: Version) {
        assert(stage == .idle)
        pass = Pass(kind: max(kind, pass?.kind ?? kind), isScheduled: ordered == nil, version: version)
        ordered = nil
        stage = .waitingHere
    }

    /// The interrupted scrub waits for its reservation.
    mutating func resume() { stage = .waitingHere }

    /// Waits for a member's reservation.
    mutating func awaitReservation(_ osd: OSDID) { stage = .reserving(osd) }

    /// Pauses until the OSD has time for the next window.
    mutating func pause() { stage = .pausing }

    /// The reservations are released. An unfinished scrub is kept.
    mutating func endReservations() { stage = .idle }

    /// Interrupts the scrub, because recovery takes precedence. Returns the window whose comparison is abandoned.
    mutating func interrupt() -> ScrubWindow? {
        defer { window = nil }
        stage = .idle
        return window?.window
    }

    /// Ends all comparisons, because the interval ends. A primary keeps its unfinished scrub.
    mutating func endInterval(isPrimary: Bool) {
        var next = Scrub()
        if isPrimary { (next.pass, next.ordered) = (pass, ordered) }
        next.nextSerial = nextSerial
        self = next
    }

    /// Forgets everything but a requested scrub, because the PG now covers other objects.
    mutating func reset() {
        let ordered = ordered
        self = Scrub()
        self.ordered = ordered
    }

    // MARK: What is compared

    /// Blocks writes to the next window from now on.
    ///
    /// - Parameter version: the newest write to the window.
    mutating func openWindow(_ window: ScrubWindow, isDeep: Bool, version: Version, now: UInt64) {
        assert(stage == .pausing && pass != nil && self.window == nil)
        stage = .comparing
        self.window = makeComparison(of: window, isDeep: isDeep, version: version, now: now)
    }

    /// Blocks writes to an object that could not be read.
    mutating func beginReadErrorCheck(_ object: ObjectID, version: Version, now: UInt64) {
        assert(readErrorChecks[object] == nil)
        readErrorChecks[object] = makeComparison(of: .object(object), isDeep: true, version: version, now: now)
    }

    private mutating func makeComparison(
        of window: ScrubWindow, isDeep: Bool, version: Version, now: UInt64
    ) -> Comparison {
        nextSerial &+= 1
        isBlocking = true
        awaitsCommits = true
        return Comparison(serial: nextSerial, window: window, isDeep: isDeep, version: version, since: now)
    }

    /// True when a write to the object must wait for a comparison.
    func isBeingCompared(_ object: ObjectID) -> Bool {
        guard isBlocking else { return false }
        if let window, window.window.touches(object) { return true }
        return readErrorChecks.contains { $0.value.window.touches(object) }
    }

    /// Begins and returns the comparisons whose writes every member has committed. The caller must then call
    /// `awaitScrubMaps` with the OSDs that it queries.
    ///
    /// - Parameter committed: the version up to which every member has everything on disk.
    mutating func beginComparisons(committed: Version) -> [Comparison] {
        var begun: [Comparison] = []
        awaitsCommits = false
        func begin(_ comparison: inout Comparison, _ awaitsCommits: inout Bool) {
            guard comparison.version <= committed else { return awaitsCommits = true }
            comparison.hasStarted = true
            begun.append(comparison)
        }
        if window?.hasStarted == false { begin(&window!, &awaitsCommits) }
        var underway = readErrorChecks.values.count(where: \.hasStarted)
        for object in readErrorChecks.keys.sorted()
        where underway < ScrubLimits.windows && readErrorChecks[object]?.hasStarted == false {
            begin(&readErrorChecks[object]!, &awaitsCommits)
            underway += 1
        }
        return begun
    }

    /// Sets the OSDs whose scrub maps are awaited.
    mutating func awaitScrubMaps(to comparison: Comparison, from osds: Set<OSDID>) {
        if window?.serial == comparison.serial {
            window?.awaiting = osds
        } else if case .object(let object) = comparison.window {
            readErrorChecks[object]?.awaiting = osds
        }
    }

    // MARK: Replies

    /// What is ready to compare, once all members have replied.
    enum ReadyComparison { case window, object(ObjectID) }

    /// Adds a member's scrub map. Returns what can be compared now.
    mutating func addScrubMap(
        _ serial: UInt32, _ entries: [ScrubEntry], through: ObjectID?, from osd: OSDID
    ) -> ReadyComparison? {
        if window?.serial == serial {
            return window?.add(entries, through: through, from: osd) == true ? .window : nil
        }
        guard let object = readErrorChecks.first(where: { $0.value.serial == serial })?.key else { return nil }
        return readErrorChecks[object]?.add(entries, through: through, from: osd) == true ? .object(object) : nil
    }

    /// Marks the object's read error check as overdue, so that it no longer waits for strays.
    mutating func setOverdue(_ object: ObjectID) { readErrorChecks[object]?.isOverdue = true }

    /// Only these OSDs are still waited for.
    mutating func awaitOnly(_ osds: Set<OSDID>, for object: ObjectID) { readErrorChecks[object]?.awaiting = osds }

    /// Records that the window has been compared up to `cursor`, or to its end. Returns the scrub's updated progress.
    mutating func closeWindow(through cursor: ObjectID?, unlisted: UInt32) -> Pass {
        assert(stage == .comparing && window?.awaiting.isEmpty == true)
        guard var pass else { preconditionFailure("a window is compared, but no scrub is running") }
        window = nil
        pass.cursor = cursor
        pass.unlisted += unlisted
        self.pass = pass
        return pass
    }

    /// The whole PG is compared.
    mutating func finish() { pass = nil }

    /// Ends the comparison of an unreadable object. Another failed read is an error until the next `tick`.
    mutating func endReadErrorCheck(of object: ObjectID) -> Comparison? {
        guard let comparison = readErrorChecks.removeValue(forKey: object) else { return nil }
        unreadable.insert(object)
        return comparison
    }

    /// Stops blocking writes if no comparison is left.
    mutating func unblockWritesIfIdle() { isBlocking = window != nil || !readErrorChecks.isEmpty }

    // MARK: Objects that cannot be read

    func isUnreadable(_ object: ObjectID) -> Bool { unreadable.contains(object) }

    /// Clears the object's unreadable mark, so that its next failed read is examined again.
    mutating func clearUnreadable(of object: ObjectID) { unreadable.remove(object) }
    mutating func clearUnreadable() { unreadable.removeAll() }

    // MARK: Repair

    mutating func markRepairing(_ object: ObjectID) { repairing.insert(object) }

    /// No bad copy of the object is being replaced any more.
    mutating func endRepair(of object: ObjectID) { repairing.remove(object) }

    func checkInvariants() {
        assert((window != nil) == (stage == .comparing))
        assert(pass != nil || stage == .idle || stage == .pausing)
        assert(isBlocking || window == nil && readErrorChecks.isEmpty)
        assert(window.map { $0.hasStarted ? !$0.awaiting.isEmpty : awaitsCommits } ?? true)
    }
}
