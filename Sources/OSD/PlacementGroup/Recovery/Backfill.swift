import Protocol
import Storage
import Wire

/// The backfill of a copy whose log does not overlap the authoritative one. It compares the versions of all objects in
/// both copies, in storage order, a window at a time. Writes continue meanwhile. The member applies writes to the
/// objects that it has. It only logs writes to objects that are still to be sent, or are beyond the window. Writes wait
/// only if their object is being sent.
struct Backfill {
    enum Stage: Equatable {
        case waitingHere, waitingThere, running, storing
        /// The member is full, so it only removes outdated objects. It has been asked to list its objects after
        /// `after`.
        case pruning(after: ObjectID?)
    }

    let target: OSDID
    fileprivate(set) var stage = Stage.waitingHere
    /// Both copies are equal up to this object.
    fileprivate(set) var cursor: ObjectID?
    /// True once the window is known: it begins after the cursor and ends with `boundary`.
    fileprivate(set) var isOpen = false
    /// The last object of the window; nil if the window extends to the end of the PG.
    fileprivate(set) var boundary: ObjectID?
    /// True when the only remaining step is for the member to record that its copy is complete.
    fileprivate(set) var isEnding = false
    /// Objects of the window that still have to be pushed, including unfound ones. Empty unless it is open.
    fileprivate(set) var pending: Set<ObjectID> = []
    /// The versions that the target reported for pending objects, until they are pushed.
    fileprivate(set) var reportedVersions: [ObjectID: Version] = [:]

    fileprivate init(target: OSDID, stage: Stage = .waitingHere, cursor: ObjectID?) {
        (self.target, self.stage, self.cursor) = (target, stage, cursor)
    }

    /// True when the member and the primary agree on the object: both have it, or neither does.
    func isInSync(_ object: ObjectID) -> Bool {
        if let cursor, object <= cursor { return true }
        return isInWindow(object) && !pending.contains(object)
    }

    /// True when the object is in the window.
    func isInWindow(_ object: ObjectID) -> Bool {
        if let cursor, object <= cursor { return false }
        return isOpen && (boundary.map { object <= $0 } ?? true)
    }
}

/// The members that the primary backfills, one at a time.
struct Backfills {
    private(set) var current: Backfill?
    /// Members that still have to be backfilled, without the current one.
    private(set) var targets: [OSDID] = []
    /// How many of the first targets may be tried now. The others were recently too full.
    private var eligibleTargetCount = 0
    /// Members that had no space for a backfill when they were last asked.
    private(set) var full: Set<OSDID> = []
    /// For each full member: the end of the log when its last pruning began, and the earliest time for the next one.
    private var prunings: [OSDID: (version: Version, notBefore: UInt64)] = [:]

    /// The base delay between two prunings of a member, and the extra delay per object, in milliseconds.
    private static let (pruningPause, pausePerObject): (UInt64, UInt64) = (10_000, 100)

    init(of targets: [OSDID] = []) { (self.targets, eligibleTargetCount) = (targets, targets.count) }

    // MARK: Queries

    /// True when the object has to be sent to the member that is being backfilled.
    func isPending(_ object: ObjectID) -> Bool { current?.pending.contains(object) == true }

    /// True when the object has to be sent to this member because of its backfill.
    func isPending(_ object: ObjectID, on osd: OSDID) -> Bool { current?.target == osd && isPending(object) }

    /// The backfill of this member, if it is at this stage.
    func current(of osd: OSDID, at stage: Backfill.Stage) -> Backfill? {
        guard let current, current.target == osd, current.stage == stage else { return nil }
        return current
    }

    /// True when the backfill of this member is about to end.
    func isEnding(on osd: OSDID) -> Bool { current?.target == osd && current?.isEnding == true }

    /// True if all remaining targets were too full.
    var areAllFull: Bool { full.isSuperset(of: targets) }

    // MARK: One member after another

    /// The member to backfill next.
    var next: OSDID? { current == nil && eligibleTargetCount > 0 ? targets.first : nil }

    /// Starts with the next target, whose copy is valid up to the cursor. The first step waits for the local
    /// reservation.
    mutating func begin(after cursor: ObjectID?) {
        assert(current == nil && eligibleTargetCount > 0)
        eligibleTargetCount -= 1
        current = Backfill(target: targets.removeFirst(), cursor: cursor)
    }

