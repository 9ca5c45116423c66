import ClusterMap
import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

/// A member that has missed more than the log holds still gets only the blocks that have changed.
@Suite struct LongAbsenceTests {
    private let setup = PGSnapshotTests.Setup(.newest())
    private var script: Script { setup.script }

    init() { script.store("abcdefgh") }

    private func stop(_ osd: Int32) {
        script.kill(osd)
        script.drain()
    }

    /// Lets the log pass, starts the OSD, and returns the number of blocks that its backfill has sent.
    private func backfill(_ osd: Int32) -> Int {
        script.fillLog(script.objects[1])
        let before = script.count(.backfillFinished)
        script.start(osd)
        script.drain()
        #expect(script.isClean && script.count(.backfillFinished) == before + 1, script.summary)
        script.expectEqual()
        return script.host(osd).receivedBytes / 4096
    }

    @Test(arguments: [Int32(0), 2], [0, 1, 2]) func returningCopyGetsOnlyWhatHasChanged(osd: Int32, snapshots: Int) {
        stop(osd)
        for block: UInt64 in [1, 6, 1] { script.store("w", at: block) }
        for index in 0..<snapshots {
            _ = setup.makeSnapshot()
            script.store("x", at: UInt64(3 + index), setup.context)
        }
        #expect(backfill(osd) == 2 + snapshots && script.blocks(on: osd) == script.blocks(on: 1))
    }

    @Test func historySurvivesAPowerCut() {
        stop(2)
        script.store("w", at: 1)
        script.fillLog(script.objects[1])
        script.cutPower([0, 1])
        script.drain()
        script.store("x", at: 5)
        #expect(backfill(2) == 2)
    }

    @Test func writeWithoutKnownBlocksMeansAWholeObject() {
        stop(2)
        script.cluster.level = FormatLevel(rawValue: 10)
        script.store("w", at: 1)
        script.cluster.level = .newest
        script.store("x", at: 3)
        #expect(backfill(2) == 8)
    }

    @Test func divergentWriteIsUndone() {
        script.held = [[0, 1], [0, 2]]
        script.send(script.request([.write(offset: 7 * 4096, data: Bytes(repeating: 1, count: 4096))]))
        script.drain()
        script.held = []
        stop(0)
        script.store("y", at: 2)
        _ = backfill(0)
        #expect(script.letters() == "abydefgh")
    }

    @Test func objectThatWasRemovedAndWrittenAgainKeepsNoOldBlock() {
        stop(2)
        setup.run([.remove])
        script.store("y", at: 7)
        script.store("z", at: 6)
        #expect(backfill(2) == 2 && script.blocks(on: 2) == script.blocks(on: 0))
    }
}
