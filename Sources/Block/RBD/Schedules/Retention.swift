import Glibc
import Protocol
import Wire

/// The retention policy for a schedule's snapshots. `24h,7d,4w,12m,2y` keeps the newest snapshot of each of the last 24
/// hours, 7 days, 4 weeks, 12 months and 2 years, in UTC. A plain number keeps that many of the newest snapshots.
///
/// Periods without a snapshot do not count, so an outage does not cause old snapshots to be pruned.
public struct Retention: Hashable, Sendable, CustomStringConvertible {
    /// The period for which one snapshot is kept.
    enum Period: UInt8, CaseIterable, Sendable {
        case snapshot = 0
        case hour, day, week, month, year

        fileprivate var letter: String { ["", "h", "d", "w", "m", "y"][Int(rawValue)] }

        /// The number of the period that contains a time. Weeks begin on Monday.
        fileprivate func periodNumber(_ scheduledTime: UInt64, _ index: Int) -> UInt64 {
            switch self {
            case .snapshot: return UInt64(index)
            case .hour: return scheduledTime / 3600
            case .day: return scheduledTime / 86_400
            case .week: return (scheduledTime / 86_400 + 3) / 7
            case .month, .year:
                var (clock, parts) = (time_t(clamping: scheduledTime), tm())
                gmtime_r(&clock, &parts)
                return UInt64(parts.tm_year) * 12 + (self == .month ? UInt64(parts.tm_mon) : 0)
            }
        }
    }

    struct Rule: Hashable, Sendable {
        var count: UInt32
        var period: Period
    }

    let rules: [Rule]

    /// The most snapshots of an image that are kept, apart from those that are still needed.
    public var most: Int { rules.reduce(0) { $0 + Int($1.count) } }

    /// Whether the policy needs `ClusterFeature.longRetention`.
    var keepsMonthsOrYears: Bool { rules.contains { $0.period == .month || $0.period == .year } }

    /// Parses a policy as users write it. Throws EINVAL.
    public init(parsing text: String) throws(RBDError) {
        var rules: [Rule] = []
        for part in text.split(separator: ",", omittingEmptySubsequences: false) {
            let token = part.lowercased().filter { !$0.isWhitespace }
            let period = Period.allCases.last { token.hasSuffix($0.letter) } ?? .snapshot
            guard let count = Schedule.parseNumber(token.dropLast(period.letter.count)), count > 0,
                !rules.contains(where: { $0.period == period })
            else {
                throw .invalid(
                    "'\(ImageSpec.displayName(text))' is not a valid retention: give numbers of hours, days, weeks, "
                        + "months and years, as in 24h,7d,4w,12m,2y, or a number of snapshots")
            }
            rules.append(Rule(count: UInt32(clamping: count), period: period))
        }
        let most = rules.reduce(0) { $0 + Int($1.count) }
        guard most <= ImageLimits.scheduledSnapshots else {
            throw .invalid(
                "'\(ImageSpec.displayName(text))' would keep \(most) snapshots of an image: the limit is \(ImageLimits.scheduledSnapshots)"
            )
        }
        self.rules = rules
    }

    init(from reader: inout ByteReader) throws(WireError) {
        rules = try reader.readArray(atMost: Period.allCases.count) { r throws(WireError) in
            let (count, period) = (try r.readU32(), try r.readU8())
            guard let period = Period(rawValue: period), count > 0 else { throw WireError("period \(period)") }
            return Rule(count: count, period: period)
        }
        guard !rules.isEmpty else { throw WireError("nothing is kept") }
    }

    func encode(into writer: inout ByteWriter) {
        writer.writeArray(rules) { w, rule in
            w.writeU32(rule.count)
            w.writeU8(rule.period.rawValue)
        }
    }

    /// The form that `init(parsing:)` reads.
    public var description: String { rules.map { "\($0.count)\($0.period.letter)" }.joined(separator: ",") }

    /// The indices of the snapshots that need not be kept, given their scheduled times in any order. A time after `now`
    /// means that one of the clocks was wrong. Such a snapshot stays, and does not displace another.
    package func expiredIndices(_ scheduledTimes: [UInt64], now: UInt64) -> [Int] {
        let past = scheduledTimes.indices.filter { scheduledTimes[$0] <= now }
        let newestFirst = past.sorted { (scheduledTimes[$0], $0) > (scheduledTimes[$1], $1) }
        var kept: Set<Int> = []
        for rule in rules {
            var periods: Set<UInt64> = []
            for index in newestFirst where periods.count < rule.count {
                if periods.insert(rule.period.periodNumber(scheduledTimes[index], index)).inserted {
                    kept.insert(index)
                }
            }
        }
        return past.filter { !kept.contains($0) }
    }
}
