import NBDGateway
import NIOCore
import Testing

@Suite struct TakeoverCountTests {
    private func minute(_ number: Int64) -> NIODeadline { .uptimeNanoseconds(0) + .minutes(number) }

    @Test func thirdTakeoverInTenMinutesIsReportedOnceAndThenForgotten() {
        var count = TakeoverCount()
        let reported = [0, 6, 12, 13, 14].map { count.record(of: "a", at: minute($0)) }
        #expect(reported == [false, false, false, true, false])
        #expect(count.isCompeting(at: minute(21)) && !count.isCompeting(at: minute(22)))
    }
}
