/// Decides when sparse units are emptied. Nothing maps a unit to its objects, so a pass has to list all of them.
///
/// A pass begins when the gaps in divided units have grown, or the last pass has closed an eighth of them. So gaps that
/// cannot be closed cause no further pass. Growth during a pass counts, because the pass may have missed it.
package struct EmptyingSchedule {
    /// The free blocks in divided units when the current pass began.
    private var gapsAtStart: Int?
    private var acceptedGaps = 0
    private var secondsBehind = 0

    package init() {}

    var isActive: Bool { gapsAtStart != nil }

    func isDue(gaps: Int, limit: Int) -> Bool { gaps - acceptedGaps >= limit }

    /// Call this in each second in which all listed objects have been examined. Returns true if a pass begins.
    package mutating func advance(gaps: Int, limit: Int, isBehind: Bool) -> Bool {
        secondsBehind += 1
        guard !isBehind || secondsBehind >= RewriteLimits.emptyingDelaySeconds else { return false }
        secondsBehind = 0
        acceptedGaps = gapsAtStart.map { gaps <= $0 - $0 / 8 ? 0 : min(gaps, $0) } ?? min(acceptedGaps, gaps)
        gapsAtStart = isDue(gaps: gaps, limit: limit) ? gaps : nil
        return isActive
    }
}
