import RBD

/// The limits and intervals of a mirror. The timeouts that guarantee a single writer are in `MirrorTimes`.
package enum MirrorLimits {
    /// The schedule that applies if the user has set none.
    package static let defaultSchedule: Schedule = {
        guard let schedule = try? Schedule(seconds: 300, start: nil) else { preconditionFailure("five minutes") }
        return schedule
    }()
    /// The maximum number of schedules for one pool, namespace or image.
    static let schedules = 64
    /// The maximum number of mirror snapshots that the other site has not copied yet.
    static let waitingRounds = 8
    /// The maximum numbers of concurrent copy jobs and of other concurrent reconciliations, per service and pool or
    /// namespace.
    static let (copies, reconciliations) = (4, 16)
    /// How often a service reads the directories of both sites.
    static let pollSeconds = 1
    /// The minimum interval between two reads of the local directory. Events in between are handled together.
    static let passMilliseconds = 50
    /// How often a service sends its heartbeat, and polls the peer and the witness for fences.
    static let heartbeatSeconds = 10
    /// A service or site that has been silent for this long counts as down.
    package static let silenceSeconds: UInt64 = 30
    /// A service that has had no reply from its own site for this long was suspended or cut off.
    static let interruptionSeconds: UInt64 = 15
    /// A service that has been silent for this long is forgotten.
    static let forgetSeconds: UInt64 = 86_400
    /// The interval between reconciliations of an unchanged image, and the shorter interval after a failure.
    static let (reconcileSeconds, retrySeconds): (UInt64, UInt64) = (30, 5)
    /// How long a conflict with a command may last before it is reported, and the retry interval until then.
    static let (conflictSeconds, conflictRetrySeconds): (UInt64, UInt64) = (10, 2)
    /// How often a copy job stores a checkpoint.
    static let checkpointSeconds = 5.0
    /// How often a copy job checks that the user snapshots of its diff still exist.
    static let confirmSeconds = 1.0
    /// The maximum number of changed ranges that a copy job remembers for a user snapshot.
    static let rememberedRanges = 1 << 20
    /// How long a clone waits for its parent to be copied. After this time, the clone is copied in full.
    static let parentSeconds: UInt64 = 900
    /// How long a promotion waits for the last snapshot of a demoted image, if the copy makes no progress.
    static let demotionSeconds = 60
    /// How long the copy of a removed image stays in the trash.
    static let trashSeconds: UInt32 = 7 * 86_400
    /// How often the trash is checked for expired copies.
    static let purgeSeconds = 3600
    /// The maximum length of the error text in a report.
    static let problemLength = 512
}
