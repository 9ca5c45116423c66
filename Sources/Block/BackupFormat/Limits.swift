/// The limits of backups.
package enum BackupLimits {
    /// The bytes of an image in one block.
    package static let blockBytes = 2 << 20
    /// The most blocks with data in one backup: 64 TiB. A manifest is sealed in one piece of less than 2 GiB.
    static let blocks = 1 << 25
    static let manifestBytes = Int(Int32.max)
    /// The head of a manifest contains the image's metadata.
    static let headBytes = 64 << 20
    /// How much of a manifest is read at first, if only its head is needed.
    static let firstReadBytes = 16 << 10
    /// The most bytes of a commit or the marker.
    static let noteBytes = 4096
    /// The most bytes of an S3 server's document.
    static let documentBytes = 16 << 20
    package static let nameBytes = 128
    /// How many blocks or requests are in progress at once. This bounds the memory.
    package static let width = 16
    /// How often a step is repeated because another worker got ahead.
    static let rounds = 16
    /// How many attempts without a result an image remembers.
    static let recordedAttempts = 64
    /// For how long a foreign commit is reported.
    static let findingSeconds: UInt64 = 7 * 86_400
    /// How long a call of a directory target may take.
    static let directoryTime = Duration.seconds(120)
    /// How long a cancelled attempt spends on deleting its blocks.
    static let discardTime = Duration.seconds(2)
}
