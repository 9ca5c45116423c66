import KeyValueStore
import Storage

/// Delays writes that need space in a pool with compression, while the rewriter frees some. To the owner, such a wait
/// is a load.
///
/// When space is short, writes may be only a little ahead of the rewriter. A write that does not fit waits until it
/// does, or until nothing more can be freed.
final class WriteThrottle<Device: BlockDevice, Keys: KeyValueStore> {
    private let allocator: ExtentAllocator<Device, Keys>
    private let estimator: SpaceEstimator<Device, Keys>
    private let rewriter: Rewriter<Device, Keys>
    /// The bytes are nil for recovery, which is refused instead if it does not fit.
    private var waiting: [(token: UInt64, bytes: UInt64?)] = []
    /// The number of examined units at which the rewriter has caught up with the writes.
    private var target = 0
    private(set) var delayedWrites: UInt64 = 0

    init(
        allocator: ExtentAllocator<Device, Keys>, estimator: SpaceEstimator<Device, Keys>,
        rewriter: Rewriter<Device, Keys>
    ) {
        (self.allocator, self.estimator, self.rewriter) = (allocator, estimator, rewriter)
    }

    var isIdle: Bool { waiting.isEmpty }
    var isRewritingUrgent: Bool { !waiting.isEmpty || isSpaceShort }

    private var isSpaceShort: Bool {
        let margin = min(RewriteLimits.shortageMarginBytes, allocator.space.usage.total / 4)
        return !allocator.space.isWithinLimit(margin, as: .client)
    }

    /// False once overwrites of compressed data have used all the space that they may.
    var takesOverwrites: Bool { allocator.space.isWithinLimit(1, as: .recovery) }

    /// Returns true if the write must wait. Its records must be loaded.
    func delay(_ need: StoreNeed, token: UInt64, committedLSN: UInt64) -> Bool {
        var bytes: UInt64?
        var recovered = 0
        switch need {
        case .record, .extents:
            return false
        case .write(let id, let offset, let length):
            guard rewriter.tracks(id), isSpaceShort else { return false }
            bytes = estimator.minBytesNeeded(toWrite: offset..<offset + length, of: id)
        case .operations(let operations):
            guard isTracked(operations), isSpaceShort else { return false }
            bytes = estimator.minBytesNeeded(of: operations, inPlace: allocator.space.isFull)
        case .recovery(let operations):
            guard isSpaceShort || allocator.space.fullness > .ok, isTracked(operations) else { return false }
            recovered = Transaction(operations).spaceNeeded.bytes
        }
        guard bytes != 0, mustWait(for: bytes, committedLSN: committedLSN) else {
            let units = (Int(bytes ?? 0) + recovered + StoreLimits.unitSize - 1) / StoreLimits.unitSize
            target = max(rewriter.isWorking ? target : 0, rewriter.examinedUnits)
            target += units * RewriteLimits.examinedPerWrittenUnit
            return false
        }
        waiting.append((token, bytes))
        delayedWrites += 1
        return true
    }

    /// Ends all waits if the oldest is over. The writes ask again, and may have to wait again. The order rotates,
    /// because otherwise the successors of the first write could take all the space each time.
    func release(committedLSN: UInt64, into completions: inout [Completion]) {
        guard let first = waiting.first, !mustWait(for: first.bytes, committedLSN: committedLSN) else { return }
        completions += (waiting.dropFirst() + [first]).map { .loaded($0.token) }
        waiting = []
    }

    private func isTracked(_ operations: [Transaction.Operation]) -> Bool {
        operations.contains { $0.object.map(rewriter.tracks) == true }
    }

    private func mustWait(for bytes: UInt64?, committedLSN: UInt64) -> Bool {
        if rewriter.isWorking, target - rewriter.examinedUnits >= RewriteLimits.allowedLag { return true }
        let reserve = UInt64(rewriter.reservedUnits * StoreLimits.unitSize)
        guard let bytes, !takesOverwrites || allocator.space.usage.available < bytes + reserve else { return false }
        return rewriter.mayFreeSpace || rewriter.lastLSN > committedLSN
            || allocator.space.nextFreed(coveredBy: rewriter.lastLSN) != nil
    }
}
