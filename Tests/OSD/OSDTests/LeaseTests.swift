import ClusterMap
import OSD
import Protocol
import Testing
import Wire

/// When an OSD starts to serve after a predecessor that may still answer reads.
@Suite struct LeaseTests {
    private let pool = History.pool(1, size: 2)
    private let former = OSDID(1)

    /// osd.0 is primary because the other OSD was marked down. `isDead` means that its process is known to have ended.
    private func successor(isDead: Bool = false) throws -> (osd: LoneOSD, history: History) {
        var history = try History(osds: 2, pools: [pool])
        history.next { $0.osds[OSDID(0)]?.primaryAffinity = 0 }
        history.next { map in
            let epoch = map.epoch
            for osd in map.osds.keys { map.osds[osd]?.markUp(in: epoch, incarnation: 1, endpoint: LoneOSD.endpoint) }
        }
        let osd = try LoneOSD(Disk())
        osd.apply(history)
        #expect(osd.primaryPGs == 0)
        history.next { map in
            let epoch = map.epoch
            map.osds[former]?.markDown(in: epoch, isDead: isDead)
        }
        osd.apply(history)
        #expect(osd.primaryPGs == 1)
        return (osd, history)
    }

    /// From level 5, a replica answers reads too. It may know neither that it is down nor that it was removed.
    @Test(arguments: [FormatLevel(rawValue: 4), FormatLevel(rawValue: 5)], [false, true])
    func newIntervalWaitsForTheLeaseOfAFormerReplica(level: FormatLevel, isRemoved: Bool) throws {
        var history = try History(osds: 2, pools: [pool])
        history.next { map in
            map.flags.level = level
            map.osds[former]?.primaryAffinity = 0
        }
        history.next { map in
            let epoch = map.epoch
            for osd in map.osds.keys { map.osds[osd]?.markUp(in: epoch, incarnation: 1, endpoint: LoneOSD.endpoint) }
        }
        let osd = try LoneOSD(Disk())
        osd.apply(history)
        #expect(osd.primaryPGs == 1)
        history.next { map in
            let epoch = map.epoch
            map.osds[former]?.markDown(in: epoch, isDead: false)
        }
        if isRemoved { history.next { $0.osds[former] = nil } }
        osd.apply(history)
        let began = osd.nowMilliseconds
        osd.send(0, to: pool, under: history.newest, from: LoneOSD.clients[0])
        osd.settle()
        let isServed = osd.passes { osd.acknowledged == 1 }
        #expect(isServed)
        #expect((osd.nowMilliseconds - began >= FailureTimeouts().lease) == (level == FormatLevel(rawValue: 5)))
    }

    /// The leases are short now, but a longer one was granted under another setting, or before a restart.
    @Test(arguments: [false, true]) func longerLeaseIsWaitedOut(isFromEarlierIncarnation: Bool) throws {
        var history = try History(osds: 2, pools: [pool])
        history.next { map in
            let epoch = map.epoch
            map.flags.level = .newest
            for osd in map.osds.keys { map.osds[osd]?.markUp(in: epoch, incarnation: 1, endpoint: LoneOSD.endpoint) }
        }
        let osd = try LoneOSD(Disk())
        osd.apply(history)
        if !isFromEarlierIncarnation {
            for _ in 0..<50 { osd.tick() }
            osd.open(SessionID(77), from: former)
            for seconds in ["10", "2", "1"] {
                osd.apply(DaemonSettings(["dead_host_timeout": seconds]))
                osd.receive(Heartbeat(isReply: false, stamp: 1, epoch: history.newest, lease: 0), on: SessionID(77))
            }
            #expect(osd.heartbeatReplies.map(\.lease) == [5000, 4000, 2000])
        }
        let granted = osd.nowMilliseconds
        history.next { map in
            let epoch = map.epoch
            map.osds[former]?.markDown(in: epoch, isDead: false)
        }
        osd.apply(history)
        osd.send(0, to: pool, under: history.newest, from: LoneOSD.clients[0])
        let isServed = osd.passes { osd.acknowledged == 1 }
        #expect(isServed && osd.nowMilliseconds - granted >= 5000)
    }

