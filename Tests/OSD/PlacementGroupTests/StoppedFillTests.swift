import ClusterMap
import PlacementGroup
import Testing

/// Filling copies where an administrator has that stopped.
@Suite struct StoppedFillTests {
    /// Others may need the turn: a group with too few copies is filled under `noRebalance`, too.
    @Test(arguments: [MapFlags.noRebalance, MapFlags.noBackfill])
    func aCopyThatMayNotBeFilledTakesNoTurn(flags: MapFlags) {
        let script = Script(osds: 4)
        for object in script.objects { script.write("old", on: object) }
        script.fillLog()
        for osd: Int32 in 0..<4 { script.host(osd).flags = flags }
        script.place([0, 1, 3])
        script.drain()
        #expect(!script.isClean && script.objects.allSatisfy { script.read(3, $0) == nil }, script.summary)
        #expect(!script.host(0).turns.contains { $0.kind == .filling }, script.summary)
        for osd: Int32 in 0..<4 { script.host(osd).flags = [] }
        script.primary.recoveryMayGoOn()
        script.drain()
        #expect(script.isClean && script.objects.allSatisfy { script.read(3, $0) != nil }, script.summary)
    }
}
