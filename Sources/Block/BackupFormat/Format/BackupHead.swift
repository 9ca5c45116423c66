import Wire

/// The image's size, layout, features and metadata, as stored in a backup.
package struct ImageProperties: Codable, Hashable, Sendable {
    package struct Entry: Codable, Hashable, Sendable {
        package var key: String
        package var value: String

        package init(key: String, value: String) { (self.key, self.value) = (key, value) }
    }

    /// `POOL/[NAMESPACE/]IMAGE` when the backup was made.
    package var name: Name
    package var size: UInt64
    package var order: UInt8 = 22
    package var stripeUnit: UInt64 = 1 << 22
    package var stripeCount: UInt64 = 1
    package var features: [String] = []
    package var dataPool: Name?
    package var metadata: [Entry] = []

    package init(name: Name, size: UInt64) { (self.name, self.size) = (name, size) }
}

/// A group whose images were backed up at the same point in time. Their backups have the same token.
package struct BackedUpGroup: Codable, Hashable, Sendable {
    /// `POOL/[NAMESPACE/]GROUP`.
    package var name: Name
    /// The full names of its images.
    package var images: [Name]

    package init(name: Name, images: [Name]) { (self.name, self.images) = (name, images) }
}

/// The pool or namespace whose images were backed up in one run. Their backups have the same name.
package struct BackedUpPool: Codable, Hashable, Sendable {
    /// `POOL[/NAMESPACE]`.
    package var name: Name
    /// How many images the run should have.
    package var images: Int

    package init(name: Name, images: Int) { (self.name, self.images) = (name, images) }
}

/// The run of a schedule that has made a backup.
package struct ScheduledRun: Codable, Hashable, Sendable {
    /// The schedule's id.
    package var schedule: String
    /// When the run was due, in seconds since 1970.
    package var time: UInt64

    package init(schedule: String, time: UInt64) { (self.schedule, self.time) = (schedule, time) }
}

/// The part of a manifest head that the caller supplies: the backup's name, time and source.
package struct BackupSubject: Codable, Hashable, Sendable {
    package var name: Name
    /// When the backup began, in seconds since 1970.
    package var time: UInt64
    package var image: ImageProperties
    /// The token of the hidden snapshot that was backed up; nil for a user's snapshot.
    package var token: String?
    /// The name of the user's snapshot that was backed up.
    package var snapshot: Name?
    /// When the user's snapshot was taken, in seconds since 1970.
    package var snapshotTime: UInt64?
    package var group: BackedUpGroup?
    package var run: ScheduledRun?
    package var pool: BackedUpPool?
    /// The group that the image was in, if it was backed up alone.
    package var memberOf: Name?
    /// The ids of the image's predecessors. They include the ids of the backups that the image was restored from, the
    /// image's id before a migration, and its id in a mirror.
    package var origins: [String]?

    package init(name: Name, time: UInt64, image: ImageProperties) {
        (self.name, self.time, self.image) = (name, time, image)
    }
}

/// The first part of a manifest: all that a listing needs.
@dynamicMemberLookup
package struct BackupHead: Codable, Hashable, Sendable {
    /// The expiry time of the object lock on one attempt's objects.
    struct Lock: Codable, Hashable, Sendable {
        var number: UInt64
        var until: UInt64
    }

    package var backup: BackupSubject
    /// The manifest's own name at the target, used to reject a manifest that was copied to another path.
    var path: String
    /// The id of the image's first chain. It distinguishes images with the same name, even in copies of one cluster.
    package var id: String
    /// A counter that orders the backups with the same `id`, without relying on a clock.
    package var sequence: UInt64
    package var blockSize: Int
    /// The number of blocks that are not all zeros.
    package var blocks: Int
    /// The bytes of the blocks that this backup has added.
    package var addedBytes: UInt64
    /// The locks of the attempts from the oldest whose blocks it references to this one. Empty without object lock.
    var locks: [Lock]
    /// The most entries in a page of the table; nil if the table has no pages.
    var fanOut: Int?
    /// The SHA-256 of the table; hexadecimal.
    var tableDigest = ""

    package subscript<Value>(dynamicMember path: KeyPath<BackupSubject, Value>) -> Value { backup[keyPath: path] }

    /// When the lock of the oldest block expires; nil without object lock.
    package var lockedUntil: UInt64? { locks.map(\.until).min() }

    /// The image's size in blocks, rounded up.
    var blockCount: UInt64 { (backup.image.size + UInt64(blockSize) - 1) / UInt64(blockSize) }

    /// The byte range of the image that a block covers. The last block may be short.
    package func range(ofBlock index: UInt64) -> Range<UInt64> {
        index * UInt64(blockSize)..<min(backup.image.size, (index + 1) * UInt64(blockSize))
    }
}
