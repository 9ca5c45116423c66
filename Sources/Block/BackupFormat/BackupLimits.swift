import Wire

/// The limits of backups.
package enum BackupLimits {
    /// The bytes of an image in one block.
    package static let blockBytes = 2 << 20
    /// The maximum number of data blocks in one backup: 64 TiB. A restore keeps the whole table in memory.
    static let blocks = 1 << 25
    /// The most entries in a page of a table.
    package static let fanOut = 128
    /// The most patches of one block. A restore needs a request for each.
    static let patches = 4
    static let manifestBytes = Int(Int32.max)
    /// The maximum size of a manifest head, which includes the image's metadata.
    static let headBytes = 64 << 20
    /// How much of a manifest is read at first, if only its head is needed.
    static let firstReadBytes = 16 << 10
    /// The maximum size of a commit file or the marker file.
    static let controlFileBytes = 4096
    /// The maximum size of an XML response from an S3 server.
    static let documentBytes = 16 << 20
    package static let nameBytes = 128
    /// How many blocks or requests are in progress at once. This bounds the memory.
    package static var width: Int { HostResources.current.count(perCores: 1, in: 16...64) }
    /// The maximum number of tries for a step that conflicts with other workers.
    static let conflictRetries = 16
    /// The maximum number of unfinished attempts in an image's record.
    static let recordedAttempts = 64
    /// How long health checks report a commit by a copy of the cluster.
    static let findingSeconds: UInt64 = 7 * 86_400
    /// The timeout of one operation on a directory target.
    static let directoryTime = Duration.seconds(120)
    /// How long readers wait for the commit of a manifest.
    static let commitTime = Duration.seconds(5)
    /// How long a cancelled attempt spends on deleting its blocks.
    static let discardTime = Duration.seconds(2)
}
