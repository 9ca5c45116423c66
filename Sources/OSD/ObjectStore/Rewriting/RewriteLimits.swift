/// The limits of background compression.
enum RewriteLimits {
    /// Steps per turn, and the most groups in a step.
    static let stepsPerTurn = 8
    static let groupsPerStep = 16
    /// A step examines no further unit after this many unit records.
    static let recordsPerStep = 1024
    /// An upper bound on the bytes that a relocation logs for each version.
    static let bytesPerRecord = 1280
    /// Keys that a scan reads at a time, and their bytes. While `readyObjects` wait, `objectsBetweenScans` of them
    /// go before each scan.
    static let keysPerScan = 64
    static let bytesPerScan = 16 << 10
    static let readyObjects = 1024
    static let objectsBetweenScans = 128
    /// The most rejected groups that are remembered for an object.
    static let rejections = 2048

    /// The work that a second allows: `workTimesRequests` divided by its requests, but at least `minWorkPerSecond`.
    /// A step counts as 1, and each of its groups as `workPerGroup`. A request counts once for each `bytesPerRequest`.
    static let workTimesRequests = 256_000
    static let minWorkPerSecond = 64
    static let workPerGroup = 4
    static let bytesPerRequest = 16 << 10
    /// A write counts more than a read, because it waits for the rewriter's records on every copy.
    static let requestsPerWrite = 4
    /// So many jobs a second unpack at once. Further units wait for the next second, and share their jobs.
    static let promptUnpackJobs = 32
    /// In a nearfull store, overwritten blocks must not pile up: the least work is higher, and the delay is short.
    static let minWorkWhenNearfull = 2048
    static let maxDelayWhenNearfull = 2

    /// Sparse units are emptied when gaps have grown by the compressed blocks divided by this, and by `minGapBlocks`.
    static let gapDivisor = 32
    static let gapDivisorWhenFull = 128
    static let minGapBlocks = 64
    /// Seconds for which emptying waits for the rewriter to catch up. New pieces often fill the gaps.
    static let emptyingDelaySeconds = 30

    /// Free units that writes leave to the rewriter. It needs new space before it can free any.
    static let reservedUnits = 4
    /// Space may be short from this many bytes below the limit for clients.
    static let shortageMarginBytes: UInt64 = 16 << 20
    /// From this many bytes below that limit, the OSD counts as full, or does so after writes within the allowed lag.
    static let fullMarginBytes: UInt64 = 6 << 20
    /// While space is short, the rewriter must examine this many units for each 64 KiB written, because it may free
    /// only an eighth of each. It must also gain on small writes. Writes wait when it is `allowedLag` units behind.
    static let examinedPerWrittenUnit = 8
    static let minExaminedPerWrite = 2
    static let allowedLag = 256
    /// Waits are reported if this many of the last eight seconds had one.
    static let reportedDelaySeconds = 3
    /// After this many compressing steps or seconds of work in vain, no write waits for the rewriter to free space.
    static let stepsWithoutGain = 64
    static let secondsWithoutGain = 20
    /// Seconds for which data that was compressed for recovery waits for its transaction.
    static let recoverySeconds = 10
}
