import Wire

/// An image's newest backup at a target. It is noted in the image's header, for users who may not read the target.
///
/// The annotation `last_backup_TARGET` has it as JSON, from level 11 on. An empty one means that there is no backup.
/// It says only that the target had the backup at that time, so each display gives the time.
package struct LastBackup: Report, Sendable {
    package let target: String
    /// Both are absent if a backup was begun, but none is noted, as with an earlier release.
    package var name: Name?
    package var time: UInt64?

    package static let prefix = "last_backup_"
    /// The annotation that the first backup to a target creates.
    package static let recordPrefix = "backup_"

    package init(target: String, name: Name? = nil, time: UInt64? = nil) {
        (self.target, self.name, self.time) = (target, name, time)
    }
}
