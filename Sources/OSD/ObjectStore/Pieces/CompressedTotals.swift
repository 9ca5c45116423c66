import KeyValueStore
import Storage
import Wire

/// The sizes of each pool's compressed pieces. A shared piece counts once.
///
/// A pool with such pieces has the key `Z`, with their plain bytes (u64) and their stored bytes (u64).
package struct CompressedTotals {
    package private(set) var byPool: [PoolID: CompressionUsage] = [:]
    private var changed: [PoolID] = []

    package init() {}

    package mutating func add(_ piece: CompressedPiece) { update(for: piece) { $0 &+ $1 } }

    mutating func remove(_ piece: CompressedPiece) { update(for: piece) { $0 - min($0, $1) } }

    private mutating func update(for piece: CompressedPiece, _ combine: (UInt64, UInt64) -> UInt64) {
        let blockSize = StoreLimits.blockSize
        var usage = byPool[piece.pool] ?? CompressionUsage()
        usage.plainBytes = combine(usage.plainBytes, UInt64(piece.layout.blocks.nonzeroBitCount * blockSize))
        usage.storedBytes = combine(usage.storedBytes, UInt64(piece.layout.storedBlocks * blockSize))
        byPool[piece.pool] = usage.plainBytes == 0 ? nil : usage
        if !changed.contains(piece.pool) { changed.append(piece.pool) }
    }

    mutating func putChanges(_ writer: inout KeyBatchWriter) {
        while let pool = changed.popLast() {
            let key = StoreKeys.compressedTotals(pool)
            guard let usage = byPool[pool] else {
                writer.remove(key)
                continue
            }
            let value = Bytes.encoding(capacity: 16) {
                $0.writeU64(usage.plainBytes)
                $0.writeU64(usage.storedBytes)
            }
            writer.put(key, value)
        }
    }

    package mutating func load(key: Bytes, value: Bytes) throws(WireError) {
        var reader = ByteReader(value)
        let pool = PoolID(Int64(bitPattern: try StoreKeys.decodeNumber64(key)))
        byPool[pool] = CompressionUsage(plainBytes: try reader.readU64(), storedBytes: try reader.readU64())
        try reader.expectEnd()
    }
}
