import Wire

/// The ranges of an image whose objects an administrator has given up. Snapshots have lost their data too, so they differ
/// from the copies that were made of them, although no write has changed them.
package struct LostRanges: Hashable, Sendable {
    /// The newest snapshot that may have been copied before the loss.
    private var newestSnapshot = SnapID.none
    private var ranges = RangeSet<UInt64>()

    /// Beyond this number, the closest ranges are joined.
    private static let limit = 256

    package init() {}

    /// The ranges that count as changed in a diff that begins at this snapshot.
    package func changed(since snapshot: SnapID) -> RangeSet<UInt64> {
        snapshot <= newestSnapshot ? ranges : RangeSet()
    }

    /// Adds a loss of an image that has these snapshots, oldest first.
    package mutating func add(_ lost: RangeSet<UInt64>, snapshots: [SnapID]) {
        let (oldest, newest) = (snapshots.first ?? .none, snapshots.last ?? .none)
        (ranges, newestSnapshot) = (changed(since: oldest).union(lost), max(newest, newestSnapshot))
        let gaps = zip(ranges.ranges, ranges.ranges.dropFirst()).map { $0.upperBound..<$1.lowerBound }
        let closest = gaps.sorted { $0.upperBound - $0.lowerBound < $1.upperBound - $1.lowerBound }
        for gap in closest.dropLast(Self.limit - 1) { ranges.insert(contentsOf: gap) }
    }

    package init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        (newestSnapshot, ranges) = try reader.versioned("lost ranges", supported: 1) { r, _ throws(WireError) in
            let newest = SnapID(try r.readU64())
            let ranges = try r.readArray(atMost: Self.limit) { r throws(WireError) -> Range<UInt64> in
                let (start, end) = (try r.readU64(), try r.readU64())
                guard start < end else { throw WireError("a lost range from \(start) to \(end)") }
                return start..<end
            }
            return (newest, RangeSet(ranges))
        }
    }

    package var encoded: Bytes {
        .encoding { writer in
            writer.versioned(1) { w in
                w.writeU64(newestSnapshot.rawValue)
                w.writeArray(Array(ranges.ranges)) { w, range in
                    w.writeU64(range.lowerBound)
                    w.writeU64(range.upperBound)
                }
            }
        }
    }
}
