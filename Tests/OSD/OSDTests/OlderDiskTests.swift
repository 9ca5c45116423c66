import ClusterMap
import Testing
import Wire

/// The disk of an OSD was restored from an older copy.
@Suite struct OlderDiskTests {
    /// The disk may lack writes that both OSDs have acknowledged.
    @Test(arguments: [true, false]) func restoredOSDDoesNotServeWithoutAnotherCopy(isOlder: Bool) throws {
        let pool = History.pool(1, size: 2)
        var history = try History(osds: 2, pools: [pool])
        history.start()
        history.start(OSDID(1))
        history.next { map in
            let epoch = map.epoch
            for osd in map.osds.keys { map.osds[osd]?.markDown(in: epoch, isDead: true) }
        }
        history.next { map in
            let epoch = map.epoch
            map.osds[OSDID(0)]?.markUp(in: epoch, incarnation: 2, endpoint: LoneOSD.endpoint)
            if isOlder { map.osds[OSDID(0)]?.setBackAt = epoch }
        }
        history.next()
        let osd = try LoneOSD(Disk(), incarnation: 2)
        osd.apply(history)
        #expect(osd.write(1, to: pool) == !isOlder)
        guard isOlder else { return }
        history.next { map in
            let epoch = map.epoch
            map.osds[OSDID(1)]?.lostAt = epoch
        }
        osd.apply(history)
        #expect(osd.acknowledged == 1)
    }

    @Test func emptyDiskReportsJournalPositionAtBoot() throws {
        var history = try History(pools: [History.pool(1)])
        history.next { $0.flags.level = FormatLevel(rawValue: 2) }
        let osd = try LoneOSD(Disk())
        #expect(osd.store.journalEnd == 0)
        osd.take(history)
        osd.tick()
        let boots = osd.toMonitor.compactMap { if case .boot(let boot) = $0 { boot } else { nil } }
        #expect(boots.map(\.journalEnd) == [1])
        #expect(boots.allSatisfy { $0.known != nil })
    }

    /// The machine may have been rolled back with its memory. The monitors then have newer reports than the OSD
    /// remembers.
    @Test func osdRepeatsJournalPositionAfterReconnectingToMonitor() throws {
        let pool = History.pool(1)
        var history = try History(pools: [pool])
        history.next { $0.flags.level = FormatLevel(rawValue: 2) }
        history.start()
        let osd = try LoneOSD(Disk())
        let opened = osd.store.journalEnd
        func said() -> [UInt64] {
            osd.toMonitor.compactMap { if case .statistics(let statistics) = $0 { statistics.journalEnd } else { nil } }
        }
        func asked() -> [UInt64] {
            osd.toMonitor.compactMap { if case .boot(let boot) = $0 { boot.journalEnd } else { nil } }
        }
        osd.apply(history)
        #expect(osd.write(1, to: pool))
        #expect(osd.passes { said().last == osd.store.journalEnd })
        #expect(said().first == opened && opened < osd.store.journalEnd)
        #expect(osd.write(1, to: pool))
        let reports = said(), last = try #require(reports.last)
        #expect(last < osd.store.journalEnd)
        osd.findMonitor()
        osd.settle()
        #expect(said() == reports + [last])
        // The monitors had already marked it down.
        history.end()
        osd.apply(history)
        osd.toMonitor.removeAll()
        #expect(osd.passes { !asked().isEmpty })
        #expect(asked() == [last] && last < osd.store.journalEnd)
        history.start()
        osd.apply(history)
        #expect(osd.passes { said().last == osd.store.journalEnd })
    }
}
