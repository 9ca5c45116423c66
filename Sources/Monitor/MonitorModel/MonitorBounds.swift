import ClusterMap
import Protocol
import Wire

/// All limits of a monitor. `Protocol.MonitorLimits` has the limits of messages.
package enum MonitorBounds {
    /// The maximum number of changes queued while an epoch is being stored. Further commands are refused, and can be
    /// retried.
    package static let waitingChanges = 4096
    /// The maximum number of requests that wait for a query in the background.
    package static let waitingQueries = 1024
    /// The maximum number of OSD and client events that wait for a leader. A client that exceeds this is disconnected.
    package static let waitingEvents = 65536
    /// The maximum size of the input files of queued commands, in bytes. Further commands are refused, and can be
    /// retried.
    package static let waitingInput = 64 << 20
    /// The number of latest replies, over all clients, that are cached in case a command is resent.
    package static let rememberedReplies = 1024
    /// The number of clients that get new tickets per tick when the keys rotate.
    package static let ticketsPerTick = 256
    /// The maximum size of the increments in one map update, in bytes. A larger increment is sent alone.
    package static let updateBytes = 4 << 20
    /// The number of map updates that a lagging subscriber gets at a time. More follow with the next tick.
    package static let updatesPerTurn = 4
    /// A full map is stored in addition to the increment at every multiple of this, so loading a map applies fewer
    /// increments than that.
    package static let epochsBetweenFullMaps: UInt32 = 256
    /// This many of the newest epochs are never dropped.
    package static let newestEpochsKept: UInt32 = 1024
    /// No cluster reaches a newer epoch than this, so an OSD that claims to know one is wrong.
    package static let newestEpoch = Epoch(1 << 31)
    /// The maximum number of epochs that can be declared lost at a time. A larger number is a typing error.
    package static let lostEpochs: UInt32 = 1 << 20
    /// This many more epochs are skipped than are known to be lost, because some OSD may know newer ones.
    package static let epochsLeftOut: UInt32 = 1000
    /// At most this many pool IDs are skipped for lost epochs. No cluster has created more pools.
    static let poolsLeftOut: UInt64 = 1 << 24
    /// The default limit on the PG copies that one `osd balance` moves.
    package static let balanceMoves = 10_000
    /// The maximum number of detail lines under one health check.
    package static let healthDetails = 50
    /// The maximum numbers of images and log lines in one `overview`.
    package static let overviewImages = 200
    package static let overviewLines = 30
    /// The maximum length of a line of a health check, in bytes.
    package static let line = 1024
    /// The maximum number of records that monitors store in addition to the map.
    package static let records = 65536
    /// The maximum size of a record's key or value, in bytes.
    static let record = 1 << 20
    /// The maximum number of `config set` values.
    package static let settings = 4096
    /// The maximum number of blocklisted clients whose addresses are kept.
    package static let blocklistedAddresses = 4096
    /// The maximum number of muted health checks.
    package static let mutes = 256
    /// The maximum number of gateways in the records.
    package static let gateways = 16384
    /// The maximum number of NVMe hosts that have a disk or a key.
    package static let nvmeHosts = 8192
    /// The number of crash reports that are kept.
    package static let crashes = 100
    /// The maximum number of backup and mirror services whose reports are kept.
    static let services = 1024
    /// The maximum numbers of backup targets and of backup schedules.
    package static let (backupTargets, backupSchedules) = (64, 4096)
    /// The maximum sizes of their records, in bytes.
    package static let (backupTarget, backupSchedule) = (512 << 10, 2048)
    /// The maximum number of the dashboard's users.
    package static let dashboardUsers = 256
    /// The maximum sizes of the dashboard's settings, of a password's hash and of the webhook's URL, in bytes.
    package static let (dashboardSettings, passwordHash, webhookURL) = (64 << 10, 256, 2048)
    /// The maximum numbers of receivers of alerts, and of the recipients of one.
    package static let (webhooks, mailRecipients) = (32, 32)
    /// The maximum number of API tokens of one key.
    package static let dashboardTokens = 64
    /// The number of lines stored for each channel of the cluster log.
    package static let logLines: UInt64 = 500
    /// The maximum size of an audited step, and of the report of a job, in bytes.
    package static let auditInput = 128 << 10
    /// The maximum number of log lines that wait for an epoch. Beyond that, the oldest are dropped.
    package static let waitingLines = 100
    /// The maximum length of a monitor's name, in bytes.
    package static let name = MapLimits.monitorName

    /// The maximum number of source PGs merged in one epoch. Clients of the source and target PGs wait during a merge.
    package static let mergesAtATime: UInt32 = 32

    /// Checks the relations between the limits.
    package static func check() {
        precondition(updateBytes < MessageLimits.payload, "a map update must fit a message")
        precondition(waitingInput >= MonitorLimits.input, "one command's file must be allowed to wait")
        precondition(line * healthDetails < MonitorLimits.output, "a check's details must fit a reply")
    }
}

/// The timeouts of a monitor, in milliseconds of its monotonic clock.
package struct MonitorTimes: Hashable, Sendable {
    /// When an OSD is marked down.
    package var failureTimeouts = FailureTimeouts()
    /// An OSD that is down for this long is marked out, so that its data is copied elsewhere; 0 for never.
    package var downOut: UInt64 = 600_000
    /// PGs that are paused for this long, and still not ready to be merged, serve again.
    package var mergeGrace: UInt64 = 3_000
    /// After an aborted merge, the PGs are not paused again for this long.
    package var mergePause: UInt64 = 15_000
    /// How often `MonitorCore.tick` must be called.
    package var tick: UInt64 = 100

    /// The default times.
    package init() {}
}
