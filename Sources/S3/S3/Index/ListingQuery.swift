import Protocol
import S3Format
import Storage
import Wire

/// The parameters of a listing.
struct ListingQuery: Sendable {
    var prefix: Name = ""
    /// Names that contain this after the prefix are grouped into common prefixes.
    var delimiter: Name = ""
    /// Lists only names after this one.
    var after = Bytes.empty
    /// The maximum number of names and common prefixes.
    var limit = S3Limits.maxKeysPerRequest

    init(limit: Int = S3Limits.maxKeysPerRequest) { self.limit = limit }

    /// The name up to and including the first delimiter after the prefix; nil if there is no such delimiter.
    func commonPrefix(of name: Bytes) -> Bytes? {
        guard !delimiter.isEmpty else { return nil }
        let (start, length) = (prefix.utf8.count, delimiter.utf8.count)
        guard name.count >= start + length else { return nil }
        return name.withUnsafeBytes { bytes in
            guard bytes.starts(with: prefix.utf8) else { return nil }
            let position = (start...bytes.count - length).first { bytes[$0...].starts(with: delimiter.utf8) }
            return position.map { name[0..<$0 + length] }
        }
    }
}

/// A page of a listing, sorted bytewise by name.
struct ListingPage: Sendable {
    enum Item: Sendable {
        case object(Name, ObjectEntry)
        /// A common prefix, up to a delimiter.
        case prefix(Name)

        var name: Name {
            switch self {
            case .object(let name, _), .prefix(let name): name
            }
        }
    }
    var items: [Item] = []
    /// Whether more items follow.
    var isTruncated = false
}

/// A version or a delete marker, as a listing finds it.
struct ListedVersion: Sendable {
    var name: Bytes
    var entry: ObjectEntry
    /// Whether its name has no newer version.
    var isLatest: Bool

    /// Decodes an `entry` or a `version` row.
    init(_ row: KeyValue) throws(WireError) {
        isLatest = row.key[0] == IndexShardRow.entry.rawValue
        name = isLatest ? IndexShardRow.name(in: row.key) : try VersionPosition(key: row.key).name
        entry = try ObjectEntry(decoding: row.value)
    }

    var position: VersionPosition { VersionPosition(name, entry.stamp) }
}

extension VersionPosition {
    /// The position before all versions of a name.
    init(before name: Bytes) { self.init(name, .max) }
}

struct VersionPage: Sendable {
    var versions: [ListedVersion] = []
    var prefixes: [Name] = []
    /// The last item, if more follow. A common prefix has the stamp 0.
    var next: VersionPosition?
}
