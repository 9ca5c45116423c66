import ClientTestSupport
import Protocol
import RADOS
import RBD
import Testing
import Wire

/// How an open image tracks its slowest requests.
@Suite struct SlowRequestTests {
    /// Writes a block, and completes the write after the given number of microseconds.
    private func write(
        _ rig: ImageRig, _ microseconds: UInt64, at offset: UInt64 = 0, _ times: RequestTimes = RequestTimes()
    ) {
        rig.isHolding = true
        defer { rig.isHolding = false }
        _ = rig.write(offset, [1])
        rig.now += microseconds * 1000
        answer(rig, times)
    }

    private func answer(_ rig: ImageRig, _ times: RequestTimes = RequestTimes()) {
        for request in rig.held {
            var reply = OperationReply(number: 1, outcome: .done(errno: 0), outputs: [.empty])
            reply.times = times
            rig.image.received(reply, token: request.token)
        }
        rig.held = []
    }

    private func reported(_ rig: ImageRig) throws -> [SlowRequest] {
        rig.isHolding = true
        defer { (rig.isHolding, rig.held) = (false, []) }
        rig.image.slowRequestsWanted(notification: 5)
        guard case .acknowledge(notification: 5, cookie: 9, let payload)? = rig.held.last?.steps.first else {
            return []
        }
        return try SlowRequest.decode(payload)
    }

    @Test func slowestRequestsAreKeptForTenMinutes() throws {
        let rig = ImageRig(seed: 1, size: 1 << 20, order: 12)
        #expect(try reported(rig) == [])
        for time in [5, 900, 3, 70, 12, 8, 40, 1, 2, 600, 11, 4] as [UInt64] { write(rig, time * 1000, at: time) }
        let slowest = try reported(rig)
        #expect(slowest.map(\.total) == [900, 600, 70, 40, 12, 11, 8, 5].map { $0 * 1000 })
        #expect(slowest.map(\.offset) == [900, 600, 70, 40, 12, 11, 8, 5])
        #expect(slowest[1].age == 15_000 && slowest[1].length == 1 && slowest[1].kind == .write)
        rig.now += 599_990_000_000
        rig.image.keepWatch()
        #expect(try reported(rig).map(\.total) == [11_000])
        write(rig, 3)
        #expect(try reported(rig).map(\.total) == [11_000, 3])
    }

    @Test func timeIsRecordedPerStage() throws {
        let rig = ImageRig(seed: 1, size: 1 << 20, order: 12)
        var times = RequestTimes()
        (times.waited, times.cause, times.disks, times.last) = (3000, .scrub, 800_000, OSDID(4))
        rig.image.withPriorWait(limits: 50_000_000) { write(rig, 804_000, times) }
        write(rig, 1000)
        let slow = try #require(try reported(rig).first)
        #expect(slow.total == 854_000 && slow.limits == 50_000 && slow.gateway == 0 && slow.network == 1000)
        #expect(slow.osds == times)
        #expect(try reported(rig).last?.limits == 0)
    }

    @Test func pendingRequestIsListedFirst() throws {
        let rig = ImageRig(seed: 1, size: 1 << 20, order: 12)
        write(rig, 90_000_000)
        rig.isHolding = true
        _ = rig.read(4096, 8)
        let waiting = rig.held
        rig.now += 2_000_000_000
        rig.held = []
        let all = try reported(rig)
        #expect(all.map(\.isUnderWay) == [true, false] && all[0].kind == .read && all[0].total == 2_000_000)
        rig.held = waiting
        answer(rig)
        #expect(try reported(rig).map(\.isUnderWay) == [false, false])
    }
}
