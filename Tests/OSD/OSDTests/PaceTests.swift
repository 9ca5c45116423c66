import ClusterMap
import Protocol
import Testing
import Wire

/// The performance that an OSD reports, and its settings.
@Suite struct PaceTests {
    private let pool = History.pool(1)

    private func serving() throws -> LoneOSD {
        var history = try History(pools: [pool])
        history.start()
        let osd = try LoneOSD(Disk())
        osd.apply(history)
        return osd
    }

    private func performance(_ osd: LoneOSD) -> OSDPerformance? {
        for message in osd.toMonitor.reversed() {
            if case .statistics(let statistics) = message { return statistics.performance }
        }
        return nil
    }

    @Test func stalledOSDReportsItsStalls() throws {
        let osd = try serving()
        for _ in 0..<20 { osd.tick() }
        #expect(performance(osd)?.stallPercent == 0)
        // Stopped for nine tenths of the time.
        for _ in 0..<30 {
            osd.stall(900)
            osd.stall(100)
        }
        #expect((performance(osd)?.stallPercent ?? 0) >= 50)
        for _ in 0..<300 { osd.tick() }
        #expect((performance(osd)?.stallPercent ?? 100) < 5)
    }

    @Test func requestsOfClientsAreCounted() throws {
        let osd = try serving()
        #expect(osd.write(3, to: pool))
        osd.ask([.read(offset: 0, length: 512)], of: 0, in: pool, under: Epoch(2), from: LoneOSD.clients[0])
        osd.settle()
        for _ in 0..<10 { osd.tick() }
        let traffic = try #require(performance(osd)?.traffic)
        #expect(traffic.writes == 3 && traffic.writtenBytes == 3 * 8192)
        #expect(traffic.reads == 1 && traffic.readBytes == 512)
    }

    /// Advances the clock while the disk completes its work.
    private func pass(_ ticks: Int, _ osd: LoneOSD) {
        for _ in 0..<ticks {
            osd.tick()
            osd.settle()
        }
    }

    /// A stuck write shows in the latency before it completes.
    @Test func writeLatencyIsMeasured() throws {
        let osd = try serving()
        #expect(osd.write(1, to: pool))
        pass(10, osd)
        #expect(performance(osd)?.commitMilliseconds == 0)
        osd.send(7, to: pool, under: Epoch(2), from: LoneOSD.clients[0])
        for _ in 0..<50 { osd.tick() }
        #expect((performance(osd)?.commitMilliseconds ?? 0) > 2000)
        osd.settle()
        pass(300, osd)
        #expect(performance(osd)?.commitMilliseconds == 0)
    }

    /// A request may have begun in a much earlier turn of the loop, or in the current one.
    @Test func requestLatenciesAreBucketed() throws {
        let osd = try serving()
        #expect(osd.write(3, to: pool))
        osd.ask([.read(offset: 0, length: 512)], of: 0, in: pool, under: Epoch(2), from: LoneOSD.clients[0])
        osd.settle()
        osd.send(7, to: pool, under: Epoch(2), from: LoneOSD.clients[0])
        for _ in 0..<50 { osd.tick() }
        osd.settle()
        pass(10, osd)
        let last = osd.toMonitor.reversed().lazy.compactMap { message -> OSDStatistics? in
            if case .statistics(let statistics) = message { statistics } else { nil }
        }.first
        let said = try #require(last)
        #expect(said.reads.count == 1 && said.writes.count == 4)
        // The last one took longer than 5 s.
        #expect(said.writes.counts.last == 1 && said.writes.sum > 5_000_000)
        #expect(said.reads.counts.last == 0)
    }

    @Test func changedSettingsTakeEffect() throws {
        let osd = try serving()
        let usual = osd.scrubInterval
        osd.apply(DaemonSettings(["osd_scrub_min_interval": "60"]))
        #expect(osd.scrubInterval == 60)
        osd.apply(DaemonSettings())
        #expect(osd.scrubInterval == usual)
    }
}
