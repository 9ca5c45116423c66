import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

/// Stores read a few attributes of the PG with their own code. It must agree with the PG's.
@Suite struct VersionAttributesTests {
    private let size: UInt64 = 40 * 4096 + 100

    /// The head's set after a snapshot and a write to the blocks 2 and 17.
    private var set: SnapSet {
        var set = SnapSet()
        _ = set.prepareWrite(SnapContext(sequence: SnapID(3), snaps: [SnapID(3)])!, exists: true, size: size) { _ in
            false
        }
        for block in [2, 17] as [UInt64] { _ = set.changed(offset: block * 4096, length: 1) }
        return set
    }

    @Test func inheritedBlocksAreTheOverlap() {
        let record = CloneRecord(snaps: [SnapID(9), SnapID(7)], overlap: set.overlap)
        for inherited in [InheritedBlocks(set.encoded, isHead: true), InheritedBlocks(record.encoded, isHead: false)] {
            #expect((0..<4).map(inherited.mask) == [0xfffb, 0xfffd, 0x01ff, 0])
        }
    }

    @Test func layoutCountsItsOwnBlocks() {
        let layout = ObjectLayout(plainSize: size, extents: [4096..<3 * 4096, 40 * 4096..<size]).encoded
        func data(_ snapshots: Bytes?) -> Int64 {
            let inherited = InheritedBlocks(snapshots, isHead: true)
            return SpaceCount(layout: layout.first, continuation: layout.continuation, inherited: inherited).data
        }
        #expect(data(nil) == 2 * 4096 + 100 && data(set.encoded) == 4096)
    }
}
