import Protocol
import Storage
import Wire

/// The progress of a push. Writes to the object continue until all but the last chunk has been sent; the member only
/// logs them. Then the object is locked until the member has the last chunk, and all ranges that were overwritten after
/// they had been sent.
struct OutgoingPush {
    /// The version of the object when it was locked; before that, when the push began.
    private(set) var version: Version
    private(set) var size: UInt64
    /// Distinguishes the reads of this push from those of an earlier push that was abandoned.
    let serial: UInt32
    /// How far the object was read to check that it is readable; nil when no check is needed, or it is complete.
    /// Nothing is sent before that.
    private(set) var checked: UInt64?
    /// The plan that is sent with the first chunk; nil if the cluster's level does not support push plans.
    let plan: PushPlan?
    /// The ranges in which the member's copy may still differ from the object.
    private var unsent: RangeSet<UInt64>
    /// Ranges before this offset are resent only when the object is locked.
    private var offset: UInt64 = 0
    /// The ranges of the chunk that is being read.
    private(set) var reading = RangeSet<UInt64>()
    private(set) var omapAfter = Bytes.empty
    /// Digest of the omap entries sent so far.
    private(set) var omapDigest: UInt32 = 0
    private(set) var isFirst = true
    private(set) var stage = Stage.sending
    /// The number of sent chunks that the member has not acknowledged.
    private(set) var unacknowledgedChunks = 0
    /// When the latest chunk was sent.
    private(set) var sentAt: UInt64 = 0
    /// True once writes to the object are blocked.
    private(set) var isLocked: Bool
    private(set) var hasNewAttributes = false

    enum Stage { case sending, awaitingConfirmation, paused, awaitingWrites }

    /// - Parameter isChecked: true when all ranges are read before anything is sent.
    init(
        version: Version, size: UInt64, sending ranges: RangeSet<UInt64>, plan: PushPlan?, serial: UInt32,
        isLocked: Bool, isChecked: Bool
    ) {
        unsent = ranges
        self.plan = plan
        self.version = version
        self.size = size
        self.serial = serial
        self.isLocked = isLocked
        checked = isChecked ? 0 : nil
    }

    // MARK: Stages

    /// The next range of the readability check, which runs before anything is sent; nil when the check is complete. A
    /// local bad block must not stop the push if the receiver already has that block.
    mutating func takeNextRangeToVerify(limit: UInt64) -> Range<UInt64>? {
        let window = checked.flatMap { self.nextUnsentRange(from: $0, limit) }
        checked = window?.upperBound
        return window.flatMap { window in
            unsent.intersection(RangeSet(window)).ranges.last.map { window.lowerBound..<$0.upperBound }
        }
    }

    /// Updates the size after a write to the object.
    mutating func resize(to size: UInt64) { self.size = size }

    /// The push continues when the writes in progress on its object have finished.
    mutating func markAwaitingWrites() { stage = .awaitingWrites }

    /// Locks the object at this version.
    mutating func lock(at version: Version) {
        assert(!isLocked)
        isLocked = true
        self.version = version
    }

    mutating func addOmap(_ page: OmapPage) {
        for entry in page.entries { omapDigest &+= MetadataDigest.of(entry.key, entry.value) }
        if let last = page.entries.last { omapAfter = last.key }
    }

    /// Records that a chunk other than the last was sent.
    mutating func recordPartSent(now: UInt64) {
        assert(checked == nil)
        isFirst = false
        sentAt = now
        stage = .awaitingConfirmation
        unacknowledgedChunks += 1
    }

    /// Records the member's ack of a chunk. False if none was outstanding.
    mutating func recordPartAck() -> Bool {
        guard unacknowledgedChunks > 0 else { return false }
        unacknowledgedChunks -= 1
        return true
    }

    /// Pauses before the next chunk.
    mutating func pause() { stage = .paused }

    // MARK: What has to be sent

    /// Records a write to the object.
    mutating func recordWrite(by operations: [Transaction.Operation], on object: ObjectID) {
        for operation in operations {
            switch operation {
            case .write(object, let offset, let data): markForResend(offset..<offset + UInt64(data.count))
            case .zero(object, let offset, let length): markForResend(offset..<offset + length)
            case .setAttribute(object, let name, _):
                if name != ObjectInfo.attribute, !isFirst { hasNewAttributes = true }
            case .touch(object): break
            default:
                precondition(operation.object != object, "\(operation) on an object that is sent meanwhile")
            }
        }
    }

    /// Marks a range for resending, widened to whole blocks because the store keeps whole blocks.
    private mutating func markForResend(_ range: Range<UInt64>) {
        unsent.insert(contentsOf: BlockSpan(touching: range).bytes)
    }

    /// Takes the ranges of the next chunk, and returns what has to be read for them: at most `limit` bytes. Nil when all
    /// data has been sent.
    mutating func takeNextRange(limit: UInt64) -> Range<UInt64>? {
        stage = .sending
        reading = RangeSet()
        guard let window = nextUnsentRange(from: offset, limit) ?? (isLocked ? nextUnsentRange(from: 0, limit) : nil)
        else { return nil }
        reading = unsent.intersection(RangeSet(window))
        unsent.remove(contentsOf: window)
        offset = max(offset, window.upperBound)
        return reading.ranges.last.map { window.lowerBound..<$0.upperBound }
    }

    /// From the first unsent byte at or after `start` to the next multiple of `limit`, so that units stay whole.
    private func nextUnsentRange(from start: UInt64, _ limit: UInt64) -> Range<UInt64>? {
        guard let next = unsent.ranges.first(where: { $0.upperBound > start }) else { return nil }
        let first = max(start, next.lowerBound)
        return first < size ? first..<min(size, (first / limit + 1) * limit) : nil
    }

    /// True if no chunk follows the next one, apart from those that are resent.
    func isNearEnd(limit: UInt64) -> Bool {
        nextUnsentRange(from: offset, limit).flatMap { nextUnsentRange(from: $0.upperBound, limit) } == nil
    }

    var isRewritten: Bool { unsent.ranges.first.map { $0.lowerBound < offset } ?? false }

    /// True when all data has been read.
    var isFullyRead: Bool { nextUnsentRange(from: 0, 1) == nil }
}
