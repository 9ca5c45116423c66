import Storage
import Wire

/// The blocks of a data object that a cloned image owns. The other blocks are read from its parent.
///
/// This is an attribute of the object, with a bit for each block. An object that does not exist has no blocks of its
/// own, and one without the attribute has them all. The space that the object takes does not matter.
public struct OwnBlocks: Hashable, Sendable {
    /// The block size in bytes.
    public static let block: UInt64 = 4096
    /// The attribute's name.
    public static let attribute: Name = "nacre.own"
    private static let maxBitmapBytes = Int(StorageLimits.objectSize / block / 8)

    /// The object owns no block.
    public static let none = OwnBlocks(isWhole: false, bits: [])
    /// The object owns all blocks.
    public static let whole = OwnBlocks(isWhole: true, bits: [])

    /// True when the object owns every block, however many there are.
    public private(set) var isWhole: Bool
    /// Block n is bit n % 8 of byte n / 8. Trailing zero bytes are omitted. The array is empty if the object owns every
    /// block.
    private var bits: [UInt8]

    private init(isWhole: Bool, bits: [UInt8]) {
        self.isWhole = isWhole
        self.bits = bits
    }

    /// Decodes the attribute.
    public init(attribute: Bytes) throws(WireError) {
        guard attribute.count <= Self.maxBitmapBytes else { throw WireError("own blocks of \(attribute.count * 8)") }
        self.init(isWhole: false, bits: attribute.array)
        while bits.last == 0 { bits.removeLast() }
    }

    /// The value of the attribute. Not used if the object owns every block.
    public var attribute: Bytes { Bytes(bits) }

    public init(from reader: inout ByteReader) throws(WireError) {
        if try reader.readBool() {
            self = .whole
        } else {
            try self.init(attribute: try reader.readBytes(atMost: Self.maxBitmapBytes))
        }
    }

    public func encode(into writer: inout ByteWriter) {
        writer.writeBool(isWhole)
        if !isWhole { writer.writeBytes(attribute) }
    }

    private func ownsBlock(_ block: Int) -> Bool {
        isWhole || (block / 8 < bits.count && bits[block / 8] & (1 << UInt8(block % 8)) != 0)
    }

    /// The blocks that a range of bytes touches.
    private static func blockRange(_ range: Range<UInt64>) -> Range<Int> {
        guard !range.isEmpty else { return 0..<0 }
        return Int(range.lowerBound / block)..<Int((range.upperBound - 1) / block) + 1
    }

    /// True when the object owns every block that a range touches.
    public func contains(_ range: Range<UInt64>) -> Bool { isWhole || Self.blockRange(range).allSatisfy(ownsBlock) }

    /// Marks all blocks that a range touches as owned. True when this changes something.
    @discardableResult
    public mutating func insert(_ range: Range<UInt64>) -> Bool {
        let blocks = Self.blockRange(range)
        guard !isWhole, !blocks.allSatisfy(ownsBlock) else { return false }
        let needed = (blocks.upperBound + 7) / 8
        if bits.count < needed { bits += [UInt8](repeating: 0, count: needed - bits.count) }
        for block in blocks { bits[block / 8] |= 1 << UInt8(block % 8) }
        return true
    }

    /// Adds the blocks that `other` owns.
    public mutating func formUnion(_ other: OwnBlocks) {
        if isWhole || other.isWhole { return self = .whole }
        if bits.count < other.bits.count { bits += [UInt8](repeating: 0, count: other.bits.count - bits.count) }
        for index in other.bits.indices { bits[index] |= other.bits[index] }
    }

    /// Splits a range of bytes into owned and inherited segments, in order.
    public func segments(in range: Range<UInt64>) -> [(range: Range<UInt64>, isOwn: Bool)] {
        guard !range.isEmpty else { return [] }
        if isWhole || bits.isEmpty { return [(range, isWhole)] }
        var result: [(range: Range<UInt64>, isOwn: Bool)] = []
        for block in Self.blockRange(range) {
            let start = UInt64(block) * Self.block
            let part = max(start, range.lowerBound)..<min(start + Self.block, range.upperBound)
            if let last = result.last, last.isOwn == ownsBlock(block) {
                result[result.count - 1].range = last.range.lowerBound..<part.upperBound
            } else {
                result.append((part, ownsBlock(block)))
            }
        }
        return result
    }
}

/// The object class `own`, through which a clone's data objects take ownership of blocks: the input and output of its
/// methods, and the steps that call them.
public enum BlockOwnership {
    public static let className = "own"

    /// Parent data for the blocks from `offset` on, which must be block-aligned. If the data ends within a block, the
    /// rest of that block is zeros.
    public struct Filling: Hashable, Sendable {
        public var offset: UInt64
        public var data: Bytes

        public init(offset: UInt64, data: Bytes) {
            self.offset = offset
            self.data = data
        }
    }

    /// A step that takes ownership of blocks: first those of `fillings`, each with the given content unless it was
    /// already owned, then all that the range touches. Must come before the step that writes the range.
    public static func take(_ range: Range<UInt64>, filling fillings: [Filling] = []) -> ObjectOperation {
        let input = Bytes.encoding(capacity: 32 + fillings.reduce(0) { $0 + $1.data.count + 16 }) { writer in
            writer.writeU64(range.lowerBound)
            writer.writeU64(range.upperBound)
            writer.writeArray(fillings) { writer, filling in
                writer.writeU64(filling.offset)
                writer.writeBytes(filling.data)
            }
        }
        return .call(ClassCall(className, "take", input: input, changes: true))
    }

    /// Decodes the input of `take`.
    public static func decodeTakeInput(by input: Bytes) throws(WireError) -> (range: Range<UInt64>, fillings: [Filling])
    {
        var reader = ByteReader(input)
        let (from, to) = (try reader.readU64(), try reader.readU64())
        guard from <= to else { throw WireError("a range from \(from) to \(to)") }
        try StorageLimits.check(offset: from, length: to - from)
        let fillings = try reader.readArray(atMost: 1024) { r throws(WireError) in
            let filling = Filling(offset: try r.readU64(), data: try r.readBytes(atMost: OperationLimits.classData))
            guard filling.offset % OwnBlocks.block == 0 else { throw WireError("a block at \(filling.offset)") }
            try StorageLimits.check(offset: filling.offset, length: UInt64(filling.data.count))
            return filling
        }
        try reader.expectEnd()
        return (from..<to, fillings)
    }

    /// A step whose output is the object's `OwnBlocks`. ENOENT when there is no object.
    public static let get = ObjectOperation.call(ClassCall(className, "get", input: .empty, changes: false))

    /// Decodes the output of `get`.
    public static func decode(_ output: Bytes) throws(WireError) -> OwnBlocks {
        var reader = ByteReader(output)
        let own = try OwnBlocks(from: &reader)
        try reader.expectEnd()
        return own
    }
}
