import NBDGateway
import NIOCore
import Testing

@Suite struct SpaceReserveTests {
    private let start = NIODeadline.uptimeNanoseconds(1)

    @Test func reserveIsBoundedInBytesAndTime() {
        var reserve = SpaceReserve()
        let (half, later) = (SpaceReserve.bytes / 2, start + SpaceReserve.period)
        let answers = [
            reserve.take(1, now: start), reserve.open(now: start), reserve.take(half, now: start),
            reserve.take(1, now: later), reserve.open(now: later - .seconds(1)), reserve.take(half + 1, now: later),
            reserve.take(1, now: later), reserve.open(now: later - .seconds(1)), reserve.open(now: later),
        ]
        #expect(answers == [false, true, true, false, true, false, false, false, true])
        reserve.exhaust()
        let isOpen = reserve.open(now: later)
        #expect(!isOpen)
    }
}
