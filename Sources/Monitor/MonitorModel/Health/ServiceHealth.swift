extension ClusterView {
    /// The problems that backup and mirror services report, and the absence of a service that has work.
    func checkServices(_ add: AddCheck) {
        for (check, problems) in Dictionary(grouping: services.reports.flatMap(\.problems), by: \.check) {
            let lines = Set(problems.map { Text.clean(String($0.line.prefix(MonitorBounds.line))) }).sorted()
            add(
                check.rawValue, check.severity, "\(lines.count) \(check.summary)", lines.count, lines,
                for: Set(problems.compactMap(\.subject)).sorted()
                    .filling(check.rawValue.hasPrefix("MIRROR") ? "POOL" : "TARGET"))
        }
        if services.isMissing(.backup, now: nowMilliseconds) {
            add("BACKUP_IDLE", .warning, "no backup service runs the schedules", 1, [])
        }
        if services.isMissing(.mirror, now: nowMilliseconds) {
            add("MIRROR_IDLE", .warning, "no mirror service runs", 1, [])
        }
    }
}

extension ServiceReport.Check {
    package var severity: HealthReport.Severity { self == .backupDamaged || self == .mirrorSplit ? .error : .warning }

    /// The words after the number of findings.
    fileprivate var summary: String {
        switch self {
        case .backupFailed: "backup(s) failed"
        case .backupLate: "backup(s) late"
        case .backupTargetAway: "connection(s) to backup targets failed"
        case .backupForeignCommit: "image(s) also backed up by a copy of this cluster"
        case .backupDamaged: "image(s) with a damaged backup"
        case .mirrorLag: "mirrored image(s) behind"
        case .mirrorPeerAway: "problem(s) with mirror peers that do not answer"
        case .mirrorSplit: "mirrored image(s) written at both sites"
        case .mirrorSpace: "mirrored pool(s) nearly full"
        case .mirrorNoWitness: "mirrored pool(s) without a witness"
        case .mirrorFailed: "mirror task(s) failed"
        }
    }
}
