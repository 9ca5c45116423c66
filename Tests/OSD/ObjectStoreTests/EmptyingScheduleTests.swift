import ObjectStore
import Testing

@Suite struct EmptyingScheduleTests {
    private func passes(gaps: [Int], used: [Int] = [1000, 1000, 1000, 1000]) -> [Bool] {
        var schedule = EmptyingSchedule()
        return zip(gaps, used).map { schedule.advance(.init(gaps: $0, used: $1), limit: 64, isBehind: false) }
    }

    @Test func gapsThatCannotBeClosedCauseOnePass() {
        #expect(passes(gaps: [100, 100, 100]) == [true, false, false])
    }

    @Test func gapsThatOpenDuringAPassCauseAnother() {
        #expect(passes(gaps: [100, 500, 500, 500]) == [true, true, false, false])
    }

    @Test func sameGapsBesideLessDataCauseAnotherPass() {
        #expect(passes(gaps: [200, 200, 200, 200], used: [1000, 250, 250, 250]) == [true, true, false, false])
        #expect(passes(gaps: [200, 200, 200, 200], used: [1000, 1000, 250, 250]) == [true, false, true, false])
    }
}
