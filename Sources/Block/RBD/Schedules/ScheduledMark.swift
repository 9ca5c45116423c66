import Wire

/// The header entry for a snapshot that a schedule has taken.
struct ScheduledMark: Hashable, Sendable {
    /// The snapshot's scheduled time, in seconds since 1970.
    var moment: UInt64
    /// The schedule. Only the schedule that has taken a snapshot removes it: another one may keep less.
    var maker: Bytes

    var encoded: Bytes {
        .encoding {
            $0.writeU64(moment)
            $0.writeRaw(maker)
        }
    }

    init(moment: UInt64, maker: Bytes) { (self.moment, self.maker) = (moment, maker) }

    init(_ value: Bytes) throws(WireError) {
        var reader = ByteReader(value)
        moment = try reader.readU64()
        maker = try reader.readRaw(reader.remaining)
    }
}

/// The parameters of a scheduled run, which are passed on for each image.
struct ScheduledRun: Sendable {
    var mark: ScheduledMark
    var keep: Retention
    /// False once the schedule was removed or changed. It must then prune nothing more.
    var isCurrent: @Sendable () async -> Bool
}
