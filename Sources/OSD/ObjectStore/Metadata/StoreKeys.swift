import Storage
import Wire

/// The keys of the metadata store. The first byte is the kind. Numbers are big-endian, so that keys sort by number.
///
/// | key | value |
/// |---|---|
/// | `O` pool, reversed hash, escaped name, snapshot | `ObjectRecord` |
/// | `U` object number, index of the unit (u32) | `UnitRecord` |
/// | `X` as `O` without the snapshot, index of the unit (u16), slot (u16) | format 8: a `UnitRecord` that clones share; see `RecordSharer` |
/// | `M` object number, key | omap value |
/// | `Q` pool (u64), first bits of the reversed hash (u16) | format 8: `SpaceCount`; see `SpaceLedger` |
/// | `K` | format 8: the `O` key up to which objects are counted; nothing once all are |
/// | `I`, `J` | format 8: the data objects of images; see `IndexEntry` |
/// | `A` number of a page (u32) | format 6: `MapPage` |
/// | `B` unit number (u32) | format 7: its loose blocks; see `MapPage` |
/// | `Y` | format 7: nothing; see `MapBacklog` |
/// | `Z` pool (u64) | format 7: see `CompressedTotals` |
/// | `R` unit number (u32), for a part of it a byte as in `UnitRecord` | format 5: its number of references (u32), if more than one |
/// | `V` | format 6: how much of the map is stored; see `FormatConversion` |
/// | `N` as `O`, for a version that was removed | format 6: nothing; see `Coalescing` |
/// | `H` number of a range of units (u32) | nothing: it is a hole |
/// | `L` number of a journal segment (u64) | its blocks that are not at their final location: `DeferredBlocks` |
/// | `D` number of a block in the file (u64) | nothing: its newest content is lost |
/// | `C` number of a block in the file (u64) | nothing: the file was truncated there |
/// | `P` pool | format 7: what all objects were listed for, or nothing; see `RewriteGoal` |
/// | `W` as `O`, for a head | format 7: nothing: the rewriter has to examine the object |
/// | `T` as `O`, for a head | format 7: fingerprints (u64) of data that did not compress; see `RewriteJob` |
/// | `S` | `Binding`: the store that these keys belong to |
/// | `E` | the newest epoch that the owner has known (u32), its checksum (u32), and from level 11 on its level (u8) |
/// | `G` pool, seed, key | value of a PG |
///
/// Objects are in the order of `ObjectID`, so a PG is one range. In names, the byte 0 is written as 0 255 and the end
/// as 0 0, so that a name sorts before longer names that begin with it.
package enum StoreKeys {
    package static let objectTag = UInt8(ascii: "O")
    package static let unitTag = UInt8(ascii: "U")
    package static let sharedRecordTag = UInt8(ascii: "X")
    package static let countTag = UInt8(ascii: "Q")
    package static let countedTag = UInt8(ascii: "K")
    static let counted = Bytes([countedTag])
    package static let indexTag = UInt8(ascii: "I")
    package static let changeTag = UInt8(ascii: "J")
    package static let omapTag = UInt8(ascii: "M")
    package static let referencesTag = UInt8(ascii: "R")
    package static let pgTag = UInt8(ascii: "G")
    package static let holeTag = UInt8(ascii: "H")
    package static let looseTag = UInt8(ascii: "B")
    package static let totalsTag = UInt8(ascii: "Z")
    package static let staleMapTag = UInt8(ascii: "Y")
    static let staleMap = Bytes([staleMapTag])
    package static let pageTag = UInt8(ascii: "A")
    static let coalescingTag = UInt8(ascii: "N")
    static let conversionTag = UInt8(ascii: "V")
    static let conversion = Bytes([conversionTag])
    static let segmentTag = UInt8(ascii: "L")
    static let lostTag = UInt8(ascii: "D")
    static let truncationTag = UInt8(ascii: "C")
    static let policyTag = UInt8(ascii: "P")
    static let rewriteTag = UInt8(ascii: "W")
    static let rejectionsTag = UInt8(ascii: "T")
    static let bindingTag = UInt8(ascii: "S")
    static let binding = Bytes([bindingTag])
    static let epochTag = UInt8(ascii: "E")
    static let epoch = Bytes([epochTag])
    /// The first bytes of all kinds of keys.
    package static let tags = [
        bindingTag, epochTag, holeTag, segmentTag, lostTag, truncationTag, objectTag, unitTag, omapTag, referencesTag,
        pgTag, pageTag, coalescingTag, conversionTag, looseTag, totalsTag, staleMapTag,
        policyTag, rewriteTag, rejectionsTag, sharedRecordTag, countTag, countedTag, indexTag, changeTag,
    ]

    private static func makeKey(_ tag: UInt8, _ capacity: Int, _ body: (inout ByteWriter) -> Void) -> Bytes {
        Bytes.encoding(capacity: capacity) { writer in
            writer.writeU8(tag)
            body(&writer)
        }
    }

    static func write(_ pool: PoolID, into writer: inout ByteWriter) {
        // Flipping the sign bit makes negative numbers sort before positive ones.
        writer.writeU64((UInt64(bitPattern: pool.rawValue) ^ (1 << 63)).byteSwapped)
    }

    package static func object(_ id: ObjectID) -> Bytes {
        makeKey(objectTag, 32 + id.name.bytes.count) { writer in
            write(id.pool, into: &writer)
            writer.writeU32(id.reversedHash.byteSwapped)
            if id.name.bytes.contains(0) {
                for byte in id.name.bytes {
                    writer.writeU8(byte)
                    if byte == 0 { writer.writeU8(255) }
                }
            } else {
                id.name.bytes.withUnsafeBytes { writer.writeRaw($0) }
            }
            writer.writeU16(0)
            writer.writeU64(id.snap.rawValue.byteSwapped)
        }
    }

    /// Escapes a name or name prefix, as in an object's key.
    static func escaped(_ name: Bytes) -> Bytes {
        guard name.array.contains(0) else { return name }
        return Bytes(name.array.flatMap { $0 == 0 ? [0, 255] : [$0] })
    }

    /// Bytes before the name in an object's key.
    static let nameOffset = 13

    /// Whether the name in an object's key begins with `prefix`, which must be escaped.
    static func hasName(_ key: Bytes, beginningWith prefix: Bytes) -> Bool {
        let end = nameOffset + prefix.count
        return key.count >= end && key[nameOffset..<end] == prefix
    }

    /// Decodes a key built by `object`.
    package static func objectID(_ key: Bytes) throws(WireError) -> ObjectID {
        var reader = ByteReader(key)
        _ = try reader.readU8()
        let pool = PoolID(Int64(bitPattern: try reader.readU64().byteSwapped ^ (1 << 63)))
        let hash = try reader.readU32().byteSwapped.bitReversed
        var name: [UInt8] = []
        while true {
            let byte = try reader.readU8()
            if byte == 0, try reader.readU8() == 0 { break }
            name.append(byte)
        }
        let snap = SnapID(try reader.readU64().byteSwapped)
        guard let name = ObjectName(name) else { throw WireError("object key with a name of \(name.count) bytes") }
        return ObjectID(pool: pool, hash: hash, name: name, snap: snap)
    }

    /// The first key that an object of the range can have, and the first after all of them.
    static func bounds(_ range: ObjectRange) -> (Bytes, Bytes) {
        let lower = makeKey(objectTag, 16) { writer in
            write(range.pool, into: &writer)
            writer.writeU32(range.firstReversedHash.byteSwapped)
        }
        let last = range.lastReversedHash
        guard last < .max else {
            return (lower, end(ofPrefix: makeKey(objectTag, 16) { write(range.pool, into: &$0) }))
        }
        let upper = makeKey(objectTag, 16) { writer in
            write(range.pool, into: &writer)
            writer.writeU32((last + 1).byteSwapped)
        }
        return (lower, upper)
    }

    static func unit(_ object: UInt64, _ index: UInt32) -> Bytes {
        .encoding(capacity: 13) { writeUnit(object, index, into: &$0) }
    }

    static func writeUnit(_ object: UInt64, _ index: UInt32, into writer: inout ByteWriter) {
        writer.writeU8(unitTag)
        writer.writeU64(object.byteSwapped)
        writer.writeU32(index.byteSwapped)
    }

    /// The unit index in a key built by `unit`.
    package static func unitIndex(_ key: Bytes) throws(WireError) -> Int {
        var reader = ByteReader(key)
        _ = try reader.readRaw(9)
        return Int(try reader.readU32().byteSwapped)
    }

    /// The object number in a key built by `unit`.
    package static func objectNumber(_ key: Bytes) throws(WireError) -> UInt64 {
        var reader = ByteReader(key)
        _ = try reader.readU8()
        return try reader.readU64().byteSwapped
    }

    /// The bytes of a key built by `unit`.
    static let unitKeyLength = 13

    /// What the keys of an object's shared records begin with, given the key of any of its versions.
    static func sharedRecords(_ version: Bytes) -> Bytes {
        retagged(version[0..<version.count - 8], as: sharedRecordTag)
    }

    package static func sharedRecord(_ version: Bytes, _ slot: RecordSlot) -> Bytes {
        makeKey(sharedRecordTag, version.count) { writer in
            writer.writeRaw(version[1..<version.count - 8])
            writer.writeU16(UInt16(slot.index).byteSwapped)
            writer.writeU16(slot.number.byteSwapped)
        }
    }

    /// Decodes a key built by `sharedRecord`.
    package static func decodeSharedRecord(_ key: Bytes) throws(WireError) -> (head: ObjectID, slot: RecordSlot) {
        let end = max(0, key.count - 4)
        var reader = ByteReader(key[end..<key.count])
        let slot = RecordSlot(index: Int(try reader.readU16().byteSwapped), number: try reader.readU16().byteSwapped)
        return (try objectID(Bytes(joining: [key[0..<end], Bytes(repeating: 0, count: 8)])).head, slot)
    }

    static func referenceCount(_ extent: UnitExtent) -> Bytes {
        makeKey(referencesTag, 6) { writer in
            writer.writeU32(extent.unit.byteSwapped)
            if extent.isPart { writer.writeU8(extent.part) }
        }
    }

    /// The extent in a key built by `referenceCount`.
    package static func referencedExtent(_ key: Bytes) throws(WireError) -> UnitExtent {
        var reader = ByteReader(key)
        _ = try reader.readU8()
        let unit = try reader.readU32().byteSwapped
        guard reader.remaining > 0 else { return UnitExtent(unit: unit) }
        let extent = try UnitExtent(unit: unit, part: try reader.readU8())
        try reader.expectEnd()
        return extent
    }

    static func looseBlocks(_ unit: UInt32) -> Bytes { .encoding(capacity: 5) { writeLooseBlocks(unit, into: &$0) } }

    static func writeLooseBlocks(_ unit: UInt32, into writer: inout ByteWriter) {
        writer.writeU8(looseTag)
        writer.writeU32(unit.byteSwapped)
    }

    static func compressedTotals(_ pool: PoolID) -> Bytes {
        makeKey(totalsTag, 9) { $0.writeU64(UInt64(bitPattern: pool.rawValue).byteSwapped) }
    }

    static func page(_ number: UInt32) -> Bytes { .encoding(capacity: 5) { writePage(number, into: &$0) } }

    static func writePage(_ number: UInt32, into writer: inout ByteWriter) {
        writer.writeU8(pageTag)
        writer.writeU32(number.byteSwapped)
    }

    /// Builds the key from the object key of the removed version. `objectID` decodes both kinds.
    static func coalescingJob(_ object: Bytes) -> Bytes { retagged(object, as: coalescingTag) }

    static func rewrite(_ head: ObjectID) -> Bytes { retagged(object(head), as: rewriteTag) }

    static func rejections(_ head: ObjectID) -> Bytes { retagged(object(head), as: rejectionsTag) }

    static func retagged(_ key: Bytes, as tag: UInt8) -> Bytes {
        makeKey(tag, key.count) { $0.writeRaw(key[1..<key.count]) }
    }

    static func policy(_ pool: PoolID) -> Bytes {
        makeKey(policyTag, 9) { $0.writeU64(UInt64(bitPattern: pool.rawValue).byteSwapped) }
    }

    static func hole(_ hole: UInt32) -> Bytes {
        makeKey(holeTag, 5) { $0.writeU32(hole.byteSwapped) }
    }

    static func segment(_ number: UInt64) -> Bytes {
        makeKey(segmentTag, 9) { $0.writeU64(number.byteSwapped) }
    }

    static func lostBlock(_ block: UInt64) -> Bytes {
        makeKey(lostTag, 9) { $0.writeU64(block.byteSwapped) }
    }

    static func truncation(_ block: UInt64) -> Bytes {
        makeKey(truncationTag, 9) { $0.writeU64(block.byteSwapped) }
    }

    /// The number in a key built by `segment`, `lostBlock` or `truncation`.
    static func decodeNumber64(_ key: Bytes) throws(WireError) -> UInt64 {
        var reader = ByteReader(key)
        _ = try reader.readU8()
        return try reader.readU64().byteSwapped
    }

    /// The number in a key built by `hole` or `page`.
    package static func decodeNumber32(_ key: Bytes) throws(WireError) -> UInt32 {
        var reader = ByteReader(key)
        _ = try reader.readU8()
        return try reader.readU32().byteSwapped
    }

    static func omap(_ object: UInt64, _ key: Bytes) -> Bytes {
        .encoding(capacity: 9 + key.count) { writeOmap(object, key, into: &$0) }
    }

    static func writeOmap(_ object: UInt64, _ key: Bytes, into writer: inout ByteWriter) {
        writer.writeU8(omapTag)
        writer.writeU64(object.byteSwapped)
        writer.writeRaw(key)
    }

    /// The length of the store's prefix on an omap key.
    static let omapPrefixLength = 9

    package static func group(_ pg: PGID, _ key: Bytes) -> Bytes {
        .encoding(capacity: 13 + key.count) { writePGKey(pg, key, into: &$0) }
    }

    static func writePGKey(_ pg: PGID, _ key: Bytes, into writer: inout ByteWriter) {
        writer.writeU8(pgTag)
        write(pg.pool, into: &writer)
        writer.writeU32(pg.seed.byteSwapped)
        writer.writeRaw(key)
    }

    /// The length of the store's prefix on a PG key.
    static let pgPrefixLength = 13

    package static func pgID(_ key: Bytes) throws(WireError) -> PGID {
        var reader = ByteReader(key)
        _ = try reader.readU8()
        let pool = PoolID(Int64(bitPattern: try reader.readU64().byteSwapped ^ (1 << 63)))
        return PGID(pool: pool, seed: try reader.readU32().byteSwapped)
    }

    /// The first key after all keys that begin with `prefix`: the prefix plus one, with carry.
    package static func end(ofPrefix prefix: Bytes) -> Bytes {
        var bytes = prefix.array
        while let last = bytes.last {
            if last < 255 {
                bytes[bytes.count - 1] = last + 1
                break
            }
            bytes.removeLast()
        }
        return Bytes(bytes)
    }
}

/// Binds the metadata store to the device. It is written with every checkpoint's keys, before the superblock says that
/// they are there. It detects a metadata store that belongs to another store, or is an old copy.
///
/// | bytes | what |
/// |---|---|
/// | 16 | store |
/// | 8 | LSN of the first record whose changes these keys may lack |
struct Binding: Equatable {
    var store: UniqueID
    var lsn: UInt64

    init(store: UniqueID, lsn: UInt64) {
        self.store = store
        self.lsn = lsn
    }

    init(_ bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        store = try UniqueID(from: &reader)
        lsn = try reader.readU64()
        try reader.expectEnd()
    }

    func encoded() -> Bytes {
        Bytes.encoding(capacity: 24) { writer in
            store.encode(into: &writer)
            writer.writeU64(lsn)
        }
    }
}
