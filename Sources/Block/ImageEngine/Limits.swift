import Protocol
import Wire

/// The limits of images, in one place.
public enum ImageLimits {
    /// Bytes of an image's name.
    public static let nameBytes = FormatLimits.nameBytes
    /// Bytes of a snapshot's name.
    public static let snapshotNameBytes = FormatLimits.snapshotNameBytes
    /// How long an image begins no changes when it gets a snapshot together with others, in milliseconds. Then it goes
    /// on, for who makes the snapshot may have died.
    public static let holdMilliseconds = 10_000
    /// How many milliseconds it may take to make such a snapshot.
    public static let togetherMilliseconds = 8_000
    /// How many times changed data is copied, at most, while an image is moved.
    public static let moveRounds = 8
    /// How many moves of one image are followed to its present place.
    package static let movesFollowed = 64
    /// How many bytes are copied, as a rule, while no client may change an image that is being moved.
    public static let movedAtOnce: UInt64 = 64 << 20
    /// Bytes of a key of metadata, and of a value.
    public static let metadataKeyBytes = FormatLimits.metadataKeyBytes
    public static let metadataValueBytes = FormatLimits.metadataValueBytes
    /// How long a resize or a new snapshot waits for those who have the image open to go by it, in milliseconds: longer
    /// than the watch of one that died.
    public static let openersMilliseconds = 40_000
    /// After how many milliseconds without an answer they are told again.
    public static let noticeMilliseconds = 2_000
    /// The same for those whose processes seem to have ended.
    public static let endedNoticeMilliseconds = 300
    /// How many milliseconds clients that have an image open get to report its statistics.
    public static let statisticsMilliseconds = 1_000
    /// Shorter waits in the gateway are not noted.
    static let notedNanoseconds: UInt64 = 1_000_000
    /// How long is waited before who is just opening the image is told again, in milliseconds.
    public static let noticePauseMilliseconds = 20
    /// How many milliseconds the client of an image has to leave it when a client of Ceph's wants to change it. That
    /// one waits for 5 seconds.
    static let handoverMilliseconds: Int64 = 3_000
    /// How often a client of Ceph's that owns an image is asked to give it up. Its watch expires before that if it is
    /// gone.
    static let requestsToOwner = 20
    /// How often the header is read after that, with such a pause in between, before the client is asked again.
    static let looksForOwner = 100
    /// The same for a command of Ceph's that has taken an image from a client that is back.
    static let looksForCommand = 250
    /// Bytes of an image. Backup tools make one without any, and give it a size later.
    public static let size = FormatLimits.size
    /// Bytes of a data object, as a power of two.
    public static let order = FormatLimits.order
    /// The order of images that ask for nothing else: 4 MiB.
    public static let defaultOrder: UInt8 = 22
    /// Bytes that stand together in an object, at least, where an image is striped.
    public static let stripeUnit = FormatLimits.stripeUnit
    /// Objects that an image is striped over.
    public static let stripeCount = FormatLimits.stripeCount
    /// Bytes of one read or write.
    public static let transfer = 32 << 20
    /// Imports and copies allocate no space for blocks of this many bytes that are all zeros, unless told otherwise.
    public static let sparseBlock = 4096
    /// How many parts of one request are in progress at a time. A trim of many objects continues as they end.
    public static let partsInFlight = 64
    /// How many objects are asked for one answer about extents. A client that needs more asks again.
    public static let mappedObjects: UInt64 = 4096
    /// How many bytes one answer about extents covers if the image is striped, because all its objects must have
    /// answered.
    public static let mappedStripes: UInt64 = 1 << 30
    /// How many bytes of objects' answers about extents there may be before no more objects are asked for the same
    /// answer: 16 for each piece.
    public static let extentBytes = 256 << 10
    /// How many images can show through a clone.
    public static let depth = 64
    /// For how many objects of the clone, and of each image below it, the own blocks are remembered. When there are
    /// more, all are forgotten.
    public static let rememberedObjects = 8192
    /// How many requests of a clone to the images below it are in progress at a time.
    public static let looksInFlight = 1024
    /// How many bytes are read that are not needed, if that saves a request.
    public static let readThrough: UInt64 = 64 << 10
    /// How many bytes a flatten copies at a time, for each object that it works on.
    public static let copiedBytes: UInt64 = 1 << 20
    /// How many bytes of objects a flatten works on before it checks whether others want to change the image.
    package static let copiedInTurn: UInt64 = 64 << 20
    /// How many bytes of zeros an image has in progress at a time, in addition to one part. A client that requests
    /// zeros has not sent them, so nothing else slows it down, and the writes of others wait behind them.
    public static let zerosInFlight = 32 << 20
    /// How many parts of trims an image has in progress while other requests wait.
    public static let trimsInFlight = 8
    /// After how many milliseconds without a renewal a watch expires.
    public static let watchTimeoutMilliseconds: UInt32 = 30_000
    /// How often an open image renews its watch and checks its header, even without notifications, in milliseconds.
    public static let renewalMilliseconds = 5_000
    /// For how many milliseconds after its last answered renewal a command that resizes an image or rolls it back still
    /// changes data. Everything that it has started by then must have ended when its watch expires.
    public static let leaseMilliseconds = 10_000
    /// For how many milliseconds a command waits for another one with such a lease, and how often it checks.
    public static let leaseWaitMilliseconds = 10_000
    static let leaseLookMilliseconds = 50
    /// After how many seconds a command that copies data lends the lease to others for a moment.
    package static let leaseTurnSeconds: UInt32 = 1
    /// For how many seconds a client is shut out that held a lease, or had an image open, when its watch expired. This
    /// is longer than any machine is suspended before it sends again what it had started.
    public static let exclusionSeconds: UInt64 = 366 * 86_400
    /// For how many seconds a client is shut out whose process has certainly ended. This is longer than the network
    /// keeps its messages.
    public static let endedExclusionSeconds: UInt64 = 3600
    /// How many milliseconds pass before the cluster is asked again for an image that a client wants to change.
    public static let retryMilliseconds = 500
    /// How many clients without a watch, suspended or dead, a header may list as having the image open. The next client
    /// that opens it has the others shut out.
    public static let silentOpeners = 64
    /// For how many seconds commands wait for a client that has lost its connection before they take its image away.
    /// Gateways restart faster.
    package static let returnSeconds: UInt64 = 10
    /// How many times a metadata change is tried again after it has lost a race.
    public static let attempts = 16
    /// How often gateways look whether a schedule has something for them, in seconds.
    public static let scheduleLookSeconds = 60
    /// Seconds between two moments of a schedule, at most.
    package static let longestInterval: UInt64 = 366 * 86_400
    /// How often who is at a run of a schedule says so, in seconds, and after how many seconds without a word another
    /// goes on.
    package static let runWordSeconds = 30
    package static let runSilenceSeconds: UInt64 = 120
    /// Characters that are kept of why a run has failed.
    package static let runProblem = 256
    /// Snapshots that a schedule may keep of an image: the others are left to people and to copies.
    public static let scheduledSnapshots = SnapLimits.contextSnaps * 3 / 4
    /// Entries asked for in one listing of the directory.
    public static let listing: UInt32 = 1024

    /// Ends the program when the limits contradict each other.
    static func check() {
        precondition(renewalMilliseconds * 4 <= Int(watchTimeoutMilliseconds), "a watch must survive lost renewals")
        precondition(
            renewalMilliseconds < leaseMilliseconds && leaseMilliseconds * 2 <= Int(watchTimeoutMilliseconds),
            "a lease must be renewed before its holder stops, and its holder must stop long before another has it")
        precondition(
            noticeMilliseconds + renewalMilliseconds < leaseMilliseconds,
            "a lease must be renewed between two notices")
        precondition(
            openersMilliseconds > Int(watchTimeoutMilliseconds), "who died must not make a resize or a snapshot fail")
        precondition(togetherMilliseconds < holdMilliseconds, "no image may go on before all have the snapshot")
        precondition(
            leaseWaitMilliseconds >= 5000 * Int(leaseTurnSeconds),
            "who waits for a lease must find it free now and then")
        precondition(transfer >= 1 << Int(order.upperBound), "a whole object must fit into one transfer")
        precondition(nameBytes > 0, "image names need room")
        precondition(runWordSeconds * 3 < Int(runSilenceSeconds), "who is at a run must be heard of in time")
    }
}
