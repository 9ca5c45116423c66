import ClusterMap
import Monitor
import Protocol
import Storage
import Testing
import Wire

/// Which OSDs may convert their stores.
@Suite struct ConversionTests {
    /// Two OSDs on pearl, and one each on opal and onyx.
    private func cluster(level: FormatLevel = FormatLevel(rawValue: 4)) throws -> (World, [TestOSD]) {
        let world = try World { $0.flags.level = level }
        let osds = try ["pearl", "pearl", "opal", "onyx"].map { try world.newOSD(host: $0) }
        for osd in osds {
            world.receive(.subscribe(have: .none), from: osd.session)
            world.receive(.boot(osd.boot), from: osd.session)
        }
        return (world, osds)
    }

    /// The OSDs report these states. Returns those that may convert then.
    private func allowed(
        _ states: [ConversionState], groups: PGStatistics.State = .activeClean, _ world: World, _ osds: [TestOSD]
    ) -> [Int] {
        for _ in 0..<2 {
            for (index, osd) in osds.enumerated() {
                guard case .statistics(var statistics) = osd.leading(world.map, groups) else { continue }
                (statistics.conversion, statistics.machine) = (
                    states[index], ["pearl", "pearl", "opal", "onyx"][index]
                )
                world.receive(.statistics(statistics), from: osd.session)
            }
            world.clear()
            world.advance(1500)
        }
        return osds.indices.filter { index in
            world.sent.contains { if case (osds[index].session, .convertStore) = $0 { true } else { false } }
        }
    }

    @Test func oneHostConvertsAtATime() throws {
        let (world, osds) = try cluster()
        #expect(allowed([.notBegun, .notBegun, .notBegun, .notBegun], world, osds) == [0, 1])
        #expect(allowed([.done, .underway(percent: 40), .notBegun, .notBegun], world, osds) == [1])
        let answer = String(try world.command(world.open(.client), 1, "versions").output)
        #expect(answer.contains("\"40 %\"") && answer.contains("\"waiting\"") && !answer.contains("osd.0"))
        #expect(allowed([.done, .done, .notBegun, .underway(percent: 1)], world, osds) == [3])
        #expect(allowed([.done, .done, .notBegun, .done], world, osds) == [2])
        #expect(allowed([.done, .done, .done, .done], world, osds) == [])
    }

    @Test func hostWaitsUntilItsPGsAreClean() throws {
        let (world, osds) = try cluster()
        #expect(allowed([.notBegun, .notBegun, .notBegun, .notBegun], groups: [.active], world, osds) == [])
    }

    @Test func noStoreIsConvertedBelowLevel4() throws {
        let (world, osds) = try cluster(level: FormatLevel(rawValue: 3))
        #expect(allowed([.notBegun, .notBegun, .notBegun, .notBegun], world, osds) == [])
    }
}
