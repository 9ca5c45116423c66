import NBD
import NVMe
import Testing

@Suite struct ControllerTests {
    private let pathEvent = Answer.done(0, result: 0x0c_0302)

    @Test func onlyARequestAfterTheEventConfirms() {
        let host = TestHost(), admin = host.admin
        admin.send(.eventRequest)
        expect(admin.send(.eventRequest), [.done(0x4105)])
        host.controller.requestConfirmation { host.path.calls.append("first") }
        expect(admin.answers(), [pathEvent])
        // The host may have sent its next request already.
        host.controller.requestConfirmation { host.path.calls.append("second") }
        expect(admin.send(.eventRequest), [pathEvent])
        expect(admin.page(.log(0x0c, 52))[32], 2)
        expect(host.calls(), [])
        expect(admin.send(.eventRequest), [])
        expect(host.calls(), ["second"])
    }

    @Test func eventsWaitUntilTheHostWantsThem() {
        let host = TestHost(), admin = host.admin
        host.path.size = 5000
        host.controller.sizeDidChange()
        host.controller.stateDidChange()
        expect(admin.send(.eventRequest), [])
        expect(admin.send(Capsule(9, 0x0b, 0x900)), [.done(0, result: 0x900), pathEvent])
        expect(admin.send(.eventRequest), [.done(0, result: 0x04_0002)])
        expect(admin.page(.log(4, 4)), [1, 0, 0, 0])
        expect(admin.page(.log(4, 4)), [0, 0, 0, 0])
        expect(admin.page(.identify(0)).number(0, 8), 9)
    }

    @Test func onlyAClosedQueueConnectsAgain() {
        let host = TestHost()
        expect(host.add(TestQueue(), .connect(queue: 1)), [.done(0x400c)])
        host.io.queue.end()
        expect(host.add(TestQueue(), .connect(queue: 1)), [.done(0, result: 7)])
    }

    @Test func shutdownIsCleanAndWaitsForTheExport() {
        let host = TestHost()
        host.io.queue.end()
        host.admin.send(.configure(0x4001))
        expect(host.calls(), ["left", "close"])
        expect(host.admin.send(.status), [.done(0, result: 5)])
        host.controller.exportDidClose()
        expect(host.admin.send(.status), [.done(0, result: 9)])
        expect(host.admin.send(.identify(0)), [.done(0x400c)])
    }

    @Test func everyEndAbandonsTheOperationsInFlight() {
        let ends: [(TestHost) -> Void] = [
            { $0.io.queue.end() }, { $0.admin.queue.end() }, { $0.admin.send(.configure(0)) },
            { $0.admin.send(.configure(0x4001)) }, { $0.controller.disconnect(because: "") },
        ]
        for end in ends {
            let host = TestHost()
            host.io.send(.discard((0, 1), (1, 1)))
            host.controller.requestConfirmation { host.path.calls.append("confirmed") }
            host.admin.send(.eventRequest)
            end(host)
            expect(host.path.pending[0].reply.isAwaited, false)
            host.admin.send(.configure(1))
            host.admin.send(.eventRequest)
            host.io.send(.write(0))
            expect(host.add(TestQueue(), .connect(queue: 2)), [.done(0x182, result: 0x10010)])
            expect(host.calls().filter { $0 != "end" }, ["trim 0+512", "lost"])
            host.path.answer()
            expect(host.calls(), ["left", "close"])
            expect(host.io.answers(), [])
        }
    }

    @Test func silentHostLosesItsController() {
        let host = TestHost(.connect(keepAlive: 5000))
        for _ in 0..<2 {
            host.admin.send(.keepAlive)
            for _ in 0..<10 { host.controller.tick() }
        }
        expect(host.calls(), [])
        host.controller.tick()
        expect(host.calls(), ["end", "lost", "left", "close"])
    }

    @Test func thinDiskReportsItsLatestCount() {
        let host = TestHost(isThin: true)
        for (counted, blocks) in [(nil, 2048), (8192, 16), (nil, 16), (1 << 30, 2048)] as [(UInt64?, Int)] {
            expect(host.admin.send(.identify(0)), [])
            host.controller.counted(counted, slot: host.countedSlots.last ?? 0)
            guard case .data(let page, _)? = host.admin.answers().first else { return expect("no page", "") }
            expect([page.number(16, 8), page.number(24, 1)], [blocks, 0x11])
        }
        host.admin.send(.identify(0))
        host.admin.send(.configure(0))
        host.controller.counted(0, slot: host.countedSlots.last ?? 0)
        expect(host.admin.answers(), [.done(6)])
    }

    @Test func discoveryIsPolledForAHostThatWantsEvents() {
        let host = TestHost(TestHost.discovery), admin = host.admin
        let entry = DiscoveryEntry(subsystem: "nqn.a", port: NVMePort(address: "::1", number: 4420))
        func wait() { for _ in 0..<12 { host.controller.tick() } }
        admin.send(.log(0x70, 16))
        _ = host.discovered([entry])
        admin.send(.eventRequest)
        wait()
        expect(host.polls, [])
        expect(admin.send(Capsule(9, 0x0b, 0x8000_0000)), [.done(0, result: 0x8000_0000)])
        for (entries, answers) in [(nil, []), ([entry], []), ([], [Answer.done(0, result: 0x70_f002)])] {
            wait()
            host.controller.polled(entries)
            expect(admin.answers(), answers)
        }
        expect(host.polls, [["nqn.a"], ["nqn.a"], ["nqn.a"]])
        // A read that has begun continues with the old log.
        expect(admin.page(.log(0x70, 4, at: 1024)), [3, 2, 2, 5])
    }

    @Test func discoveryLogChangesOnlyWhenItsBeginningIsRead() {
        let host = TestHost(TestHost.discovery), admin = host.admin
        let entry = DiscoveryEntry(subsystem: "nqn.a", port: NVMePort(address: "::1", number: 4420))
        expect(admin.send(.log(0x70, 16)), [])
        expect(admin.send(.keepAlive), [.success])
        expect(host.discovered(nil), [.done(6)])
        for (entries, generation) in [([entry, entry], 1), ([entry, entry], 1), ([entry], 2)] {
            admin.send(.log(0x70, 16))
            expect(host.discovered(entries), [.data(little(generation, 8) + little(entries.count, 8)), .success])
        }
        let page = admin.page(.log(0x70, 2048, at: 1024))
        expect(Array(page[..<4]), [3, 2, 2, 5])
        expect(page[768], 2)
        expect(admin.send(.log(0x70, 4, at: 2052)), [.done(0x4002)])
    }
}
