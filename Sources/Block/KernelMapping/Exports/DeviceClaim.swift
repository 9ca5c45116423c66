import Glibc

/// The options that a device appends to the export name when it connects to a gateway.
package struct DeviceClaim: Hashable, Sendable {
    /// Identifies this mapping. The gateway does not give the image back to a device that was displaced.
    package var device: UInt64
    package var attachment: UInt64?
    package var waitsForSpace: Bool
    /// True if the device only reads under its attachment. It then does not count as that attachment's writer.
    package var isReadOnly = false
    /// For a snapshot, the id that its image must still have. After a migration, the snapshot's identity may belong to
    /// another snapshot.
    package var imageID: String?

    /// True only while a device asks for the reserve of a full pool. It is not stored.
    package var opensReserve = false
    /// True only while a displaced device reports that all its users have closed it.
    package var isClosed = false
    private static let separator = "@@"

    package init(device: UInt64, attachment: UInt64? = nil, waitsForSpace: Bool = false) {
        (self.device, self.attachment, self.waitsForSpace) = (device, attachment, waitsForSpace)
    }

    /// The form in the kernel's identifier.
    var stored: String { text(connection: nil) }

    /// Encodes the claim for a new connection. The connection number is the time since boot, so no process has to keep
    /// a counter.
    func forNewConnection() -> String {
        var time = timespec()
        clock_gettime(CLOCK_BOOTTIME, &time)
        return text(connection: UInt64(time.tv_sec) * 1_000_000 + UInt64(time.tv_nsec) / 1000)
            + (opensReserve ? ",reserve" : "") + (isClosed ? ",closed" : "")
    }

    private func text(connection: UInt64?) -> String {
        "\(Self.separator)device=\(String(device, radix: 16))" + (connection.map { ".\($0)" } ?? "")
            + (attachment.map { ",attachment=\($0)" } ?? "") + (waitsForSpace ? ",wait-for-space" : "")
            + (isReadOnly ? ",read-only" : "") + (imageID.map { ",id=\($0)" } ?? "")
    }

    /// Splits stored text into the export name and the claim that follows it.
    static func split(_ text: String) -> (name: String, claim: DeviceClaim?) {
        guard let range = text.ranges(of: separator + "device=").last else { return (text, nil) }
        let fields = text[range.upperBound...].split(separator: ",")
        guard let device = fields.first.flatMap({ UInt64($0, radix: 16) }) else { return (text, nil) }
        let attachment = fields.first { $0.hasPrefix("attachment=") }.flatMap { UInt64($0.drop { !$0.isNumber }) }
        var claim = Self(device: device, attachment: attachment, waitsForSpace: fields.contains("wait-for-space"))
        claim.isReadOnly = fields.contains("read-only")
        claim.imageID = fields.first { $0.hasPrefix("id=") }.map { String($0.dropFirst(3)) }
        return claim.stored == text[range.lowerBound...] ? (String(text[..<range.lowerBound]), claim) : (text, nil)
    }
}
