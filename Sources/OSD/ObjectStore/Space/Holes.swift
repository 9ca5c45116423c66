/// The stretches of units that are holes in the file, or will be.
struct Holes {
    /// Stretches that are holes.
    private(set) var punched: [UInt32] = []
    /// Stretches that become holes when the commit point allows it, in order.
    private(set) var pending = Queue<(lsn: UInt64, hole: UInt32)>()
    /// How many stretches the device is punching.
    private(set) var punching = 0
    /// All stretches that were chosen, including those in records that are not committed.
    private(set) var count = 0

    /// The stretch was found to be a hole at open.
    mutating func found(_ hole: UInt32) {
        punched.append(hole)
        count += 1
    }

    /// Stretches were chosen. The record that says so must be committed first.
    mutating func choose(_ holes: [UInt32]) { count += holes.count }

    /// The record that chose the hole is committed.
    mutating func committed(_ hole: UInt32, _ lsn: UInt64) { pending.append((lsn, hole)) }

    /// The next stretch that the commit point allows. The caller must punch it.
    mutating func next(coveredBy commitPoint: UInt64) -> UInt32? {
        guard let (lsn, hole) = pending.first, lsn <= commitPoint else { return nil }
        pending.popFirst()
        punching += 1
        return hole
    }

    /// The stretch was punched out of the file.
    mutating func punch(_ hole: UInt32) {
        punching -= 1
        punched.append(hole)
    }

    /// The space of a hole is allocated again.
    mutating func fill(_ hole: UInt32) {
        guard let index = punched.lastIndex(of: hole) else { preconditionFailure("stretch \(hole) is no hole") }
        count -= 1
        punched.remove(at: index)
    }
}
