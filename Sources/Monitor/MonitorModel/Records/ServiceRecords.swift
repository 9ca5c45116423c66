import ClusterMap
import Wire

/// The records that give the backup and mirror services their work.
extension MonitorRecords {
    private static let (targetPrefix, schedulePrefix) = ("backup-target/", "backup-schedule/")
    package static func backupTargetKey(_ name: String) -> Bytes { Bytes(targetPrefix + name) }
    package static func backupScheduleKey(_ id: String) -> Bytes { Bytes(schedulePrefix + id) }

    package func backupTarget(_ name: String) -> BackupTargetRecord? {
        self[Self.backupTargetKey(name)].flatMap { try? BackupTargetRecord(json: $0) }
    }

    package var backupTargets: [BackupTargetRecord] {
        withPrefix(Bytes(Self.targetPrefix)).compactMap { try? BackupTargetRecord(json: $0.value) }
    }

    package var backupSchedules: [BackupScheduleRecord] {
        withPrefix(Bytes(Self.schedulePrefix)).compactMap { try? BackupScheduleRecord(json: $0.value) }
    }

    /// The services that have work in this cluster.
    package var neededServices: [ServiceReport.Service] {
        ServiceReport.Service.allCases.filter { service in
            switch service {
            case .backup: !withPrefix(Bytes(Self.schedulePrefix)).isEmpty || !monitorBackupSchedules.isEmpty
            case .mirror: !withPrefix(Bytes("mirror-link/")).isEmpty
            case .mds: !fileSystems.isEmpty
            }
        }
    }

    /// The keys of the records that this cluster keeps as a witness for other clusters.
    package var witnessKeys: [Bytes] {
        let prefix = "mirror-witness/"
        return withPrefix(Bytes(prefix)).map { Bytes(Array(prefix.utf8) + $0.key.array) }
    }
}

extension MapDraft {
    package mutating func forgetBackupSchedules(of pool: PoolID) {
        for schedule in records.backupSchedules where schedule.poolId == pool.rawValue {
            setRecord(MonitorRecords.backupScheduleKey(schedule.id), to: nil)
        }
    }
}
