import KeyValueStore
import Storage
import Wire

/// Delays writes that need space in a pool with compression, while the rewriter frees some. To the owner, such a wait
/// is a load.
///
/// Near the limit, writes may take half of the space that was left when the rewriter last had no work. So bursts and
/// busy blocks run at full speed, and one rewrite serves many writes. Beyond that, space is *short*: writes may be only
/// a little ahead of the rewriter. A write that does not fit waits until it does, or until nothing more can be freed.
final class WriteThrottle<Device: BlockDevice, Keys: KeyValueStore> {
    private let allocator: ExtentAllocator<Device, Keys>
    private let estimator: SpaceEstimator<Device, Keys>
    private let rewriter: Rewriter<Device, Keys>
    /// The bytes are nil for recovery, which is refused instead if it does not fit.
    private var waiting: [(token: UInt64, bytes: UInt64?)] = []
    /// The number of examined units at which the rewriter has caught up with the writes.
    private var target = 0
    /// How much the last admitted write raises the target when it is submitted. A write may ask several times.
    private var charge = 0
    private(set) var delayedWrites: UInt64 = 0
    /// The lowest `liveBytes` since the rewriter was last idle, and whether the OSD has been full all that time.
    private var atRest: (bytes: UInt64, isFull: Bool)?
    /// A bit for each of the last seconds in which a client's write waited.
    private var delaySeconds: UInt8 = 0

    init(
        allocator: ExtentAllocator<Device, Keys>, estimator: SpaceEstimator<Device, Keys>,
        rewriter: Rewriter<Device, Keys>
    ) {
        (self.allocator, self.estimator, self.rewriter) = (allocator, estimator, rewriter)
    }

    var isIdle: Bool { waiting.isEmpty }
    var isRewritingUrgent: Bool { !waiting.isEmpty || isSpaceShort }

    /// The used space without the gaps in divided units.
    private var liveBytes: UInt64 {
        allocator.space.usage.used - UInt64(allocator.space.units.freePartBlocks * StoreLimits.blockSize)
    }

    /// Recent writes should not make an OSD full. If it is full anyway, they may use the reserve.
    private var isSpaceShort: Bool {
        guard isNearLimit else { return false }
        guard let atRest else { return true }
        let growth = max(liveBytes, atRest.bytes + 1) - atRest.bytes
        return atRest.isFull ? !allocator.space.isWithinLimit(growth, as: .recovery) : isFull(adding: growth)
    }

    private func isFull(adding bytes: UInt64) -> Bool {
        !allocator.space.isWithinLimit(bytes + RewriteLimits.fullMarginBytes, as: .client)
    }

    private var isNearLimit: Bool {
        let margin = min(RewriteLimits.shortageMarginBytes, allocator.space.usage.total / 4)
        return !allocator.space.isWithinLimit(margin, as: .client)
    }

    /// False once overwrites of compressed data have used all the space that they may.
    var takesOverwrites: Bool { allocator.space.isWithinLimit(1, as: .recovery) }

    func secondPassed() {
        delaySeconds = delaySeconds << 1 | (waiting.contains { $0.bytes != nil } ? 1 : 0)
        if !rewriter.isActive {
            atRest = nil
        } else if rewriter.isAtRest {
            atRest = (liveBytes, isFull(adding: 0))
        } else {
            atRest = atRest.map { (min($0.bytes, liveBytes), $0.isFull && isFull(adding: 0)) }
        }
    }

    /// All pools with compression share the space, so their writes wait alike.
    func markingDelays(in usage: [PoolID: CompressionUsage]) -> [PoolID: CompressionUsage] {
        var marked = usage
        for pool in usage.keys {
            marked[pool]?.delaysWrites = delaySeconds.nonzeroBitCount >= RewriteLimits.reportedDelaySeconds
        }
        return marked
    }

    /// Returns true if the write must wait. Its records must be loaded.
    func delay(_ need: StoreNeed, token: UInt64, committedLSN: UInt64) -> Bool {
        var bytes: UInt64?
        let written: Int
        switch need {
        case .record, .extents:
            return false
        case .write(let id, let offset, let length):
            guard rewriter.compresses(id), isNearLimit else { return false }
            bytes = estimator.minBytesNeeded(toWrite: offset..<offset + length, of: id)
            written = Int(length)
        case .operations(let operations):
            guard isCompressed(operations), isNearLimit else { return false }
            bytes = estimator.minBytesNeeded(of: operations, inPlace: allocator.space.isFull)
            written = Transaction(operations).spaceNeeded.bytes
        case .recovery(let operations):
            guard isNearLimit || allocator.space.fullness > .ok, isCompressed(operations) else { return false }
            written = Transaction(operations).spaceNeeded.bytes
        }
        guard bytes != 0 else { return false }
        if !rewriter.isWorking { target = 0 }
        guard mustWait(for: bytes, committedLSN: committedLSN) else {
            let units = written * RewriteLimits.examinedPerWrittenUnit / StoreLimits.unitSize
            if bytes == nil || isSpaceShort { charge = max(units, RewriteLimits.minExaminedPerWrite) }
            return false
        }
        waiting.append((token, bytes))
        delayedWrites += 1
        if bytes != nil { delaySeconds |= 1 }
        return true
    }

    @inline(__always)
    func recordSubmission() {
        guard charge > 0 else { return }
        (target, charge) = (max(target, rewriter.examinedUnits) + charge, 0)
    }

    /// Wakes all waiting writes once the oldest may continue. The writes ask again, and may have to wait again. The
    /// order rotates, because otherwise the successors of the first write could take all the space each time.
    func release(committedLSN: UInt64, into completions: inout [Completion]) {
        guard let first = waiting.first, !mustWait(for: first.bytes, committedLSN: committedLSN) else { return }
        completions += (waiting.dropFirst() + [first]).map { .loaded($0.token) }
        waiting = []
    }

    private func isCompressed(_ operations: [Transaction.Operation]) -> Bool {
        operations.contains { $0.object.map(rewriter.compresses) == true }
    }

    private func mustWait(for bytes: UInt64?, committedLSN: UInt64) -> Bool {
        if rewriter.isWorking, target - rewriter.examinedUnits >= RewriteLimits.allowedLag { return true }
        let reserve = UInt64(rewriter.reservedUnits * StoreLimits.unitSize)
        guard let bytes, !takesOverwrites || allocator.space.usage.available < bytes + reserve else { return false }
        return rewriter.mayFreeSpace || rewriter.lastLSN > committedLSN
            || allocator.space.nextFreed(coveredBy: rewriter.lastLSN) != nil
    }
}
