import PlacementGroup
import Protocol
import Testing
import Wire

/// Members that take a history twice, or whose copy was on its way out.
@Suite struct ActivationTests {
    /// A member's word that it has the history is lost, and its log was cut when it took it: it no longer reaches back to where the
    /// primary would have joined the two.
    @Test func aMemberWhoseWordIsLostIsAskedAnew() {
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

    /// A copy whose removal is cut short is filled from what is left of it, and knows its clones again.
    @Test(arguments: 0...3) func aRemovalThatIsCutShortLeavesTheIndexOfClones(stored: Int) {
        let setup = SnapshotGroupTests.Setup(osds: 4), script = setup.script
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
