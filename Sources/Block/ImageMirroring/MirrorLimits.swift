import RBD

/// The limits and periods of a mirror. The times on which its promise rests are in `MirrorTimes`.
package enum MirrorLimits {
    /// The schedule of images for which there is none.
    package static let defaultSchedule: Schedule = {
        guard let schedule = try? Schedule(seconds: 300, start: nil) else { preconditionFailure("five minutes") }
        return schedule
    }()
    /// The schedules of one pool, namespace or image.
    static let schedules = 64
    /// The rounds that may wait for the other site. A schedule adds none while one waits.
    static let waitingRounds = 8
    /// How many images of a pool or namespace one service copies at a time, and how many it looks at.
    static let (copies, looks) = (4, 16)
    /// How often a service reads the directories of both sites.
    static let pollSeconds = 1
    /// The shortest time between two readings of its own directory. Events in between are handled together.
    static let passMilliseconds = 50
    /// How often a service sends its heartbeat, and asks the voters.
    static let heartbeatSeconds = 10
    /// A service or site that has been silent for this long counts as down.
    package static let silenceSeconds: UInt64 = 30
    /// A service that has been silent for this long is forgotten.
    static let forgetSeconds: UInt64 = 86_400
    /// An image is looked at again after this long, even without a new revision, and sooner after a failure.
    static let (lookSeconds, retrySeconds): (UInt64, UInt64) = (30, 5)
    /// How long a conflict with a command may last before it is reported, and how soon the look is repeated.
    static let (conflictSeconds, conflictRetrySeconds): (UInt64, UInt64) = (10, 2)
    /// How often a copy stores its offset.
    static let checkpointSeconds = 5.0
    /// How long a clone waits for the copy of its parent, before it is copied with all its data.
    static let parentSeconds: UInt64 = 900
    /// How long a promotion waits for the last snapshot of a demoted image, if the copy makes no progress.
    static let demotionSeconds = 60
    /// How long the copy of a removed image stays in the trash.
    static let trashSeconds: UInt32 = 7 * 86_400
    /// The time between two searches for copies whose time in the trash is over.
    static let purgeSeconds = 3600
    /// The length of the problem in a report.
    static let problemLength = 512
}
