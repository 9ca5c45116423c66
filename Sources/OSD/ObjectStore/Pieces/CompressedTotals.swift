import KeyValueStore
import Storage
import Wire

/// The space that each pool's compressed pieces and loose blocks take, and the space that their data would take plain.
///
/// Each piece counts once, with the blocks that it holds. The records of heads and shards correct this to whole units
/// (`UnitRecord.plainCorrection`). Those of clones do not, because they would count shared units again.
///
/// A pool with such pieces has the key `Z`, with the plain bytes (i64) and the stored bytes (i64).
package struct CompressedTotals {
    package struct Sizes: Equatable {
        var plainBytes = 0
        var storedBytes = 0
    }

    package private(set) var byPool: [PoolID: Sizes] = [:]
    private var changed: [PoolID] = []

    package init() {}

    /// Counts a piece. With -1 for `times`, it no longer counts.
    package mutating func add(_ piece: Piece, times: Int = 1) {
        guard let pool = piece.pool else { return }
        add(plainBlocks: times * piece.plainBlocks, storedBlocks: times * piece.storedBlocks, to: pool)
    }

    package mutating func addCorrection(_ blocks: Int, of object: ObjectID) {
        guard blocks != 0, object.snap == .head || object.pool.poolOfShards != nil else { return }
        add(plainBlocks: blocks, storedBlocks: 0, to: object.owningPool)
    }

    private mutating func add(plainBlocks: Int, storedBlocks: Int, to pool: PoolID) {
        byPool[pool, default: Sizes()].plainBytes &+= plainBlocks * StoreLimits.blockSize
        byPool[pool, default: Sizes()].storedBytes &+= storedBlocks * StoreLimits.blockSize
        if !changed.contains(pool) { changed.append(pool) }
    }

    /// The totals, including the given share of gaps for each stored byte.
    func usage(gapRatio: Double) -> [PoolID: CompressionUsage] {
        byPool.filter { $0.value.storedBytes > 0 }.mapValues { sizes in
            let stored = UInt64(sizes.storedBytes), gaps = min(Double(stored) * gapRatio, 0x1p62)
            return CompressionUsage(
                plainBytes: UInt64(clamping: sizes.plainBytes), storedBytes: stored + UInt64(gaps.rounded()))
        }
    }

    mutating func putChanges(_ writer: inout KeyBatchWriter) {
        while let pool = changed.popLast() {
            let key = StoreKeys.compressedTotals(pool)
            guard let sizes = byPool[pool], sizes != Sizes() else {
                byPool[pool] = nil
                writer.remove(key)
                continue
            }
            writer.put {
                $0.writeRaw(key)
            } value: {
                $0.writeI64(Int64(sizes.plainBytes))
                $0.writeI64(Int64(sizes.storedBytes))
            }
        }
    }

    package mutating func load(key: Bytes, value: Bytes) throws(WireError) {
        var reader = ByteReader(value)
        let pool = PoolID(Int64(bitPattern: try StoreKeys.decodeNumber64(key)))
        byPool[pool] = Sizes(plainBytes: Int(try reader.readI64()), storedBytes: Int(try reader.readI64()))
        try reader.expectEnd()
    }
}

extension Piece {
    fileprivate var pool: PoolID? { if case .loose(_, _, let pool) = self { pool } else { compressed?.pool } }

    /// The blocks that a piece holds, if it is counted.
    fileprivate var plainBlocks: Int { pool == nil ? 0 : capacity.nonzeroBitCount }
}

extension UnitRecord {
    /// The blocks that the record's compressed pieces and loose blocks would need without compression, minus the blocks
    /// that they hold. Holes raise this number, and overwritten blocks lower it.
    ///
    /// Without compression, each compressed piece would be a unit, and loose blocks would be inside it. An object's
    /// first unit counts only up to its last block, because the object may be small.
    package func plainCorrection(at index: Int) -> Int {
        let held = layers.reduce(0) { $0 + $1.piece.plainBlocks }
        guard held > 0 else { return 0 }
        let units = max(1, layers.count { $0.piece.compressed != nil })
        return units * (StoreLimits.blocksPerUnit - (index == 0 ? present.leadingZeroBitCount : 0)) - held
    }
}
