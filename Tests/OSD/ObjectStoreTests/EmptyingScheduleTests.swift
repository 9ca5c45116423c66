import ObjectStore
import Testing

@Suite struct EmptyingScheduleTests {
    private func passes(gaps: [Int]) -> [Bool] {
        var schedule = EmptyingSchedule()
        return gaps.map { schedule.advance(gaps: $0, limit: 64, isBehind: false) }
    }

    @Test func gapsThatCannotBeClosedCauseOnePass() {
        #expect(passes(gaps: [100, 100, 100]) == [true, false, false])
    }

    @Test func gapsThatOpenDuringAPassCauseAnother() {
        #expect(passes(gaps: [100, 500, 500, 500]) == [true, true, false, false])
    }
}
