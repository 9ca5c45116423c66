import ClusterMap
import Wire

/// What a host reports about the drive of an OSD. A field is nil if the drive does not provide it.
package struct DriveReport: Report, Hashable, Sendable {
    package var isEncrypted = false
    package var model: String?
    package var serial: String?
    /// False if the drive's own assessment predicts its failure.
    package var passed: Bool?
    /// The used part of its rated endurance, in percent. It can exceed 100.
    package var wear: UInt64?
    /// Uncorrected errors of the medium, and sectors that were reallocated or cannot be read.
    package var errors: UInt64?

    package init() {}
}

/// The key of an encrypted disk.
package struct DiskKey: Report, Hashable, Sendable {
    /// The UUID in the disk's LUKS header.
    package var id: String
    /// The passphrase; nil in listings.
    package var key: String?
    /// The host and the device at the time when the key was created.
    package var origin: String

    package init(id: String, key: String?, origin: String) { (self.id, self.key, self.origin) = (id, key, origin) }
}

extension MonitorRecords {
    package static func detectedClassKey(_ osd: OSDID) -> Bytes { Bytes("osd-class/\(osd.rawValue)") }
    package static func driveKey(_ osd: OSDID) -> Bytes { Bytes("osd-drive/\(osd.rawValue)") }
    package static func diskKey(_ id: UniqueID) -> Bytes { Bytes("disk-key/\(id)") }

    /// The last report. It stays when the drive has died, so that its serial number is known.
    package func drive(of osd: OSDID) -> DriveReport? {
        self[Self.driveKey(osd)].flatMap { try? DriveReport(json: $0) }
    }

    package func diskKey(_ id: UniqueID) -> DiskKey? { self[Self.diskKey(id)].flatMap { try? DiskKey(json: $0) } }

    package var diskKeys: [DiskKey] { withPrefix(Bytes("disk-key/")).compactMap { try? DiskKey(json: $0.value) } }
}
