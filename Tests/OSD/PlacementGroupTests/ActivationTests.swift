import PlacementGroup
import Protocol
import Testing
import Wire

/// Members that are activated twice, or whose copy was being removed.
@Suite struct ActivationTests {
    /// The member's acknowledgement is lost, and the activation has trimmed its log. The log no longer reaches the
    /// point at which the primary would merge the two logs.
    @Test func memberIsQueriedAgainAfterLostAcknowledgement() {
        let script = Script()
        script.fillLog(count: 12)
        script.kill(2)
        script.drain()
        script.fillLog(count: 10)
        script.start(2)
        script.drain { script.member(2).phase == .replica(activated: true) }
        script.held = [[2, 0]]
        script.drain()
        #expect(script.primary.phase == .activating, script.summary)
        script.reset(0, 2)
        script.held = []
        script.drain()
        #expect(script.isClean, script.summary)
        script.expectEqual()
    }

    /// A partly removed copy is backfilled on top of what remains, and indexes its clones again.
    @Test(arguments: 0...3) func interruptedRemovalKeepsCloneIndex(stored: Int) {
        let setup = PGSnapshotTests.Setup(osds: 4), script = setup.script
        setup.write("one")
        let snap = setup.makeSnapshot()
        setup.write("two")
        script.slowDisks = [2]
        script.place([0, 1, 3])
        script.drain()
        #expect(!script.host(2).store.pending.isEmpty)
        script.kill(2, keeping: stored)
        script.slowDisks = []
        script.place([2, 0, 1])
        script.start(2)
        script.drain()
        script.tick()
        #expect(script.isClean, script.summary)
        #expect(setup.index(2) == 1)
        setup.remove(snap)
        script.tick()
        for osd: Int32 in [0, 1, 2] { #expect(setup.versions(osd) == [.head] && setup.index(osd) == 0, "osd.\(osd)") }
    }
}
