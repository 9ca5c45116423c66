import Wire

/// A set of the 512 equal pieces of a block.
struct BlockPieces: Hashable, Sendable {
    static let perBlock = 512
    private var words = SIMD8<UInt64>()

    /// The pieces in which two contents of a block differ.
    init(differing old: Bytes, _ new: Bytes, blockSize: Int) {
        precondition(old.count == new.count, "a block of \(old.count) bytes now has \(new.count)")
        let size = Self.pieceBytes(blockSize: blockSize)
        for piece in 0..<(new.count + size - 1) / size {
            let range = piece * size..<min(new.count, (piece + 1) * size)
            if old[range] != new[range] { words[piece / 64] |= 1 << UInt64(piece % 64) }
        }
    }

    init(from reader: inout ByteReader) throws(WireError) {
        for index in words.indices { words[index] = try reader.readU64() }
    }

    func encode(into writer: inout ByteWriter) { for index in words.indices { writer.writeU64(words[index]) } }

    var count: Int { words.indices.reduce(0) { $0 + words[$1].nonzeroBitCount } }

    static func pieceBytes(blockSize: Int) -> Int { (blockSize + perBlock - 1) / perBlock }

    mutating func formUnion(_ other: BlockPieces) { words |= other.words }

    /// The bytes of each piece, in a block that has `length` bytes.
    func ranges(blockSize: Int, length: Int) -> [Range<Int>] {
        let size = Self.pieceBytes(blockSize: blockSize)
        return (0..<Self.perBlock).filter { words[$0 / 64] >> UInt64($0 % 64) & 1 != 0 && $0 * size < length }
            .map { $0 * size..<min(length, ($0 + 1) * size) }
    }
}

/// New contents for some pieces of a block. The stored object has these pieces in order.
struct BlockPatch: Hashable, Sendable {
    var attempt: Attempt
    var pieces: BlockPieces
}

extension BlockEntry {
    /// The patches after `attempt` has stored the `changed` pieces. Nil if it should store the whole block.
    ///
    /// The new patch absorbs those before it that are not larger. So a block has few patches, and a piece is sent again
    /// only a few times.
    func patches(adding changed: BlockPieces, by attempt: Attempt, blockSize: Int) -> [BlockPatch]? {
        var (kept, pieces) = (patches, changed)
        while let last = kept.last, kept.count >= BackupLimits.patches || last.pieces.count <= pieces.count {
            pieces.formUnion(last.pieces)
            kept.removeLast()
        }
        let all = kept + [BlockPatch(attempt: attempt, pieces: pieces)]
        let bytes = all.reduce(0) { $0 + $1.pieces.count } * BlockPieces.pieceBytes(blockSize: blockSize)
        return bytes <= blockSize / 2 ? all : nil
    }
}
