import ClusterMap
import MapArchive
import MonitorBackup
import Wire

/// The records about backups and rebuilds of the monitors.
extension MonitorRecords {
    package static let generationKey = Bytes("mon-generation")
    private static let monitorBackupPrefix = "backup-monitors/"
    package static func monitorBackupKey(_ target: String) -> Bytes { Bytes(monitorBackupPrefix + target) }

    /// Nil if the monitors were never rebuilt.
    package var generation: MonitorGeneration? {
        self[Self.generationKey].flatMap { try? MonitorGeneration(decoding: $0) }
    }

    /// True for an epoch of monitors that a rebuild has replaced.
    package func isBeforeRebuild(_ epoch: Epoch) -> Bool { epoch != .none && epoch < generation?.epoch ?? .none }

    package var monitorBackupSchedules: [MonitorBackupSchedule] {
        withPrefix(Bytes(Self.monitorBackupPrefix)).compactMap { try? MonitorBackupSchedule(json: $0.value) }
    }
}
