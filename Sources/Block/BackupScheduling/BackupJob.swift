import Backups
import RBD
import Reports
import Wire

/// One image or group that a schedule backs up, with its progress. Services claim each job separately.
package struct BackupJob: Sendable {
    /// The image or the group, by its current name.
    package let spec: ImageSpec
    package let isGroup: Bool
    /// The number of images in the job.
    let imageCount: Int
    /// Identifies the job within its schedule.
    let key: String
    let stored: StoredSchedule
    /// The result of the last complete run.
    package let outcome: BackupOutcome?

    package var progress: ScheduleProgress { stored.record }
    var scope: BackupScope { isGroup ? .group(spec) : .image(spec) }
    package var label: String { isGroup ? "group \(spec)" : spec.description }
}

/// The newest backups and the problems after a complete run. It is stored, so that every service can report it.
package struct BackupOutcome: Report, Hashable, Sendable {
    package struct NewestBackup: Codable, Hashable, Sendable {
        package var image: String
        /// The time of its newest backup, in seconds since 1970.
        package var time: UInt64

        package init(image: String, time: UInt64) { (self.image, self.time) = (image, time) }
    }

    package var newest: [NewestBackup] = []
    package var problems: [ServiceReport.Problem] = []
    /// The scheduled time of the last run that has found all blocks intact.
    package var verified: UInt64?

    package init() {}
}