    /// Puts the current target back at the front of the queue. Its backfill waited for a reservation, but is not
    /// allowed to begin now.
    mutating func requeueCurrent() {
        assert(current?.stage == .waitingHere)
        guard let target = current?.target else { return }
        current = nil
        targets.insert(target, at: 0)
        eligibleTargetCount += 1
    }

    /// Records the local reservation. The next step waits for the target's.
    mutating func reservationGranted() { current?.stage = .waitingThere }

    /// Starts the backfill, once the target has granted its reservation.
    mutating func run() {
        assert(current?.stage == .waitingThere)
        guard let target = current?.target else { return }
        full.remove(target)
        current?.stage = .running
    }

    /// Begins to prune a full target. False if that was done recently, or if nothing was written since.
    mutating func beginPruning(at version: Version, now: UInt64) -> Bool {
        assert(current?.stage == .waitingThere)
        guard let backfill = current else { return false }
        if let last = prunings[backfill.target], last.version == version || now < last.notBefore { return false }
        prunings[backfill.target] = (version, now + Self.pruningPause)
        full.insert(backfill.target)
        current?.stage = .pruning(after: backfill.cursor)
        return true
    }

    /// The target's objects up to `last` are pruned, and it has kept `count` more of them.
    mutating func recordPruneProgress(through last: ObjectID?, keeping count: Int) {
        guard let target = current?.target else { return }
        prunings[target]?.notBefore += UInt64(count) * Self.pausePerObject
        current?.stage = .pruning(after: last)
    }

    /// Moves a full target behind the others.
    mutating func deferUntilSpace() {
        guard let target = current?.target else { return }
        current = nil
        full.insert(target)
        targets.append(target)
    }

    /// Pauses because the target has run out of space. Its reservation is requested again, and then the window is
    /// compared again.
    mutating func pause() {
        assert(current?.stage == .running)
        guard let paused = current else { return }
        current = Backfill(target: paused.target, stage: .waitingThere, cursor: paused.cursor)
    }

    /// Allows full targets to be tried again.
    mutating func retryFullTargets() { eligibleTargetCount = targets.count }

    /// Ends the backfill, once the target has stored that its copy is complete.
    mutating func finish() { current = nil }

    // MARK: Windows

    /// Opens the window up to `boundary`, or to the end of the PG if that is nil.
    mutating func openWindow(through boundary: ObjectID?) {
        assert(current?.stage == .running && current?.isOpen == false)
        current?.boundary = boundary
        current?.isOpen = true
    }

    /// Records that the copies of an object in the window differ.
    mutating func recordDifference(in object: ObjectID, had version: Version?) {
        assert(current?.isOpen == true)
        current?.pending.insert(object)
        current?.reportedVersions[object] = version
    }

    /// The member did not get the data of a write. True when the object is in its window, and now has to be sent.
    mutating func markMissing(_ object: ObjectID, on osd: OSDID) -> Bool {
        guard current?.target == osd, current?.isInWindow(object) == true else { return false }
        return current?.pending.insert(object).inserted == true
    }

    /// Records that the member gets an object's first chunk, which replaces its old version.
    mutating func forgetReportedVersion(_ object: ObjectID, on osd: OSDID) {
        if current?.target == osd { current?.reportedVersions[object] = nil }
    }

    /// The member has the object.
    mutating func markPushed(_ object: ObjectID, on osd: OSDID) {
        if current?.target == osd { current?.pending.remove(object) }
    }

    /// The last window is about to end.
    mutating func markLastWindowEnding() { current?.isEnding = true }

    /// The window is done. After the last one, it stays open until the member has stored that its copy is complete, so
    /// that the member applies all new writes, too.
    mutating func closeWindow() {
        assert(current?.stage == .running && current?.isOpen == true)
        current?.pending.removeAll()
        current?.reportedVersions.removeAll()
        if let boundary = current?.boundary {
            current?.cursor = boundary
            current?.isOpen = false
        } else {
            current?.stage = .storing
        }
    }

    func checkInvariants() {
        assert((0...targets.count).contains(eligibleTargetCount))
        guard let current else { return }
        assert(!targets.contains(current.target))
        assert(current.isOpen ? current.stage == .running || current.stage == .storing : current.pending.isEmpty)
    }
}
