/// The ranges of units that are holes in the file, or will be.
struct Holes {
    /// Ranges that have been punched.
    private(set) var punched: [UInt32] = []
    /// Ranges to punch once the commit point covers their LSN, in order.
    private(set) var pending = Queue<(lsn: UInt64, hole: UInt32)>()
    /// How many ranges the device is punching.
    private(set) var punching = 0
    /// The number of chosen ranges, including those in uncommitted records.
    private(set) var count = 0

    /// Adds a hole that was found at open.
    mutating func addExisting(_ hole: UInt32) {
        punched.append(hole)
        count += 1
    }

    /// Counts newly chosen ranges. Their record must be committed before they are punched.
    mutating func recordChosen(_ holes: [UInt32]) { count += holes.count }

    /// Queues the hole to be punched, now that the journal record with its key is committed.
    mutating func queueForPunch(_ hole: UInt32, _ lsn: UInt64) { pending.append((lsn, hole)) }

    /// The next range that the commit point covers. The caller must punch it.
    mutating func takeNextToPunch(coveredBy commitPoint: UInt64) -> UInt32? {
        guard let (lsn, hole) = pending.first, lsn <= commitPoint else { return nil }
        pending.popFirst()
        punching += 1
        return hole
    }

    /// Records that the range was punched.
    mutating func markPunched(_ hole: UInt32) {
        punching -= 1
        punched.append(hole)
    }

    /// The space of a hole is allocated again.
    mutating func markFilled(_ hole: UInt32) {
        guard let index = punched.lastIndex(of: hole) else { preconditionFailure("range \(hole) is not a hole") }
        count -= 1
        punched.remove(at: index)
    }
}
