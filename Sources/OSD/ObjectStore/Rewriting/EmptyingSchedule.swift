/// Decides when sparse units are emptied. Nothing maps a unit to its objects, so a pass has to list all of them.
///
/// A pass begins when the gaps in divided units have grown, or the last pass has closed an eighth of them. So gaps that
/// cannot be closed cause no further pass. Growth during a pass counts, because the pass may have missed it. So does the
/// removal of data, after which the same number of gaps is a larger share.
package struct EmptyingSchedule {
    /// The blocks of divided units.
    package struct Blocks {
        var gaps: Int
        var used: Int

        package init(gaps: Int, used: Int) { (self.gaps, self.used) = (gaps, used) }

        /// The gaps that would be left if they had shrunk together with the data.
        fileprivate func gaps(at later: Blocks) -> Int {
            later.used < used ? Int(Double(gaps) * Double(later.used) / Double(used)) : gaps
        }
    }

    /// When the current pass began.
    private var start: Blocks?
    /// The gaps that no pass could close.
    private var accepted = Blocks(gaps: 0, used: 0)
    private var secondsBehind = 0

    package init() {}

    var isActive: Bool { start != nil }

    func isDue(_ now: Blocks, limit: Int) -> Bool { now.gaps - accepted.gaps(at: now) >= limit }

    /// Call this in each second in which all listed objects have been examined. Returns true if a pass begins.
    package mutating func advance(_ now: Blocks, limit: Int, isBehind: Bool) -> Bool {
        secondsBehind += 1
        guard !isBehind || secondsBehind >= RewriteLimits.emptyingDelaySeconds else { return false }
        secondsBehind = 0
        if let start {
            let hasClosedGaps = now.gaps <= start.gaps - start.gaps / 8
            accepted = Blocks(gaps: hasClosedGaps ? 0 : min(now.gaps, start.gaps(at: now)), used: now.used)
        } else if now.gaps < accepted.gaps(at: now) {
            accepted = now
        }
        start = isDue(now, limit: limit) ? now : nil
        return isActive
    }
}
