import Storage
import Wire

/// Content that no object has any more: a row of the leaf that had its object, until it is removed.
public struct Garbage: Hashable, Sendable {
    /// When it may go: milliseconds since 1970. Who reads it until then comes to its end.
    public var due: UInt64
    public var place: ContentLocation
    /// Bytes of it.
    public var size: UInt64

    /// Content of so many bytes is read by a single request, so nobody is in the midst of it when it goes.
    public static let readAtOnce: UInt64 = 1 << 20
    /// How long larger content stays, in milliseconds.
    public static let patience: UInt64 = 3_600_000

    /// Content that an object has lost just now. Nil when it had none outside its leaf.
    public init?(of entry: ObjectEntry, at now: UInt64) {
        guard entry.place != .leaf else { return nil }
        var isSmall = entry.size <= Self.readAtOnce
        if case .upload = entry.place { isSmall = false }
        self.init(due: now + (isSmall ? 0 : Self.patience), place: entry.place, size: entry.size)
    }

    public init(due: UInt64, place: ContentLocation, size: UInt64) {
        (self.due, self.place, self.size) = (due, place, size)
    }

    /// Its row, sorted by when it is due.
    public var row: KeyValue {
        let key = Bytes.encoding(capacity: 32) { writer in
            writer.writeU8(IndexShardRow.garbage.rawValue)
            writer.writeU64(due.byteSwapped)
            place.encode(into: &writer)
        }
        return KeyValue(key, .encoding(capacity: 8) { $0.writeU64(size) })
    }

    public init(_ row: KeyValue) throws(WireError) {
        var reader = ByteReader(row.key)
        guard try reader.readU8() == IndexShardRow.garbage.rawValue else { throw WireError("a row of another kind") }
        due = try reader.readU64().byteSwapped
        place = try ContentLocation(from: &reader)
        try reader.expectEnd()
        var value = ByteReader(row.value)
        size = try value.readU64()
    }
}
