import ClusterMap
import Protocol
import Testing
import Wire

/// When an OSD sends its boot message to the monitor.
@Suite struct BootTests {
    private let peer = OSDID(1)

    private func boots(_ osd: LoneOSD) -> Int {
        osd.toMonitor.count { if case .boot = $0 { true } else { false } }
    }

    /// The epochs that the OSD has reported to the monitor as known.
    private func named(_ osd: LoneOSD) -> [Epoch] {
        osd.toMonitor.compactMap { if case .alive(_, _, let epoch) = $0 { epoch } else { nil } }
    }

    /// A history in which osd.0 and a peer come up. They share a PG.
    private func pair() throws -> History {
        var history = try History(osds: 2, pools: [History.pool(1, size: 2)])
        history.start(peer)
        history.start()
        return history
    }

    private func answer(_ osd: LoneOSD, _ history: History) {
        let answer = Heartbeat(isReply: true, stamp: osd.nowMilliseconds, epoch: history.newest, lease: 5000)
        osd.receive(answer, from: peer)
    }

    @Test func osdDoesNotBootWhileReadingOldMaps() throws {
        var history = try History(pools: [History.pool(1)])
        for _ in 0..<300 { history.next() }
        let osd = try LoneOSD(Disk())
        for _ in 0..<3 {
            osd.take(history, atMost: 100)
            osd.tick()
            #expect(boots(osd) == 0)
        }
        // The cluster produces more epochs meanwhile.
        for _ in 0..<10 { history.next() }
        osd.take(history)
        osd.tick()
        #expect(boots(osd) == 1)
    }

    /// A monitor restored from an older copy would reuse the numbers of lost epochs and pools.
    @Test func osdDoesNotBootUntilMapsReachEpochOnDisk() throws {
        var history = try History(pools: [])
        let copy = history
        let pool = History.pool(1, created: Epoch(2))
        history.next { $0.pools[pool.id] = pool }
        history.start()
        let known = history.newest
        let disk = try Disk()
        let before = try LoneOSD(disk)
        before.apply(history)
        #expect(before.write(5, to: pool))
        disk.crash()

        let osd = try LoneOSD(disk, incarnation: 2)
        osd.take(copy)
        osd.tick()
        #expect(boots(osd) == 0 && named(osd) == [known])
        // The epochs were not lost, only late.
        history.end()
        osd.take(history)
        let isAnnounced = osd.passes { boots(osd) == 1 }
        #expect(isAnnounced)
    }

    /// Monitors compare the epoch with their own. Monitors of release 0.1 cannot decode it.
    @Test(arguments: [FormatLevel.oldest, FormatLevel(rawValue: 2)]) func bootMessageCarriesChecksumOfKnownEpoch(
        level: FormatLevel
    )
        throws
    {
        var history = try History(pools: [History.pool(1)])
        history.next { $0.flags.level = level }
        history.start()
        let disk = try Disk()
        let before = try LoneOSD(disk)
        before.apply(history)
        #expect(before.write(1, to: History.pool(1)))
        let known = KnownEpoch(history.maps[history.maps.count - 1])
        disk.crash()
        let osd = try LoneOSD(disk, incarnation: 2)
        osd.take(history)
        osd.tick()
        let told = osd.toMonitor.compactMap { if case .boot(let boot) = $0 { boot } else { nil } }
        #expect(told.compactMap(\.known) == (level == FormatLevel(rawValue: 2) ? [known] : []))
        #expect(told.map(\.journalEnd) == [level == FormatLevel(rawValue: 2) ? osd.store.journalEnd : 0])
    }

    /// If such epochs were lost, their snapshot ids would be reused, and trimming one snapshot would trim the other.
    @Test(arguments: [true, false]) func osdRemembersEpochsThatMoveNoPG(isWriting: Bool) throws {
        let pool = History.pool(1)
        var history = try History(pools: [pool])
        history.start()
        let copy = history
        history.next { map in
            var snapshots = PoolSnapshots()
            _ = snapshots.create()
            map.pools[pool.id]?.snapshots = snapshots
        }
        let disk = try Disk()
        let before = try LoneOSD(disk)
        before.apply(copy)
        before.apply(history)
        if isWriting {
            #expect(before.write(1, to: pool))
        } else {
            before.tick()
            before.settle()
        }
        disk.crash()

        let osd = try LoneOSD(disk, incarnation: 2)
        osd.take(copy)
        osd.tick()
        #expect(boots(osd) == 0 && named(osd) == [history.newest])
    }

    @Test func shortMapHistoryDoesNotDelayBoot() throws {
        let osd = try LoneOSD(Disk())
        osd.take(try History(pools: [History.pool(1)]))
        osd.tick()
        #expect(boots(osd) == 1)
    }

    /// Otherwise peers that cannot reach it would report it again, and their PGs would wait for it until then.
    @Test func osdMarkedDownRebootsWhenPeersAnswer() throws {
        var history = try pair()
        let osd = try LoneOSD(Disk())
        osd.apply(history)
        history.end()
        osd.apply(history)
        for _ in 0..<50 { osd.tick() }
        #expect(boots(osd) == 0)
        answer(osd, history)
        osd.tick()
        #expect(boots(osd) == 1)
    }

    /// An OSD that was cut off from its peers may have had each of them marked down by its report alone.
    @Test func osdNeededByPGRebootsWithoutHeartbeatReply() throws {
        let pool = History.pool(1, size: 3)
        var history = try History(osds: 3, pools: [pool])
        history.start()
        let osd = try LoneOSD(Disk())
        osd.apply(history)
        #expect(osd.write(1, to: pool))
        for number in [Int32(1), 2] { history.start(OSDID(number)) }
        history.next { $0.pools[pool.id]?.minSize = 2 }
        osd.apply(history)
        history.end()
        osd.apply(history)
        for _ in 0..<50 { osd.tick() }
        #expect(boots(osd) == 0)
        history.end(OSDID(2))
        osd.apply(history)
        osd.tick()
        #expect(boots(osd) == 1)
    }

    @Test func osdRebootsAtOnceWhenAllAreMarkedDown() throws {
        var history = try pair()
        let osd = try LoneOSD(Disk())
        osd.apply(history)
        history.next { map in
            let epoch = map.epoch
            for osd in map.osds.keys { map.osds[osd]?.markDown(in: epoch, isDead: false) }
        }
        osd.apply(history)
        osd.tick()
        #expect(boots(osd) == 1)
    }

    /// Peers may answer its heartbeats and still be unable to connect to it.
    @Test func flappingOSDBacksOff() throws {
        var history = try pair()
        let osd = try LoneOSD(Disk())
        osd.apply(history)
        var absences: [UInt64] = []
        for _ in 0..<5 {
            history.end()
            osd.apply(history)
            let (since, before) = (osd.nowMilliseconds, boots(osd))
            let isBack = osd.passes {
                answer(osd, history)
                return boots(osd) > before
            }
            #expect(isBack)
            absences.append(osd.nowMilliseconds - since)
            history.start()
            osd.apply(history)
        }
        #expect(absences == [200, 2000, 2000, 4000, 8000])
    }
}
