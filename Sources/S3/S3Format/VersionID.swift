import Storage
import Wire

/// Names one version of an object.
public enum VersionID: Hashable, Sendable, CustomStringConvertible, WireValue {
    /// The version that was written while versioning was off or suspended. A name has at most one.
    case null
    /// A version with its own ID, which is its stamp.
    case numbered(UInt64)

    /// A stamp orders the versions of a name. It holds milliseconds since 1970, followed by this many random bits.
    public static let randomBits: UInt64 = 20

    /// Parses an ID as clients send it.
    public init?(_ text: String) {
        if text == "null" {
            self = .null
        } else {
            guard text.utf8.count == 16, text.allSatisfy(\.isHexDigit), let stamp = UInt64(text, radix: 16) else {
                return nil
            }
            self = .numbered(stamp)
        }
    }

    public var description: String {
        guard case .numbered(let stamp) = self else { return "null" }
        let digits = String(stamp, radix: 16)
        return String(repeating: "0", count: 16 - digits.count) + digits
    }

    /// The omap key of the version's details and inline content, without the byte for the row's kind.
    public func rowName(_ name: Bytes) -> Bytes {
        guard case .numbered(let stamp) = self else { return name }
        return VersionPosition(name, stamp).bytes
    }

    public init(from reader: inout ByteReader) throws(WireError) {
        self = try reader.readOptional { r throws(WireError) in .numbered(try r.readU64()) } ?? .null
    }

    public func encode(into writer: inout ByteWriter) {
        let stamp: UInt64? = if case .numbered(let stamp) = self { stamp } else { nil }
        writer.writeOptional(stamp) { $0.writeU64($1) }
    }
}

/// The position of a version in a listing: by name, and then newest first.
public struct VersionPosition: Hashable, Comparable, Sendable {
    public var name: Bytes
    public var stamp: UInt64

    public init(_ name: Bytes, _ stamp: UInt64) { (self.name, self.stamp) = (name, stamp) }

    /// The position after all versions of a name.
    public init(after name: Bytes) { self.init(name, 0) }

    /// Decodes the key of a `version` row.
    public init(key: Bytes) throws(WireError) {
        guard key.count >= 11 else { throw WireError("a version's key of \(key.count) bytes") }
        var reader = ByteReader(key[key.count - 8..<key.count])
        self.init(key[1..<key.count - 9], ~(try reader.readU64().byteSwapped))
    }

    /// Bytes that sort as positions do, because names contain no NUL.
    public var bytes: Bytes {
        .encoding(capacity: name.count + 9) { writer in
            writer.writeRaw(name)
            writer.writeU8(0)
            writer.writeU64((~stamp).byteSwapped)
        }
    }

    /// The key of the `version` row.
    public var key: Bytes { IndexShardRow.version.key(bytes) }

    /// The key prefix of all `version` rows of a name.
    public static func prefix(_ name: Bytes) -> Bytes { IndexShardRow.version.key(Bytes(name.array + [0])) }

    public static func < (one: VersionPosition, other: VersionPosition) -> Bool {
        one.name == other.name ? one.stamp > other.stamp : one.name < other.name
    }
}

/// The `history` row of an object name. It exists only while the name has `version` rows.
public struct VersionHistory: Hashable, Sendable, WireRecord {
    /// The number of `version` rows.
    public var count: UInt32 = 0
    /// The stamp of the newest `version` row. It is stored because a search would have to skip all removed rows.
    public var topStamp: UInt64 = 0
    /// The stamp of the null version, if it is in a `version` row.
    public var nullStamp: UInt64?

    public init() {}

    public init(fields: inout Fields<Self>) throws(WireError) {
        count = try fields.next(\.count)
        topStamp = try fields.next(\.topStamp)
        nullStamp = try fields.next(\.nullStamp)
    }
}
