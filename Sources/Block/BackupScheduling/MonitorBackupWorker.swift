import Backups
import MonitorBackup
import RADOS
import RBD
import Reports
import Synchronization
import Wire

/// Copies backups of the monitors to the targets of their schedules. Every service does so, and the first one wins.
final class MonitorBackupWorker: Sendable {
    private let cluster: Cluster
    private let log: @Sendable (String) -> Void
    /// Why the last attempt has failed, by target.
    private let failures = Mutex<[String: String]>([:])

    private static let period: Duration = .seconds(5)

    init(_ cluster: Cluster, log: @escaping @Sendable (String) -> Void) { (self.cluster, self.log) = (cluster, log) }

    var problems: [ServiceReport.Problem] {
        failures.withLock { $0 }.sorted { $0.key < $1.key }.map {
            ServiceReport.Problem(.backupFailed, "the monitors to \($0.key): \($0.value)")
        }
    }

    /// Runs until the task is cancelled.
    func run() async {
        var done: [MonitorBackupSchedule: UInt64] = [:]
        await cluster.jobs.run("backups of the monitors", every: Self.period) {
            let map = try await cluster.map()
            guard map.supports(.monitorBackups) else { return }
            let schedules: [MonitorBackupSchedule] = try await cluster.fetchReport(MonitorBackupSchedule.listCommand)
            var failed: [String: String] = [:]
            done = done.filter { schedules.contains($0.key) }
            for schedule in schedules {
                do {
                    let now = UInt64(Images.systemTime().seconds)
                    let time = max(schedule.since, try Schedule(interval: schedule.interval).last(until: now))
                    if done[schedule] != time { try await store(schedule, at: time, of: map.cluster) }
                    done[schedule] = time
                } catch { failed[schedule.target] = "\(error)" }
            }
            guard !Task.isCancelled else { return }
            let before = failures.withLock { [failed] in exchange(&$0, with: failed) }
            for (target, reason) in failed where before[target] != reason {
                log("the monitors to \(target): \(reason)")
            }
        }
    }

    private func store(_ schedule: MonitorBackupSchedule, at time: UInt64, of id: UniqueID) async throws {
        let record: BackupTargetRecord = try await cluster.fetchReport(
            BackupTargetRecord.fetchCommand, ["name": schedule.target])
        let target = try await BackupTarget.open(try TargetSettings(record))
        try await target.storeMonitorBackup(of: id, at: time, keep: schedule.keep) {
            try await cluster.fetchOutput(MonitorBackupSchedule.fetchCommand, ["target": schedule.target])
        }
    }
}
