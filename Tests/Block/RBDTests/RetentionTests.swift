import ClientTestSupport
import RBD
import Testing

/// Which snapshots a schedule retains.
@Suite struct RetentionTests {
    @Test(arguments: ["24h,7d,4w", "1h", "48", "12, 7d", "4w,24h", "24h,7d,4w,12m,1y"])
    func retentionRulesAreParsedAndFormatted(
        _ text: String
    ) throws {
        #expect(try Retention(parsing: text).description == text.filter { $0 != " " })
    }

    @Test(arguments: [
        "", "h", "0h", "-1h", "24h,", "24h,12h", "3s", "1.5h", "many", "700h,100d", "99999999999999999999",
    ])
    func invalidRetentionIsRejected(_ text: String) {
        let error = #expect(throws: RBDError.self) { try Retention(parsing: text) }
        #expect(error?.errno == 22)
    }

    /// Keeps the newest snapshot in each of the most recent periods that have one.
    private func model(_ pointsInTime: [UInt64], _ rules: [(count: Int, seconds: UInt64)]) -> Set<Int> {
        var kept: Set<Int> = []
        for (count, seconds) in rules {
            // The first day of 1970 was a Thursday.
            let shift: UInt64 = seconds == 604_800 ? 259_200 : 0
            let periods = Dictionary(grouping: pointsInTime.indices) { (pointsInTime[$0] + shift) / seconds }
            for period in periods.keys.sorted().suffix(count) { kept.insert(periods[period]?.max() ?? 0) }
        }
        return kept
    }

    @Test(arguments: testSeeds(40)) func newestSnapshotOfEachPeriodIsKept(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        let units: [(String, UInt64)] = [("h", 3600), ("d", 86_400), ("w", 604_800)]
        let rules = units.shuffled(using: &random).prefix(Int.random(in: 1...3, using: &random)).map {
            (count: Int.random(in: 1...9, using: &random), unit: $0)
        }
        let keep = try Retention(parsing: rules.map { "\($0.count)\($0.unit.0)" }.joined(separator: ","))
        // Skip some hours, and occasionally weeks.
        var (moment, all, left) = (UInt64(1_700_000_000), [UInt64](), [UInt64]())
        for _ in 0..<400 {
            moment += 1800 * UInt64.random(in: 1...4, using: &random)
            if random.oneIn(50) { moment += 86_400 * UInt64.random(in: 1...20, using: &random) }
            all.append(moment)
            left.append(moment)
            for index in keep.expiredIndices(left, now: moment).reversed() { left.remove(at: index) }
            // Pruning after each snapshot gives the same result as pruning once at the end.
            let wanted = model(all, rules.map { ($0.count, $0.unit.1) }).sorted().map { all[$0] }
            try #require(left == wanted && left.last == moment && left.count <= keep.most, "seed \(seed), \(keep)")
        }
    }

    @Test func monthsAndYearsFollowCalendar() throws {
        // The last second of 2027, the first of 2028, the last of that February, and the first of March.
        let pointsInTime: [UInt64] = [1_830_297_599, 1_830_297_600, 1_835_481_599, 1_835_481_600]
        #expect(try Retention(parsing: "2m").expiredIndices(pointsInTime, now: .max) == [0, 1])
        #expect(try Retention(parsing: "2y").expiredIndices(pointsInTime, now: .max) == [1, 2])
    }

    @Test func eachPeriodKeepsOneSnapshotAndFutureSnapshotsStay() throws {
        let (keep, day) = (try Retention(parsing: "3d"), UInt64(86_400))
        let pointsInTime = [day, 2 * day, 3 * day, 2 * day + 1, 3 * day + 1, 2 * day + 2, 9 * day]
        #expect(keep.expiredIndices(pointsInTime, now: 3 * day + 1) == [1, 2, 3])
        #expect(keep.expiredIndices([], now: 0) == [])
    }
}
