import ClusterMap
import Protocol
import Storage
import Wire

/// Maps the blocks of an erasure-coded object to their locations. Each block is in an overlay slot, is coded in the
/// base, or is a hole. The overlay is stored as the data of the replicated object, with slot n at block n.
package struct ObjectLayout: Hashable, Sendable {
    /// The fields that are cheap to decode.
    package struct Summary: Hashable, Sendable {
        /// The size that clients see.
        package var size: UInt64 = 0
        /// Nil if no block is coded.
        package var base: BaseID?
        /// The chunk size of the base.
        package var chunkSize = 0
        /// The number of slots in use.
        package var overlayBlocks = 0
        /// Folds are invisible to clients: while the object is at `foldVersion`, they see `clientVersion`.
        var foldVersion = Version.zero
        var clientVersion = Version.zero
    }

    package internal(set) var summary = Summary()
    /// The blocks that are valid in the base.
    var coded = BitSet()
    /// The base's data chunks that contain overwritten or discarded blocks. The parity still covers these stale bytes.
    var staleChunks = BitSet()
    /// The stripes that were encoded since `newestClone` was made. Other stripes probably share their space with
    /// clones.
    var ownStripes = BitSet()
    var newestClone = SnapID.none
    /// The block in each slot. The last slot is never free.
    var slots: [UInt16] = []

    static var freeSlot: UInt16 { .max }
    static var blockSize: Int { Int(PGLimits.blockSize) }
    static var maxBlocks: Int { Int(StorageLimits.objectSize) / blockSize }

    package init() {}

    /// The layout of a plain object with these extents.
    package init(plainSize size: UInt64, extents: [Range<UInt64>]) {
        summary.size = size
        for block in extents.flatMap(Self.blocks) where block >= slots.count {
            slots += repeatElement(Self.freeSlot, count: block - slots.count) + [UInt16(block)]
            summary.overlayBlocks += 1
        }
    }

    /// The blocks that a range of bytes touches.
    static func blocks(of range: Range<UInt64>) -> Range<Int> {
        range.isEmpty ? 0..<0 : Int(range.lowerBound) / blockSize..<(Int(range.upperBound) + blockSize - 1) / blockSize
    }

    /// The slot of each of these blocks.
    func slots(of blocks: Range<Int>) -> [Int?] {
        var found = [Int?](repeating: nil, count: blocks.count)
        for (slot, block) in slots.enumerated() where blocks.contains(Int(block)) {
            found[Int(block) - blocks.lowerBound] = slot
        }
        return found
    }

    private static func byteRanges(of blocks: some Sequence<Int>) -> RangeSet<UInt64> {
        RangeSet(blocks.map { UInt64($0 * blockSize)..<UInt64(($0 + 1) * blockSize) })
    }

    /// The coded blocks, as ranges of the object.
    var codedRanges: RangeSet<UInt64> { Self.byteRanges(of: coded.members) }

    /// Converts byte ranges of the overlay to the byte ranges that clients see.
    func clientRanges(inSlots stored: RangeSet<UInt64>) -> RangeSet<UInt64> {
        let used = stored.ranges.flatMap(Self.blocks).filter { $0 < slots.count && slots[$0] != Self.freeSlot }
        return Self.byteRanges(of: used.map { Int(slots[$0]) })
    }

    // MARK: Reading

    /// Consecutive bytes of the object that are also consecutive where they are stored.
    package struct Piece: Hashable, Sendable {
        /// The position of the shard; nil for the overlay.
        package var position: Int?
        /// The offset in the shard or overlay.
        package var storedOffset: Int
        /// The offset in the object.
        package var offset: Int
        package var length: Int
    }

    /// The parts of a range that hold data, in order.
    package func pieces(of range: Range<UInt64>, dataShards: Int) -> [Piece] {
        let range = range.clamped(to: 0..<summary.size)
        let (blocks, size, chunkSize) = (Self.blocks(of: range), Self.blockSize, summary.chunkSize)
        var pieces: [Piece] = []
        for (block, slot) in zip(blocks, slots(of: blocks)) where slot != nil || coded.contains(block) {
            let start = max(block * size, Int(range.lowerBound))
            var piece = Piece(
                storedOffset: 0, offset: start, length: min((block + 1) * size, Int(range.upperBound)) - start)
            if let slot {
                piece.storedOffset = slot * size + start % size
            } else {
                piece.position = start / chunkSize % dataShards
                piece.storedOffset = start / chunkSize / dataShards * chunkSize + start % chunkSize
            }
            if let last = pieces.last, last.position == piece.position, last.offset + last.length == start,
                last.storedOffset + last.length == piece.storedOffset
            {
                pieces[pieces.count - 1].length += piece.length
            } else {
                pieces.append(piece)
            }
        }
        return pieces
    }

    /// The parts of a range that are not holes, in order.
    package func extents(in range: Range<UInt64>, dataShards: Int) -> [Range<UInt64>] {
        pieces(of: range, dataShards: dataShards).reduce(into: []) { extents, piece in
            let (start, end) = (UInt64(piece.offset), UInt64(piece.offset + piece.length))
            let first = extents.last?.upperBound == start ? extents.removeLast().lowerBound : start
            extents.append(first..<end)
        }
    }
}

