import Protocol
import Wire

/// The header entry for a snapshot that a schedule has taken.
struct ScheduledMark: Hashable, Sendable {
    /// The snapshot's scheduled time, in seconds since 1970.
    var scheduledTime: UInt64
    /// The tag of the schedule that took the snapshot. Only that schedule prunes it, because another may have a shorter
    /// retention.
    var scheduleTag: Bytes
    /// The tag of a snapshot that a schedule at the other site of a mirror has taken. Any schedule prunes it.
    static let mirrorTag = Bytes("mirror")

    var encoded: Bytes {
        .encoding {
            $0.writeU64(scheduledTime)
            $0.writeRaw(scheduleTag)
        }
    }

    init(scheduledTime: UInt64, scheduleTag: Bytes) {
        (self.scheduledTime, self.scheduleTag) = (scheduledTime, scheduleTag)
    }

    init(_ value: Bytes) throws(WireError) {
        var reader = ByteReader(value)
        scheduledTime = try reader.readU64()
        scheduleTag = try reader.readRaw(reader.remaining)
    }
}

/// The parameters of a scheduled run, which are passed on for each image.
struct ScheduledJob: Sendable {
    var mark: ScheduledMark
    var keep: Retention
    /// False once the schedule was removed or changed. The run must then prune nothing more.
    var isCurrent: @Sendable () async -> Bool

    /// Returns why `take` has failed; nil if the snapshot exists now. An image's snapshot limit may equal the number of
    /// snapshots that the schedule keeps. In that case, `prune` must first remove the oldest one.
    static func takeSnapshot(
        _ take: () async throws(RBDError) -> Void, makingRoom prune: () async throws(RBDError) -> Void
    ) async throws(RBDError) -> RBDError? {
        do {
            try await take()
            return nil
        } catch {
            guard error.errno == Errno.quota else { return error.errno == Errno.exists ? nil : error }
        }
        try await prune()
        do { try await take() } catch { return error }
        return nil
    }
}
