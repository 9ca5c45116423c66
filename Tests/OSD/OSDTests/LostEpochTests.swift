import ClusterMap
import Testing
import Wire

/// The monitor was restored from an older copy of its maps. Empty epochs replace the lost ones.
@Suite struct LostEpochTests {
    private let pool = History.pool(1, size: 2)

    /// An OSD that receives each epoch as an increment.
    private struct Follower {
        let osd: LoneOSD
        private(set) var map: OSDMap

        /// Advances the OSD through these epochs first.
        init(_ osd: LoneOSD, _ history: History) {
            self.osd = osd
            map = history.maps[history.maps.count - 1]
            osd.take(history)
        }

        mutating func next(_ change: (inout OSDMap.Increment) -> Void = { _ in }) {
            var increment = OSDMap.Increment(epoch: map.epoch.next)
            change(&increment)
            map = map.changed(by: increment)
            osd.take(map, increment)
        }

        /// Advances to an epoch that changes the record of an OSD.
        mutating func change(_ id: OSDID, _ change: (inout OSDRecord, Epoch) -> Void) throws {
            var record = try #require(map.osds[id])
            change(&record, map.epoch.next)
            next { $0.osds[id] = record }
        }

        mutating func loseEpochs() {
            for _ in 0..<10 { next() }
            next { $0.nextPool = PoolID(100) }
        }
    }

    /// Another OSD may have served the PG alone during the lost epochs.
    @Test(arguments: [true, false]) func pgQueriesAllOSDsAfterLostEpochs(isLost: Bool) throws {
        let osd = try LoneOSD(Disk())
        var monitor = Follower(osd, try History(osds: 2, pools: [pool]))
        if isLost { monitor.loseEpochs() }
        try monitor.change(OSDID(0)) { $0.markUp(in: $1, incarnation: 1, endpoint: LoneOSD.endpoint) }
        try monitor.change(OSDID(0)) { $0.upThru = $1.previous }
        osd.settle()
        #expect(osd.write(1, to: pool) == !isLost)
        // It is declared lost.
        try monitor.change(OSDID(1)) { $0.lostAt = $1 }
        osd.settle()
        #expect(osd.acknowledged == 1)
    }

    /// The lost epochs may have made another OSD primary.
    @Test func runningOSDStopsOnLostEpochs() throws {
        let osd = try LoneOSD(Disk())
        var history = try History(pools: [History.pool(1)])
        history.start()
        var monitor = Follower(osd, history)
        osd.settle()
        osd.expectStop()
        monitor.loseEpochs()
        #expect(osd.stops.count == 1 && osd.stops.first?.contains("restart it") == true)
    }

    /// The maps would assign its objects to PGs whose logs do not contain them.
    @Test(arguments: [1, 2] as [UInt32]) func copySplitInLostEpochsStopsOSD(pgs: UInt32) throws {
        let alone = History.pool(1)
        let copy = try History(pools: [alone])
        var history = copy
        history.start()
        let disk = try Disk()
        let before = try LoneOSD(disk)
        before.apply(history)
        #expect(before.write(5, to: alone))
        history.next { $0.pools[alone.id]?.setGroupCount(pgs) }
        before.apply(history)
        disk.crash()

        let osd = try LoneOSD(disk, incarnation: 2)
        osd.expectStop()
        var monitor = Follower(osd, copy)
        monitor.loseEpochs()
        #expect(osd.stops.count == (pgs == 1 ? 0 : 1), "\(osd.stops)")
    }
}
