import Storage
import Wire

/// The keys with which `ImageIndex` lists the head of an image's data object.
///
/// | key | value |
/// |---|---|
/// | `I` family, position | the sequence (u64) |
/// | `J` family, sequence (u64), position; only with a sequence | nothing |
///
/// The *family* is the pool, and the escaped name up to its last dot, followed by 0 0. The *position* is the reversed
/// hash, and the rest of the object's key. The *sequence* is the newest snapshot that a writer of the object has known.
package struct IndexEntry {
    /// A name is indexed if it contains this.
    private static let mark = Array("rbd_data.".utf8)
    private static let dot = UInt8(ascii: "."), poolEnd = 9, hashLength = 4

    private let family: Bytes, position: Bytes
    private let sequence: SnapID

    /// Nil for an object that is not indexed. `key` is the key of its record.
    package init?(_ id: ObjectID, key: Bytes, sequence: SnapID) {
        guard id.snap == .head, id.pool.poolOfShards == nil, Self.isIndexed(id.name.bytes),
            let dot = id.name.bytes.lastIndex(of: Self.dot)
        else { return nil }
        let name = Bytes(Array(id.name.bytes[...dot]))
        family = Self.family(name, in: id.pool)
        let rest = key[StoreKeys.nameOffset + StoreKeys.escaped(name).count..<key.count]
        position = Bytes(joining: [key[Self.poolEnd..<StoreKeys.nameOffset], rest])
        self.sequence = sequence
    }

    private static func isIndexed(_ name: [UInt8]) -> Bool {
        name.indices.contains { name[$0] == mark[0] && name[$0...].starts(with: mark) }
    }

    private static func family(_ name: Bytes, in pool: PoolID) -> Bytes {
        .encoding(capacity: name.count + 16) { writer in
            StoreKeys.write(pool, into: &writer)
            writer.writeRaw(StoreKeys.escaped(name))
            writer.writeU16(0)
        }
    }

    /// The family that a prefix names; nil if names with that prefix may be in no family.
    static func family(ofPrefix prefix: Bytes, in pool: PoolID) -> Bytes? {
        let name = prefix.array
        return name.last == dot && isIndexed(name) && pool.poolOfShards == nil ? family(prefix, in: pool) : nil
    }

    /// What the keys `I` of a family begin with.
    static func start(of family: Bytes) -> Bytes { Bytes(joining: [Bytes([StoreKeys.indexTag]), family]) }

    /// What the keys `J` of a family begin with.
    static func startOfChanges(of family: Bytes) -> Bytes { Bytes(joining: [Bytes([StoreKeys.changeTag]), family]) }

    static func encoded(_ sequence: SnapID) -> Bytes {
        .encoding(capacity: 8) { $0.writeU64(sequence.rawValue.byteSwapped) }
    }

    static func sequence(in bytes: Bytes) throws(WireError) -> SnapID {
        var reader = ByteReader(bytes)
        return SnapID(try reader.readU64().byteSwapped)
    }

    /// The object at a position of a family.
    static func object(at position: Bytes, in family: Bytes) throws(WireError) -> ObjectID {
        guard position.count > hashLength else { throw WireError("an index entry without a name") }
        let (pool, name) = (family[0..<poolEnd - 1], family[poolEnd - 1..<family.count - 2])
        let (hash, rest) = (position[0..<hashLength], position[hashLength..<position.count])
        return try StoreKeys.objectID(Bytes(joining: [Bytes([StoreKeys.objectTag]), pool, hash, name, rest]))
    }

    package var keys: [KeyValue] {
        let value = Self.encoded(sequence), all = KeyValue(Bytes(joining: [Self.start(of: family), position]), value)
        guard sequence != .none else { return [all] }
        return [all, KeyValue(Bytes(joining: [Self.startOfChanges(of: family), value, position]), .empty)]
    }
}

extension ObjectRecord {
    /// For a head: the newest snapshot that a writer has known.
    package var snapSequence: SnapID { VersionAttributes.sequence(in: attribute(VersionAttributes.snapshots)) }
}
