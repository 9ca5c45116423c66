/// The limits of background compression and packing.
enum RewriteLimits {
    /// Whether an extent is worth packing: it takes more than 1.3 times its blocks with data.
    @inline(__always)
    static func isSparse(_ blocks: Int, in stored: Int) -> Bool { 10 * stored > 13 * blocks }
    /// Several pieces that versions share are packed again once they take an eighth more than their blocks, or are so many.
    static let wasteDivisor = 8
    static let scatteredPieces = 4
    /// The metadata store is compacted when the rewriter has changed so many records, and is at rest.
    static let recordsBeforeCompaction = 4096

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

    /// See `RewritePace`.
    static let workPerGroup = 4
    /// This many unpacking jobs may start in a second. Further units wait for the next second, and share their jobs.
    static let promptUnpackJobs = 32
    /// In a nearfull store, overwritten blocks must not pile up, so the delay is short.
    static let maxDelayWhenNearfull = 2

    /// Sparse units are emptied once the gaps have grown by this fraction (1/n) of the compressed blocks, and by at
    /// least `minGapBlocks`.
    static let gapDivisor = 32
    static let gapDivisorWhenFull = 128
    static let minGapBlocks = 64
    /// With packing, also once they have grown by this fraction of all parts. A pass examines every object, so it must also
    /// gain a fraction of the used space.
    static let packedGapDivisor = 8
    static let usedSpaceDivisor = 256
    /// A divided unit with at most this many blocks in use is emptied. With packing, at most 1.23 times the space remains.
    static let sparseUnitBlocks = 8
    static let sparseUnitBlocksWithPacking = 12
    /// Seconds for which emptying waits for the rewriter to catch up. New pieces often fill the gaps.
    static let emptyingDelaySeconds = 30

    /// Free units that writes leave to the rewriter. It needs new space before it can free any.
    static let reservedUnits = 4
    /// Space can count as short once usage is within this many bytes of the limit for clients.
    static let shortageMarginBytes: UInt64 = 16 << 20
    /// Within this many bytes of that limit, the OSD is full, or becomes full after the writes that `allowedLag`
    /// permits.
    static let fullMarginBytes: UInt64 = 6 << 20
    /// While space is short, the rewriter must examine this many units for each 64 KiB written, because it may free
    /// only an eighth of each. It must also gain on small writes. Writes wait when it is `allowedLag` units behind.
    static let examinedPerWrittenUnit = 8
    static let minExaminedPerWrite = 2
    static let allowedLag = 256
    /// Waits are reported if this many of the last eight seconds had one.
    static let reportedDelaySeconds = 3
    /// Writes stop waiting for the rewriter after this many steps, or seconds, that freed no space.
    static let stepsWithoutGain = 64
    static let secondsWithoutGain = 20
    /// Seconds for which data that was compressed for recovery waits for its transaction.
    static let recoverySeconds = 10
}
