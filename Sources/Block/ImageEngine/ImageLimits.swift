import Protocol
import Wire

/// The limits of images.
public enum ImageLimits {
    /// For how long a session counts as unfit after an OSD has refused its key.
    static let keyRefusalNanoseconds: UInt64 = 15_000_000_000
    /// The maximum length of an image name in bytes.
    public static let nameBytes = FormatLimits.nameBytes
    /// The maximum length of a snapshot name in bytes.
    public static let snapshotNameBytes = FormatLimits.snapshotNameBytes
    /// How long an image holds its writes for a group snapshot, in milliseconds. It then resumes, because the command
    /// may have died.
    public static let holdMilliseconds = 10_000
    /// The time limit for creating a group snapshot, in milliseconds.
    public static let groupSnapshotMilliseconds = 8_000
    /// The maximum number of copy rounds in a migration.
    public static let moveRounds = 8
    /// The maximum number of migrations that are followed to find an image's current location.
    package static let maxMigrationHops = 64
    /// The usual limit on the bytes that a migration copies while writes to the image are held.
    public static let movedAtOnce: UInt64 = 64 << 20
    /// The maximum lengths of a metadata key and value in bytes.
    public static let metadataKeyBytes = FormatLimits.metadataKeyBytes
    public static let metadataValueBytes = FormatLimits.metadataValueBytes
    /// How long a resize or a new snapshot waits for the image's clients to acknowledge it, in milliseconds. This is
    /// longer than the watch timeout of a dead client.
    public static let openersMilliseconds = 40_000
    /// The timeout after which a notification is resent, in milliseconds.
    public static let noticeMilliseconds = 2_000
    /// The notification timeout for clients whose processes seem to have exited, in milliseconds.
    public static let endedNoticeMilliseconds = 300
    /// The timeout for an image's clients to report their statistics, in milliseconds.
    public static let statisticsMilliseconds = 1_000
    /// Shorter waits in the gateway are not recorded.
    static let minRecordedWaitNanoseconds: UInt64 = 1_000_000
    /// The pause before a client that is still opening the image is notified again, in milliseconds.
    public static let noticePauseMilliseconds = 20
    /// How many milliseconds a client has to close an image when a Ceph client wants to write to it. The Ceph client
    /// waits for 5 seconds.
    static let handoverMilliseconds: Int64 = 3_000
    /// How many times a Ceph client that owns an image is asked to release it. A dead client's watch expires before the
    /// last request.
    static let maxReleaseRequests = 20
    /// How many times the header is polled after a release request, `noticePauseMilliseconds` apart, before the request
    /// is repeated.
    static let ownerPolls = 100
    /// How many times a reconnected client polls the header while it waits for a Ceph command that has taken its image.
    static let commandPolls = 250
    /// How many notifications a session may leave unanswered before the removal of its attachment blocklists it.
    package static let fencingNotices = 2
    /// How long a path waits for the host's other paths before it fences them.
    static let pathNoticeMilliseconds: UInt32 = 750
    /// The usual and the longest time for which a path leaves the image to another one that has claimed it.
    static let pathBackoffNanoseconds: ClosedRange<UInt64> = 1_500_000_000...10_000_000_000
    /// The valid image sizes in bytes. Backup tools create empty images and resize them later.
    public static let size = FormatLimits.size
    /// The valid orders. The order is the base-2 logarithm of the object size.
    public static let order = FormatLimits.order
    /// The default order: objects of 4 MiB.
    public static let defaultOrder: UInt8 = 22
    /// The smallest stripe unit, in bytes.
    public static let stripeUnit = FormatLimits.stripeUnit
    /// The valid stripe counts.
    public static let stripeCount = FormatLimits.stripeCount
    /// The maximum size of one read or write in bytes.
    public static let transfer = 32 << 20
    /// The default size in bytes of the all-zero blocks that imports and copies leave unallocated.
    public static let sparseBlock = 4096
    /// How many parts of one request are in progress at a time. A trim of many objects continues as they end.
    public static let partsInFlight = 64
    /// The maximum number of objects in one extent query. A client that needs more sends another query.
    public static let mappedObjects: UInt64 = 4096
    /// The maximum bytes that one extent query covers in a striped image, where all objects must reply first.
    public static let mappedStripes: UInt64 = 1 << 30
    /// Once the objects' replies to an extent query reach this many bytes, no more objects are queried. Each extent
    /// takes 16 bytes.
    public static let extentBytes = 256 << 10
    /// The maximum number of ancestors of a clone.
    public static let depth = 64
    /// The maximum number of objects per layer whose block ownership is cached. Beyond that, the cache is cleared.
    public static let rememberedObjects = 8192
    /// The maximum number of requests in flight from a clone to its ancestors.
    public static let layerQueriesInFlight = 1024
    /// The longest read that uses the parent cache. This bounds the time under its lock, and keeps bulk copies out.
    static let cachedReadBytes: UInt32 = 256 << 10
    /// For how long after it was sent an answered read allows its session hits in the parent cache.
    static let cacheConfirmationNanoseconds: UInt64 = 1_000_000_000
    /// The first and the longest delay until a parent that was not stable is checked again.
    static let stabilityCheckNanoseconds: ClosedRange<UInt64> = 100_000_000...30_000_000_000
    /// The largest gap in bytes that is read needlessly to save a request.
    public static let readThrough: UInt64 = 64 << 10
    /// How many bytes a flatten copies at a time, for each object that it works on.
    public static let copiedBytes: UInt64 = 1 << 20
    /// How many bytes of objects a flatten works on before it checks whether others want to change the image.
    package static let flattenBatchBytes: UInt64 = 64 << 20
    /// How many objects of a deleted parent are searched for unreadable data before that data is freed.
    package static let reclaimBatchObjects = 256
    /// The average rate at which a deleted parent is searched again only because a clone is open.
    package static let reclaimObjectsPerSecond = 8
    /// The removal of a clone frees data only in deleted parents with at most this many other clones. Otherwise,
    /// removing all clones would take quadratic time.
    package static let reclaimSiblings: UInt32 = 8
    /// The maximum bytes of zeros in flight for an image, beyond one part. A write-zeroes request carries no data, so
    /// nothing else throttles it, and other clients' writes wait behind it.
    public static let zerosInFlight = 32 << 20
    /// How many parts of trims an image has in progress while other requests wait.
    public static let trimsInFlight = 8
    /// The watch timeout in milliseconds.
    public static let watchTimeoutMilliseconds: UInt32 = 30_000
    /// How often an open image renews its watch and checks its header, even without notifications, in milliseconds.
    public static let renewalMilliseconds = 5_000
    /// How long a resize or rollback may keep changing data after its last acknowledged lease renewal, in milliseconds.
    /// All requests started by then must complete before its watch expires.
    public static let leaseMilliseconds = 10_000
    /// How long a command waits for another command's lease, and how often it checks, in milliseconds.
    public static let leaseWaitMilliseconds = 10_000
    static let leasePollMilliseconds = 50
    /// After how many seconds a command that copies data briefly yields the lease.
    package static let leaseYieldSeconds: UInt32 = 1
    /// For how many seconds a client is blocklisted if it held a lease, or had an image open, when its watch expired.
    /// This is longer than any machine is suspended before it resends its requests.
    public static let exclusionSeconds: UInt64 = 366 * 86_400
    /// For how many seconds a client is blocklisted if its process has certainly ended. This is longer than the network
    /// keeps its messages.
    public static let endedExclusionSeconds: UInt64 = 3600
    /// The delay before a takeover is retried, in milliseconds.
    public static let retryMilliseconds = 500
    /// The maximum number of open-handle records without a watch in a header. They belong to suspended or dead clients.
    /// The next client that opens the image blocklists the excess clients.
    public static let silentOpeners = 64
    /// How long commands wait for a disconnected client before they take its image over, in seconds. A gateway restarts
    /// within this time.
    package static let returnSeconds: UInt64 = 10
    /// How many times a metadata change is tried again after it has lost a race.
    public static let attempts = 16
    /// How often gateways check for due schedules, in seconds.
    public static let scheduleCheckSeconds = 60
    package static let maxScheduleIntervalSeconds: UInt64 = 366 * 86_400
    /// The heartbeat interval of a gateway that executes a scheduled run, and the timeout after which another gateway
    /// takes over. Both in seconds.
    package static let scheduleHeartbeatSeconds = 30
    package static let scheduleTimeoutSeconds: UInt64 = 120
    /// How many characters of a failed run's error are kept.
    package static let scheduleErrorLength = 256
    /// How many snapshots of an image a schedule may keep. The rest are left for users and copies.
    public static let scheduledSnapshots = SnapLimits.contextSnaps * 3 / 4
    /// The page size for listing the image directory.
    public static let listing: UInt32 = 1024

