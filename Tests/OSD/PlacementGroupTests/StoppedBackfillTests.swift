import ClusterMap
import PlacementGroup
import Testing

/// Backfill while an administrator has disabled it.
@Suite struct StoppedBackfillTests {
    /// Other PGs may need the reservation: a PG with too few copies is backfilled even under `noRebalance`.
    @Test(arguments: [MapFlags.noRebalance, MapFlags.noBackfill])
    func disabledBackfillTakesNoReservation(flags: MapFlags) {
        let script = Script(osds: 4)
        for object in script.objects { script.write("old", on: object) }
        script.fillLog()
        for osd: Int32 in 0..<4 { script.host(osd).flags = flags }
        script.place([0, 1, 3])
        script.drain()
        #expect(!script.isClean && script.objects.allSatisfy { script.read(3, $0) == nil }, script.summary)
        #expect(!script.host(0).reservations.contains { $0.kind == .backfilling }, script.summary)
        for osd: Int32 in 0..<4 { script.host(osd).flags = [] }
        script.primary.recoveryMayResume()
        script.drain()
        #expect(script.isClean && script.objects.allSatisfy { script.read(3, $0) != nil }, script.summary)
    }
}
