import Wire

/// Whose share of the audit log a line takes. When the log is full, a new line replaces one of the key that has most,
/// and there one of the sender that has most. So nobody pushes out the lines of somebody who has fewer.
package struct AuditShare: Equatable {
    private let key: UInt32
    private let sender: UInt32
    private let isDestructive: Bool

    /// A sender's harmless lines give way first, while they are more than this part of its lines.
    private static let harmlessPart = 5

    /// `sender` tells apart those who have the same key: it is a host, or a user of the dashboard.
    package init(key: String, sender: String, isDestructive: Bool) {
        (self.key, self.sender) = (Checksum.crc32c(Bytes(key)), Checksum.crc32c(Bytes(sender)))
        self.isDestructive = isDestructive
    }

    /// The record beside a line.
    struct Tag {
        let slot: Int
        let number: UInt64
        let share: AuditShare

        var encoded: Bytes {
            .encoding { writer in
                writer.writeU64(number)
                writer.writeU32(share.key)
                writer.writeU32(share.sender)
                writer.writeU8(share.isDestructive ? 1 : 0)
            }
        }
    }

    private init(from reader: inout ByteReader) throws(WireError) {
        (key, sender, isDestructive) = (try reader.readU32(), try reader.readU32(), try reader.readU8() != 0)
    }

    static let tagKeys = (0..<MonitorBounds.logLines).map { Bytes("log/audit-share/\($0)") }

    /// Nil for an empty slot, and for a line from below level 12.
    static func tag(of slot: Int, in records: MonitorRecords) -> Tag? {
        guard var reader = records[tagKeys[slot]].map({ ByteReader($0) }) else { return nil }
        return try? Tag(slot: slot, number: reader.readU64(), share: AuditShare(from: &reader))
    }

    /// The slot for a line with this number. The slots are used in turn until each has a tag.
    func slot(for number: UInt64, in records: MonitorRecords) -> Int {
        let next = Int(number % MonitorBounds.logLines)
        guard Self.tag(of: next, in: records) != nil else { return next }
        let all = Self.tagKeys.indices.compactMap { Self.tag(of: $0, in: records) }
        let ofKey = Self.largest(of: all, by: \.key, adding: key)
        let lines = Self.largest(of: ofKey, by: \.sender, adding: ofKey.first?.share.key == key ? sender : nil)
        let harmless = lines.filter { !$0.share.isDestructive }
        let candidates =
            harmless.count * Self.harmlessPart > lines.count ? harmless : lines.filter(\.share.isDestructive)
        return candidates.min { $0.number < $1.number }?.slot ?? next
    }

    /// The largest group, in which the new line counts. Among equals, it is the new line's, or else the oldest line's.
    private static func largest(of tags: [Tag], by owner: (AuditShare) -> UInt32, adding own: UInt32?) -> [Tag] {
        Dictionary(grouping: tags) { owner($0.share) }.map { id, lines in
            let bonus = id == own ? 1 : 0, oldest = lines.lazy.map(\.number).min() ?? 0
            return (lines: lines, rank: (lines.count + bonus, bonus, ~oldest))
        }.max { $0.rank < $1.rank }?.lines ?? []
    }
}
