import S3Format
import Wire

/// An object as read from the bucket index.
struct StoredObject: Sendable {
    var entry: ObjectEntry
    /// The encoded entry, which a later change compares to detect a replacement.
    var row: Bytes
    var details: ObjectDetails
    /// The content, if it is stored in the index shard.
    var inlineData: Bytes
    /// The key of an encrypted object. `MasterKeyring.unlock` sets it.
    var key: ObjectKey?
    /// The segments of a Swift large object, once they are resolved. `entry` then has their combined size and ETag.
    var segments: [Segment]?

    /// Whether its content is in other objects.
    var isManifest: Bool { entry.joined != nil || details.segmentPrefix != nil }
}

/// The size and checksum of an object's part.
struct PartSummary: Sendable {
    var size: UInt64
    /// Empty if the part has no checksum.
    var checksum: String
}

/// The metadata, lock and encryption key of a version that is about to be written.
struct VersionDraft: Sendable {
    var details = ObjectDetails()
    var lock = ObjectLock()
    /// When the version expires, in milliseconds since 1970.
    var expires: UInt64?
    var joined: ObjectEntry.Joined?
    /// The key that encrypts the content. `details` holds its wrapped copy.
    var key: ObjectKey?
}

extension ObjectEntry {
    /// Whether clients see an object when this is its newest version.
    func isVisible(at now: S3Timestamp) -> Bool { !isMarker && expires ?? .max > now.milliseconds }

    /// The entry with the size and ETag that clients see.
    var presented: ObjectEntry {
        guard let joined else { return self }
        var entry = self
        (entry.size, entry.tag) = (joined.size, joined.tag)
        return entry
    }
}