/// The stored form. It is one attribute, and continues in a second if it is longer than an attribute may be. Stores
/// read it too; see `VersionAttributes`.
///
/// | bytes | field |
/// |---|---|
/// | 1 | format: 1 |
/// | 8 | size |
/// | 8, 4 | the base's number, or 0, and its chunk size |
/// | 4 | slots in use |
/// | 12, 12 | the version of the last fold, and the client's version before it |
/// | 8 | the newest clone when `ownStripes` began |
/// | 4 + 8n, three times | bitmaps: coded blocks, stale chunks, own stripes |
/// | 4 + 2n | the block in each slot; 0xffff for a free slot |
extension ObjectLayout {
    package static var attribute: Name { VersionAttributes.layout }
    static var continuation: Name { VersionAttributes.layoutContinuation }

    /// Decodes the layout of an object with these attributes; nil for a plain object.
    package init?(attribute: (Name) -> Bytes?) throws(WireError) {
        guard var bytes = attribute(Self.attribute) else { return nil }
        if bytes.count == StorageLimits.attributeValue, let rest = attribute(Self.continuation) {
            bytes = Bytes(bytes.array + rest.array)
        }
        var reader = ByteReader(bytes)
        summary = try Summary(from: &reader)
        newestClone = SnapID(try reader.readU64())
        coded = try BitSet(from: &reader, limit: Self.maxBlocks)
        staleChunks = try BitSet(from: &reader, limit: Self.maxBlocks)
        ownStripes = try BitSet(from: &reader, limit: Self.maxBlocks)
        let stored = try reader.readBytes(atMost: 2 * Self.maxBlocks)
        slots = [UInt16](repeating: 0, count: stored.count / 2)
        slots.withUnsafeMutableBytes { slots in stored[0..<slots.count].withUnsafeBytes { slots.copyMemory(from: $0) } }
        try reader.expectEnd()
        guard coded.isEmpty == (summary.base == nil) else {
            throw WireError("a layout has coded blocks or a base alone")
        }
    }

    /// The values of the attributes.
    package var encoded: (first: Bytes, continuation: Bytes?) {
        let bytes = Bytes.encoding(capacity: 256 + 2 * slots.count) { writer in
            summary.encode(into: &writer)
            writer.writeU64(newestClone.rawValue)
            coded.encode(into: &writer)
            staleChunks.encode(into: &writer)
            ownStripes.encode(into: &writer)
            writer.writeU32(UInt32(2 * slots.count))
            slots.withUnsafeBytes { if !$0.isEmpty { writer.writeRaw($0) } }
        }
        let limit = StorageLimits.attributeValue
        return bytes.count <= limit ? (bytes, nil) : (bytes[0..<limit], bytes[limit..<bytes.count])
    }
}

extension ObjectLayout.Summary {
    /// Decodes the beginning of the layout's first attribute.
    package init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        try self.init(from: &reader)
    }

    fileprivate init(from reader: inout ByteReader) throws(WireError) {
        guard try reader.readU8() == 1 else { throw WireError("a layout has an unknown format") }
        size = try reader.readU64()
        let number = BaseID(rawValue: try reader.readU64())
        base = number == .none ? nil : number
        (chunkSize, overlayBlocks) = (Int(try reader.readU32()), Int(try reader.readU32()))
        (foldVersion, clientVersion) = (try Version(from: &reader), try Version(from: &reader))
        let isChunk = (1...ErasureScheme.chunkSize).contains(chunkSize) && chunkSize % ObjectLayout.blockSize == 0
        guard size <= StorageLimits.objectSize, base == nil || isChunk else {
            throw WireError("a layout has size \(size) and chunks of \(chunkSize) bytes")
        }
    }

    fileprivate func encode(into writer: inout ByteWriter) {
        writer.writeU8(1)
        writer.writeU64(size)
        writer.writeU64(base?.rawValue ?? 0)
        writer.writeU32(UInt32(chunkSize))
        writer.writeU32(UInt32(overlayBlocks))
        foldVersion.encode(into: &writer)
        clientVersion.encode(into: &writer)
    }
}
