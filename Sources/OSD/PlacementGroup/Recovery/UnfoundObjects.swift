import Protocol
import Storage
import Wire

/// Objects that members lack, and that no reachable OSD has.
///
/// They are searched for again from time to time, and stay unfound until an OSD has sent them. A method that begins
/// such a search returns the objects to recover.
struct UnfoundObjects {
    private(set) var all: Set<ObjectID> = []
    /// The unfound objects that are being searched for again.
    private var searching: Set<ObjectID> = []
    /// When each object of `all` was last searched for, in milliseconds.
    private var lastSearchTimes: [ObjectID: UInt64] = [:]
    /// The object of the last periodic probe: a search that is repeated although nothing has changed.
    private var probe: ObjectID?
    /// Seconds until the next probe, and the length of the whole wait.
    private var probeDelaySeconds = (left: 0, all: 0)
    /// OSDs that were asked whether they have a copy of the PG.
    private var queried: Set<OSDID> = []

    var isEmpty: Bool { all.isEmpty }
    var count: Int { all.count }
    func isSearching(_ object: ObjectID) -> Bool { searching.contains(object) }

    /// True when no OSD has the object, and none is being asked for it.
    func isSearchExhausted(_ object: ObjectID) -> Bool { all.contains(object) && !searching.contains(object) }

    /// True for the object of the last periodic probe.
    func wasLastProbed(_ object: ObjectID) -> Bool { object == probe }

    // MARK: One object

    /// Marks the object unfound, after every reachable OSD has been asked.
    mutating func add(_ object: ObjectID, now: UInt64) {
        // An object that has just failed may soon be readable.
        if all.insert(object).inserted { probeDelaySeconds = (0, 0) }
        searching.remove(object)
        lastSearchTimes[object] = now
    }

    /// The object is present, or no longer exists. True when it was unfound.
    mutating func remove(_ object: ObjectID) -> Bool {
        searching.remove(object)
        lastSearchTimes[object] = nil
        return all.remove(object) != nil
    }

    // MARK: Searches

    /// Returns the next unfound object to probe, if a probe is due. Call this every second. Probes are needed because a
    /// disk does not announce the end of a temporary read failure. The delay doubles each time, so that a disk is not
    /// kept busy with bad sectors.
    mutating func searchForNext() -> ObjectID? {
        guard !all.isEmpty, searching.isEmpty else { return nil }
        guard probeDelaySeconds.left == 0 else {
            probeDelaySeconds.left -= 1
            return nil
        }
        probeDelaySeconds.all = min(PGLimits.longestProbeWait, max(1, probeDelaySeconds.all * 2))
        probeDelaySeconds.left = probeDelaySeconds.all
        guard let next = all.filter({ object in probe.map { object > $0 } ?? true }).min() ?? all.min() else {
            return nil
        }
        probe = next
        searching.insert(next)
        return next
    }

    /// Searches again for all objects, or for those whose last search was before a given time.
    mutating func searchForAll(notSince time: UInt64? = nil) -> [ObjectID] {
        let due = all.subtracting(searching).sorted().filter { object in
            time.map { lastSearchTimes[object, default: 0] < $0 } ?? true
        }
        searching.formUnion(due)
        return due
    }

    // MARK: OSDs that may have a copy

    /// Records that an OSD is asked whether it has a copy. False if it was asked before.
    mutating func markQueried(_ osd: OSDID) -> Bool { queried.insert(osd).inserted }

    /// Allows all OSDs to be queried again.
    mutating func clearQueried() { queried.removeAll() }

    func checkInvariants() { assert(lastSearchTimes.count == all.count && searching.isSubset(of: all)) }
}
