import Wire

/// A health check that an administrator has muted for a while.
package struct HealthMute: Hashable {
    /// The check's name.
    package var code: String
    /// When the mute expires, in seconds since 1970; 0 for never.
    package var end: UInt64
    /// Whether the mute stays when the check passes or gets worse.
    package var isSticky: Bool
    /// What the check had found when it was muted.
    package var summary: String
    package var count: UInt64

    package init(code: String, end: UInt64, isSticky: Bool, summary: String, count: UInt64) {
        self.code = code
        self.end = end
        self.isSticky = isSticky
        self.summary = summary
        self.count = count
    }

    /// Whether the mute still applies to what the check finds now.
    package func covers(count found: Int, now: UInt64) -> Bool {
        (end == 0 || now < end) && (isSticky || UInt64(max(0, found)) <= count)
    }
}

extension MonitorRecords {
    private static let muteKeyPrefix = Bytes("mute/")
    private static func key(ofMute code: String) -> Bytes { Bytes("mute/\(code)") }

    /// All mutes, by code.
    package var mutes: [HealthMute] {
        withPrefix(Self.muteKeyPrefix).compactMap { try? HealthMute(String($0.key), decoding: $0.value) }
    }

    fileprivate static func muteRecordChange(_ code: String, _ mute: HealthMute?) -> (Bytes, Bytes?) {
        (key(ofMute: code), mute?.encoded)
    }
}

extension MapDraft {
    /// Mutes a check, or unmutes it if `mute` is nil.
    package mutating func setMute(_ code: String, to mute: HealthMute?) {
        let (key, value) = MonitorRecords.muteRecordChange(code, mute)
        if records[key] != value { setRecord(key, to: value) }
    }
}

extension HealthMute: WireRecord {
    package init(fields: inout Fields<Self>) throws(WireError) {
        try fields.versioned("mute")
        code = ""
        end = try fields.next(\.end)
        isSticky = try fields.next(\.isSticky)
        summary = try fields.next(\.summary, atMost: MonitorBounds.record)
        count = try fields.next(\.count)
    }

    /// The code is in the record's key.
    fileprivate init(_ code: String, decoding bytes: Bytes) throws(WireError) {
        try self.init(decoding: bytes)
        self.code = code
    }
}
