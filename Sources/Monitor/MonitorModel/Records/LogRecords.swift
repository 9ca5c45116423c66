import Wire

/// The cluster log for administrators. The latest lines of each channel are stored in the records.
package struct LogLine: Hashable, Sendable {
    /// The subject of a line.
    package enum Channel: String, CaseIterable, Sendable {
        /// Daemons and health.
        case cluster
        /// Changes, and who made them.
        case audit
    }

    /// How important a line is.
    package enum Level: UInt8, CaseIterable, Sendable {
        case debug, info, warning, error

        /// The level's name in commands.
        package var name: String { ["debug", "info", "warn", "error"][Int(rawValue)] }
        /// The level's tag in log lines.
        package var mark: String { ["[DBG]", "[INF]", "[WRN]", "[ERR]"][Int(rawValue)] }
    }

    /// The time, in seconds since 1970.
    package var seconds: UInt64
    /// The monitor that wrote the line; empty for a line that an administrator has typed.
    package var monitor: String
    package var level: Level
    package var text: String
    /// The line's sequence number in its channel, once it is stored.
    package var number: UInt64 = 0
    /// The user of the dashboard who has made the change.
    package var user: String?
    /// The pool and the namespace, if the line is about nothing else. A later pool of the same name has another ID.
    package var pool: PoolID?
    package var namespace: Name?

    package init(seconds: UInt64, monitor: String, level: Level, text: String, number: UInt64 = 0) {
        self.seconds = seconds
        self.monitor = monitor
        self.level = level
        self.text = text
        self.number = number
    }
}

extension MonitorRecords {
    private static func lineCountKey(_ channel: LogLine.Channel) -> Bytes { Bytes("log/\(channel.rawValue)") }
    fileprivate static func logKey(_ channel: LogLine.Channel, _ number: UInt64) -> Bytes {
        Bytes("log/\(channel.rawValue)/\(number % MonitorBounds.logLines)")
    }

    private func lineCount(_ channel: LogLine.Channel) -> UInt64 {
        self[Self.lineCountKey(channel)].flatMap { UInt64(String($0)) } ?? 0
    }

    /// The newest lines of a channel, the oldest first.
    package func log(_ channel: LogLine.Channel) -> [LogLine] {
        let count = lineCount(channel)
        let first = count - min(count, MonitorBounds.logLines)
        return (first..<count).compactMap { position in
            let slot = Int(position % MonitorBounds.logLines)
            let tag = channel == .audit ? AuditShare.tag(of: slot, in: self) : nil
            return self[Self.logKey(channel, position)].flatMap {
                try? LogLine(decoding: $0, number: tag?.number ?? position)
            }
        }.sorted { $0.number < $1.number }
    }
}

extension MapDraft {
    /// Stores a line. In a full channel, it replaces the oldest one.
    package mutating func log(_ line: LogLine, in channel: LogLine.Channel) {
        guard channel == .cluster || !map.supports(.auditedSteps) else {
            return audit(line, by: AuditShare(key: "", sender: "", isDestructive: false))
        }
        if channel == .cluster { logEarlierLines() }
        let number = records.nextLine(channel)
        setRecord(number.place, to: line.encoded)
        setRecord(number.lineCountKey, to: Bytes("\(number.next)"))
    }

    /// Stores a line of the audit log. From level 12 on, `share` decides which line it replaces.
    package mutating func audit(_ line: LogLine, by share: AuditShare) {
        guard map.supports(.auditedSteps) else { return log(line, in: .audit) }
        let next = records.nextLine(.audit), number = next.next &- 1
        let tag = AuditShare.Tag(slot: share.slot(for: number, in: records), number: number, share: share)
        setRecord(MonitorRecords.logKey(.audit, UInt64(tag.slot)), to: line.encoded)
        setRecord(AuditShare.tagKeys[tag.slot], to: tag.encoded)
        setRecord(next.lineCountKey, to: Bytes("\(next.next)"))
    }

    /// Stores the lines that were queued before this epoch.
    package mutating func logEarlierLines() {
        let lines = earlierLines
        earlierLines = []
        for line in lines { log(line, in: .cluster) }
    }
}

extension MonitorRecords {
    fileprivate func nextLine(_ channel: LogLine.Channel) -> (place: Bytes, lineCountKey: Bytes, next: UInt64) {
        let count = lineCount(channel)
        return (Self.logKey(channel, count), Self.lineCountKey(channel), count &+ 1)
    }
}

extension LogLine: WireRecord {
    package init(fields: inout Fields<Self>) throws(WireError) {
        // Only lines from level 11 on have the fields of version 2.
        let version = try fields.versioned("log line", supported: 2) {
            .skippable($0.user == nil && $0.pool == nil ? 1 : 2)
        }
        seconds = try fields.next(\.seconds)
        monitor = try fields.next(\.monitor, atMost: MonitorBounds.name)
        level = Level(rawValue: try fields.next(\.level.rawValue)) ?? .info
        text = try fields.next(\.text, atMost: MonitorBounds.record)
        guard version >= 2 else { return }
        user = try fields.next(\.user, atMost: MonitorBounds.record)
        pool = try fields.next(\.pool)
        namespace = try fields.next(\.namespace, atMost: MonitorBounds.record)
    }

    /// The number is not stored with the line.
    fileprivate init(decoding bytes: Bytes, number: UInt64) throws(WireError) {
        try self.init(decoding: bytes)
        self.number = number
    }
}
