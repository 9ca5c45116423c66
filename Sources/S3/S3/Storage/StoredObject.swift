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
    /// Set once the object is unlocked, if it is encrypted.
    var key: ObjectKey?
    /// Set once a large object is joined. `entry` then has their size and ETag.
    var segments: [Segment]?

    /// Whether its content is in other objects.
    var isManifest: Bool { entry.joined != nil || details.segmentPrefix != nil }
}

/// The size and checksum of an object's part.
struct PartSum: Sendable {
    var size: UInt64
    /// Empty if the part has no checksum.
    var checksum: String
}

/// What a new version gets beside its content.
struct ObjectDraft: Sendable {
    var details = ObjectDetails()
    var lock = ObjectLock()
    /// When it stops being the current one, in milliseconds since 1970.
    var expires: UInt64?
    var joined: ObjectEntry.Joined?
    /// Encrypts the content. `details` has it in wrapped form.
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
