import Wire

/// A schedule of backups, as the monitors keep it.
package struct BackupScheduleRecord: Report, Hashable, Sendable {
    /// An image or a group.
    package struct Subject: Codable, Hashable, Sendable {
        package var isGroup: Bool
        /// The schedule tracks this ID, so it survives a rename.
        package var id: String
        /// The name when the schedule was added. It is the fallback if the ID no longer exists, as after a migration or
        /// a restore.
        package var name: Name

        package init(isGroup: Bool, id: String, name: Name) { (self.isGroup, self.id, self.name) = (isGroup, id, name) }
    }

    /// Hexadecimal digits that the monitors choose.
    package var id = ""
    /// The name of the target.
    package var target: String
    package var poolId: Int64
    /// The pool's current name, which the monitors fill in.
    package var pool: Name
    package var namespace: Name
    /// Nil for all images of the pool or namespace.
    package var subject: Subject?
    /// `1d`, `12h` or `30m`.
    package var interval: String
    /// A time of day, such as `14:00:00+00:00`.
    package var startTime: String?
    /// The retention policy, such as `7d,4w,12m`.
    package var keep: String
    /// After how many seconds the backups of a removed image are removed; nil keeps them.
    package var keepRemovedSeconds: UInt64?
    /// The seconds between two checks of all blocks; nil for none.
    package var verifySeconds: UInt64?
    /// When the schedule was added, in seconds since 1970.
    package var since: UInt64 = 0

    package init(
        target: String, poolId: Int64, pool: Name, namespace: Name, subject: Subject?, interval: String,
        startTime: String?, keep: String
    ) {
        (self.target, self.poolId, self.pool, self.namespace) = (target, poolId, pool, namespace)
        (self.subject, self.interval, self.startTime, self.keep) = (subject, interval, startTime, keep)
    }

    /// Whether both back up the same thing to the same target.
    package func hasSameSubjectAndTarget(with other: Self) -> Bool {
        (target, poolId, namespace) == (other.target, other.poolId, other.namespace)
            && subject?.id == other.subject?.id && subject?.isGroup == other.subject?.isGroup
    }
}