    /// Ends the program when the limits contradict each other.
    static func check() {
        precondition(MirrorTimes.leaseSeconds < MirrorTimes.fenceSeconds, "a vote outlasts a forced promotion")
        precondition(renewalMilliseconds * 4 <= Int(watchTimeoutMilliseconds), "a watch must survive lost renewals")
        precondition(
            renewalMilliseconds < leaseMilliseconds && leaseMilliseconds * 2 <= Int(watchTimeoutMilliseconds),
            "a lease must be renewed before its holder stops, and its holder must stop long before another has it")
        precondition(
            noticeMilliseconds + renewalMilliseconds < leaseMilliseconds,
            "a lease must be renewed between two notices")
        precondition(
            openersMilliseconds > Int(watchTimeoutMilliseconds),
            "a dead client must not make a resize or a snapshot fail")
        precondition(groupSnapshotMilliseconds < holdMilliseconds, "no image may go on before all have the snapshot")
        precondition(
            leaseWaitMilliseconds >= 5000 * Int(leaseYieldSeconds),
            "a waiting command must find the lease free now and then")
        precondition(transfer >= 1 << Int(order.upperBound), "a whole object must fit into one transfer")
        precondition(nameBytes > 0, "image names need room")
        precondition(
            scheduleHeartbeatSeconds * 3 < Int(scheduleTimeoutSeconds), "a run must survive lost heartbeats")
    }
}
