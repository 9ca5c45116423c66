import Wire

/// A bucket's metadata. It is an attribute of the object `bucket.NAME`, which is also the first index shard.
public struct BucketRecord: Hashable, Sendable, WireRecord {
    /// The attribute's name.
    public static let attribute: Name = "bucket"

    /// Distinguishes the bucket from earlier ones with the same name.
    public var id: UniqueID
    public var owner: Name
    /// Milliseconds since 1970.
    public var created: UInt64
    /// The location constraint given at creation.
    public var location: String
    public var versioning = Versioning.off
    /// Whether versions can be locked. It cannot be switched off.
    public var hasLock = false
    /// Counts changes of these fields and of the `setting` rows.
    public var changes: UInt64 = 0

    public enum Versioning: UInt8, Sendable { case off, enabled, suspended }

    public init(id: UniqueID, owner: Name, created: UInt64, location: String) {
        (self.id, self.owner, self.created, self.location) = (id, owner, created, location)
    }

    /// The RADOS object that stores a bucket's record.
    public static func object(_ name: Name) -> ObjectName { ObjectName("bucket.\(name)") }

    public init(fields: inout Fields<Self>) throws(WireError) {
        let version = try fields.versioned("a bucket", supported: 2) { .required($0.changes > 0 ? 2 : 1) }
        id = try fields.next(\.id)
        owner = try fields.next(\.owner, atMost: S3FormatLimits.text)
        created = try fields.next(\.created)
        location = try fields.next(\.location, atMost: S3FormatLimits.text)
        guard version >= 2 else { return }
        versioning = try fields.next(\.versioning) { _ in "an unknown state of versioning" }
        hasLock = try fields.next(\.hasLock)
        changes = try fields.next(\.changes)
    }
}

/// A user's storage limits; nil means no limit.
public struct StorageQuota: Hashable, Sendable {
    public var objects: UInt64?
    public var bytes: UInt64?

    public init(objects: UInt64? = nil, bytes: UInt64? = nil) { (self.objects, self.bytes) = (objects, bytes) }
}

/// A user's record, stored as an xattr of the object `user.NAME`. That object's omap lists the user's buckets.
public struct UserRecord: Hashable, Sendable, WireRecord {
    /// The attribute's name.
    public static let attribute: Name = "user"

    public var displayName: String
    /// Milliseconds since 1970.
    public var created: UInt64
    /// The user's access keys.
    public var keys: [String]
    public var quota = StorageQuota()

    public init(displayName: String, created: UInt64, keys: [String]) {
        (self.displayName, self.created, self.keys) = (displayName, created, keys)
    }

    /// The maximum number of access keys of a user.
    public static let keyLimit = 16
    /// The omap key of the user's Swift account metadata, which is stored as `ObjectDetails`.
    public static let metadataKey = Bytes("m")
    private static let objectPrefix = "user."

    /// The RADOS object that stores a user's record.
    public static func object(_ name: Name) -> ObjectName { ObjectName(objectPrefix + name.text) }
    /// The name prefix of user objects.
    public static var prefix: Bytes { Bytes(objectPrefix) }
    /// The user name in a RADOS object's name.
    public static func name(_ object: ObjectName) -> Name? { Name(object.description).dropping(objectPrefix) }

    public init(fields: inout Fields<Self>) throws(WireError) {
        try fields.versioned("a user")
        displayName = try fields.next(\.displayName, atMost: S3FormatLimits.text)
        created = try fields.next(\.created)
        keys = try fields.next(\.keys, atMost: Self.keyLimit, eachAtMost: S3FormatLimits.text)
        quota.objects = try fields.next(\.quota.objects)
        quota.bytes = try fields.next(\.quota.bytes)
    }
}

/// A bucket's entry in its owner's omap. The bucket's own object is authoritative.
public struct OwnedBucket: Hashable, Sendable, WireRecord {
    /// Milliseconds since 1970.
    public var created: UInt64
    /// False while the bucket is being created or removed. Only its own object then shows whether it exists.
    public var isSettled: Bool

    public init(created: UInt64, isSettled: Bool) { (self.created, self.isSettled) = (created, isSettled) }

    public init(fields: inout Fields<Self>) throws(WireError) {
        created = try fields.next(\.created)
        isSettled = try fields.next(\.isSettled)
    }
}

/// An access key's record: an omap entry in one of 256 objects. The secret is stored in plain text, because verifying
/// signatures needs it.
public struct KeyRecord: Hashable, Sendable, CustomStringConvertible, WireRecord {
    public var secret: String
    public var user: Name

    /// Nil for a key with all rights of its user.
    public var scope: KeyScope?

    public init(secret: String, user: Name, scope: KeyScope? = nil) {
        (self.secret, self.user, self.scope) = (secret, user, scope)
    }

    /// Names the user, but not the secret.
    public var description: String { "a key of \(user)" }

    /// The RADOS object whose omap holds an access key.
    public static func object(_ accessKey: String) -> ObjectName {
        let suffix = String(Checksum.crc32c(Bytes(accessKey)) & 0xff, radix: 16)
        return ObjectName("keys.\(suffix.count < 2 ? "0" : "")\(suffix)")
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        let version = try fields.versioned("an access key", supported: 2) { .required($0.scope == nil ? 1 : 2) }
        secret = try fields.next(\.secret, atMost: S3FormatLimits.text)
        user = try fields.next(\.user, atMost: S3FormatLimits.text)
        if version >= 2 { scope = try fields.next(present: \.scope) }
    }
}
