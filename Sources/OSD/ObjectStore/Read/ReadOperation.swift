import Storage
import Wire

/// A data read that waits for the device.
final class ReadOperation {
    let object: ObjectID
    let offset: UInt64
    let length: Int
    let token: UInt64
    /// If set, the read only verifies the disk, and skips the blocks that the object shares with this version.
    var verifiedVersion: ObjectID?
    var isVerification: Bool { verifiedVersion != nil }
    /// Whether the read uses and fills the cache. This depends on the requested length, so that a caller can choose to
    /// read the disk: a scrub reads small objects too.
    var isCached: Bool { length <= StoreLimits.maxCachedReadBlocks * StoreLimits.blockSize && !isVerification }
    /// Where the read ends in the object: at most at the object's size.
    var end: UInt64 = 0
    var attempt = 1
    var buffer: AlignedMemory?
    var outstanding = 0
    var failure: Int64 = 0
    /// The second of `deviceTracker` in which this attempt began.
    var startSecond = 0
    /// How often this read has hung and then failed, and the addresses that the last such attempt requested.
    var hungAttempts = 0
    var hungBlocks: Set<UInt64> = []
    /// The checksum error of a block in memory. It is reported once the device is done with the read's buffer.
    var corruption: StoreError?
    /// The checksums of all blocks in order, unseeded, for a long read.
    var checksums: [UInt32] = []
    /// Blocks that come from the device: index in the buffer, the checksum they must have once unseeded, and their
    /// state in the cache when the read began.
    var expected: [(index: Int, address: UInt64, checksum: UInt32, state: UInt32)] = []
    /// Blocks whose newest content is not at their final location. The device may have read older content into the
    /// buffer.
    var relocatedBlocks: [(index: Int, content: BlockReference)] = []
    /// The blocks in `expected` that must be decoded first.
    var compressed: CompressedRead?
    /// The maximum number of relocated blocks that one device read may span. Zero on a retry, because their final
    /// locations may be the unreadable sectors.
    var maxSpannedBlocks: Int { attempt == 1 ? StoreLimits.maxSkippedBlocksPerRead : 0 }

    init(object: ObjectID, offset: UInt64, length: Int, token: UInt64) {
        self.object = object
        self.offset = offset
        self.length = length
        self.token = token
    }
}