    /// The end of a process says nothing about its predecessor on a cloned host.
    @Test(arguments: [false, true]) func leaseOfAReplacedProcessIsWaitedOut(hasEnded: Bool) throws {
        var history = try History(osds: 2, pools: [pool])
        history.next { $0.flags.level = .newest }
        history.start()
        history.start(former)
        let osd = try LoneOSD(Disk())
        osd.apply(history)
        for _ in 0..<50 { osd.tick() }
        osd.open(SessionID(77), from: former)
        osd.receive(Heartbeat(isReply: false, stamp: 1, epoch: history.newest, lease: 5000), on: SessionID(77))
        let granted = osd.nowMilliseconds
        history.next { map in
            let epoch = map.epoch
            map.osds[former]?.markDown(in: epoch, isDead: hasEnded)
        }
        history.start(former, incarnation: OSDIncarnationNumber.make(bootID: "clone", lock: (1, 2), random: 2))
        history.end(former)
        osd.apply(history)
        osd.send(0, to: pool, under: history.newest, from: LoneOSD.clients[0])
        let isServed = osd.passes { osd.acknowledged == 1 }
        #expect(isServed && (osd.nowMilliseconds - granted >= 5000) == !hasEnded)
    }

    @Test func peerOnAFullLinkGetsALongerLease() throws {
        var history = try History(osds: 2, pools: [pool])
        history.next { $0.flags.level = .newest }
        history.start()
        history.start(former)
        let osd = try LoneOSD(Disk())
        osd.apply(history)
        osd.open(SessionID(77), from: former)
        for wanted: UInt32 in [30, 3000, 9000] {
            osd.receive(Heartbeat(isReply: false, stamp: 1, epoch: history.newest, lease: wanted), on: SessionID(77))
        }
        #expect(osd.heartbeatReplies.map(\.lease) == [2000, 3000, 5000])
    }

    /// The former primary may know neither that it is down nor that it was removed.
    @Test func removedPrimaryMayStillAnswerReads() throws {
        let (osd, before) = try successor()
        var history = before
        history.next { $0.osds[former] = nil }
        osd.apply(history)
        let removed = osd.nowMilliseconds
        osd.send(0, to: pool, under: history.newest, from: LoneOSD.clients[0])
        let isServed = osd.passes { osd.acknowledged == 1 }
        #expect(isServed)
        #expect(osd.nowMilliseconds - removed >= FailureTimeouts().lease)
    }

    /// An OSD that starts later and replays all epochs does not wait for it either.
    @Test func osdKnownDeadBeforeRemovalIsNotAwaited() throws {
        let (osd, before) = try successor(isDead: true)
        var history = before
        history.next { $0.osds[former] = nil }
        osd.apply(history)
        osd.send(0, to: pool, under: history.newest, from: LoneOSD.clients[0])
        osd.settle()
        #expect(osd.acknowledged == 1)
    }

    /// The PG has been clean without it since, so its lease was already waited out.
    @Test func formerPrimaryIsNotAwaitedAtEveryStartup() throws {
        let (osd, before) = try successor()
        var history = before
        history.next { map in
            map.pools[pool.id]?.size = 1
            map.osds[former]?.reweight = 0
        }
        osd.apply(history)
        osd.send(0, to: pool, under: history.newest, from: LoneOSD.clients[0])
        let isServed = osd.passes { osd.acknowledged == 1 }
        #expect(isServed)
        for _ in 0..<10 {
            osd.tick()
            osd.settle()
        }
        history.next { $0.osds[former] = nil }
        history.end()
        history.start(incarnation: 2)
        let next = try LoneOSD(osd.disk, incarnation: 2)
        next.apply(history)
        next.send(1, to: pool, under: history.newest, from: LoneOSD.clients[1])
        next.settle()
        #expect(next.acknowledged == 1)
    }

    /// It keeps sending heartbeats while it is down. They earn no lease, so a new interval has none to wait for.
    @Test func downOSDGetsNoLease() throws {
        let (osd, before) = try successor()
        let session = SessionID(77)
        osd.open(session, from: former)
        for _ in 0..<50 {
            osd.receive(Heartbeat(isReply: false, stamp: 1, epoch: before.newest, lease: 0), on: session)
            osd.tick()
            osd.settle()
        }
        #expect(osd.heartbeatReplies.last?.lease == 0)
        var history = before
        history.next { $0.pools[pool.id]?.size = 3 }
        osd.apply(history)
        osd.send(0, to: pool, under: history.newest, from: LoneOSD.clients[0])
        osd.settle()
        #expect(osd.acknowledged == 1)
    }
}
