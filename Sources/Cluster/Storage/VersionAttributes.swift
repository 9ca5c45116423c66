import Wire

/// The attributes of a PG that decide which blocks of a version count as its data. A store reads them to keep its
/// `SpaceCount`s. A value that cannot be decoded has no blocks.
package enum VersionAttributes {
    /// A head's `SnapSet`, or a clone's `CloneRecord`.
    package static var snapshots: Name { "snapset" }
    /// An `ObjectLayout`, and the rest of it if it is longer than an attribute may be.
    package static var layout: Name { "_layout" }
    package static var layoutContinuation: Name { "_layout.1" }

    /// False for most other names, among them that of the attribute which every write sets.
    package static func mayInclude(_ name: Name) -> Bool { name.utf8.count >= 7 }

    package static let blockSize = 4096
    fileprivate static let maxBlocks = Int(StorageLimits.objectSize) / blockSize

    /// The sequence in a head's `snapshots`. One that cannot be decoded counts as newer than all snapshots.
    package static func sequence(in attribute: Bytes?) -> SnapID {
        guard let attribute else { return .none }
        var reader = ByteReader(attribute)
        let found = try? reader.versioned("snapshots", supported: 1) { r, _ throws(WireError) in try r.readU64() }
        return found.map { SnapID($0) } ?? .head
    }
}

/// The blocks in which a version equals the next older one.
package struct InheritedBlocks {
    private var bits = Bytes.empty

    /// Takes the `BlockOverlap` from the attribute `VersionAttributes.snapshots`.
    package init(_ attribute: Bytes?, isHead: Bool) {
        guard let attribute else { return }
        var reader = ByteReader(attribute)
        let found = try? reader.versioned("snapshots", supported: 1) { r, _ throws(WireError) in
            _ = try r.readRaw(isHead ? 8 : 8 * Int(try r.readU32()))
            return try r.readBytes(atMost: VersionAttributes.maxBlocks / 8)
        }
        bits = found ?? .empty
    }

    /// The mask of the 16 blocks of a unit.
    package func mask(ofUnit index: Int) -> UInt16 {
        let low = 2 * index < bits.count ? bits[2 * index] : 0
        let high = 2 * index + 1 < bits.count ? bits[2 * index + 1] : 0
        return UInt16(high) << 8 | UInt16(low)
    }

    /// The indices of the units whose masks differ.
    package func units(differingFrom other: InheritedBlocks) -> [Int] {
        (0..<(max(bits.count, other.bits.count) + 1) / 2).filter { mask(ofUnit: $0) != other.mask(ofUnit: $0) }
    }

    /// The bytes of these blocks of a unit that are not inherited, in an object of this size.
    package func ownBytes(of blocks: UInt16, inUnit index: Int, size: UInt64) -> Int64 {
        Self.bytes(of: blocks & ~mask(ofUnit: index), inUnit: index, size: size)
    }

    /// The bytes of these blocks of a unit, in an object of this size.
    package static func bytes(of own: UInt16, inUnit index: Int, size: UInt64) -> Int64 {
        let blockSize = VersionAttributes.blockSize
        let (last, tail) = Int(clamping: size).quotientAndRemainder(dividingBy: blockSize)
        let isCut = tail > 0 && last / 16 == index && own >> UInt16(last % 16) & 1 == 1
        return Int64(own.nonzeroBitCount * blockSize - (isCut ? blockSize - tail : 0))
    }
}

extension SpaceCount {
    /// The `data` and `coded` of a version in an erasure-coded pool, according to its layout.
    package init(layout: Bytes, continuation: Bytes?, inherited: InheritedBlocks) {
        self.init()
        let isContinued = layout.count == StorageLimits.attributeValue
        var reader = ByteReader(isContinued ? Bytes(joining: [layout, continuation ?? .empty]) : layout)
        try? addLayout(from: &reader, inherited)
    }

    private mutating func addLayout(from reader: inout ByteReader, _ inherited: InheritedBlocks) throws(WireError) {
        func bitmap() throws(WireError) -> Bytes { try reader.readRaw(8 * Int(try reader.readU32())) }
        func number(_ index: Int, in bytes: Bytes) -> UInt16 {
            UInt16(bytes[2 * index + 1]) << 8 | UInt16(bytes[2 * index])
        }
        _ = try reader.readU8()
        let size = try reader.readU64()
        // The rest of the summary, and the newest clone.
        _ = try reader.readRaw(48)
        let codedBlocks = try bitmap()
        _ = (try bitmap(), try bitmap())
        let slots = try reader.readBytes(atMost: 2 * VersionAttributes.maxBlocks)
        for index in 0..<codedBlocks.count / 2 {
            coded += inherited.ownBytes(of: number(index, in: codedBlocks), inUnit: index, size: size)
        }
        data = coded
        for slot in 0..<slots.count / 2 {
            let block = number(slot, in: slots)
            if block != .max { data += inherited.ownBytes(of: 1 << (block % 16), inUnit: Int(block / 16), size: size) }
        }
    }
}
