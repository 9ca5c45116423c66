import Protocol
import RADOS
import RBD
import Storage
import Wire

/// A diff between two snapshots of the source.
struct Difference: Sendable {
    /// The start snapshot; nil for a full copy.
    var from: ImageSnapshot?
    var to: ImageSnapshot
    /// Set if a schedule has taken the snapshot.
    var scheduledTime: UInt64?
    var annotation: SnapshotAnnotation?
    /// True if the copy is a clone of the same parent as the source, so that it needs only the source's own data.
    var sharesParent = false
    /// The ranges that the copy has lost since it got `from`. They are copied as if they had changed.
    var lostRanges = RangeSet<UInt64>()

    var snapshots: [ImageSnapshot] { [from, to].compactMap(\.self) }
    /// True if a user can remove one of its snapshots.
    var hasUserSnapshot: Bool { snapshots.contains { $0.service == nil } }
}

extension Difference {
    init(of source: MirroredImage, from: ImageSnapshot?, to: ImageSnapshot) async throws(RBDError) {
        self.init(from: from, to: to)
        if to.service == nil {
            scheduledTime = try await ScheduledSnapshots(source.store).scheduledTimes(of: source.info)[to.id]
        } else {
            annotation = try await source.annotation(of: to)
        }
    }
}

/// Writes a diff to a copy, and stores checkpoints of its progress.
final class DifferenceWriter {
    /// The open copy.
    let image: any ImageAccess
    /// Everything before this offset was copied by an earlier attempt.
    let start: UInt64
    private(set) var bytes: UInt64 = 0
    /// Everything before this offset is written, and was read while the diff's snapshots existed.
    private(set) var confirmed: UInt64
    /// The parts that were written after `confirmed`; nil until the first call of `confirm`.
    private(set) var unconfirmed: RangeSet<UInt64>?
    private let copy: MirroredImage
    private let writer: ImageWriter
    /// True if the copy reads as zeros wherever nothing is written.
    private let isEmpty: Bool
    /// The rate limit; 0 for none.
    let bytesPerSecond: UInt64
    private let onCheckpoint: (_ offset: UInt64, _ bytes: UInt64) async -> Void
    private var position: UInt64
    /// The time of the last checkpoint, and the time at which the rate limit allows more data. Both in seconds.
    private var (lastCheckpoint, limitedUntil): (Double, Double)

    init(
        _ image: any ImageAccess, of copy: MirroredImage, from start: UInt64, isEmpty: Bool, bytesPerSecond: UInt64,
        onCheckpoint: @escaping (UInt64, UInt64) async -> Void
    ) {
        (self.image, self.copy, self.start, position, confirmed) = (image, copy, start, start, start)
        (self.isEmpty, self.bytesPerSecond, self.onCheckpoint) = (isEmpty, bytesPerSecond, onCheckpoint)
        writer = ImageWriter(image)
        (lastCheckpoint, limitedUntil) = (copy.store.now().inSeconds, 0)
    }

    /// The time in seconds.
    var now: Double { copy.store.now().inSeconds }

    /// Writes the next part. Parts must be in the order of the image.
    func write(_ part: ImagePart, at offset: UInt64) async throws(RBDError) {
        position = max(position, offset + UInt64(part.count))
        unconfirmed?.insert(contentsOf: offset..<offset + UInt64(part.count))
        switch part {
        case .zeroes(let count): if !isEmpty { try await writer.zero(offset: offset, UInt64(count)) }
        case .data(let data):
            try await writer.write(offset: offset, data, withoutZerosOf: ImageLimits.sparseBlock, isNew: isEmpty)
            bytes += UInt64(data.count)
            await waitForRateLimit(data.count)
        }
        guard !Task.isCancelled else {
            throw RBDError(errno: Errno.canceled, "the copy of '\(copy.label)' was interrupted")
        }
        if abs(now - lastCheckpoint) >= MirrorLimits.checkpointSeconds {
            try await storeCheckpoint()
        }
    }

    /// Zeroes a range without advancing the checkpoint position.
    func erase(_ range: Range<UInt64>) async throws(RBDError) {
        try await writer.zero(offset: range.lowerBound, range.upperBound - range.lowerBound)
    }

    /// Waits until the parts so far are written.
    func finish() async throws(RBDError) { try await writer.finish() }

    /// Records that the parts so far were read from snapshots that still exist.
    func confirm() async throws(RBDError) {
        try await writer.finish()
        (confirmed, unconfirmed) = (position, RangeSet())
    }

    private func waitForRateLimit(_ count: Int) async {
        guard bytesPerSecond > 0 else { return }
        let (now, cost) = (now, Double(count) / Double(bytesPerSecond))
        // The upper bound prevents a long pause after the clock was set back.
        limitedUntil = min(max(limitedUntil, now - 0.1), now + 0.1) + cost
        if limitedUntil - now > 0.02 { await copy.store.pause(.seconds(limitedUntil - now)) }
    }

    private func storeCheckpoint() async throws(RBDError) {
        try await writer.finish()
        try await copy.updateRecord(with: [
            .setOmap(entries: [KeyValue(ImageNaming.mirrorOffset, ImageNaming.number(position))])
        ]) { _ in }
        await onCheckpoint(position, bytes)
        lastCheckpoint = now
    }

    /// Runs `read`, which writes all parts, and waits until they are durable.
    func run(_ read: (DifferenceWriter) async throws(RBDError) -> Void) async throws(RBDError) {
        do {
            try await read(self)
            try await writer.finish()
        } catch {
            await writer.end()
            throw error
        }
    }
}

extension Timestamp {
    var inSeconds: Double { Double(seconds) + Double(nanoseconds) / 1e9 }
}
