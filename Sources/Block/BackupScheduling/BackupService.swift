import RADOS
import RBD
import Reports
import Synchronization

/// Runs the backup schedules, together with the services of other hosts, and reports to the monitors.
///
/// Each target has its own task, so a hung target does not delay other targets or the reports.
package final class BackupService: Sendable {
    private let cluster: Cluster
    private let name: String
    private let log: @Sendable (String) -> Void
    private let state = Mutex(BackupServiceState())

    /// The interval at which the schedules are polled.
    private static let period: Duration = .seconds(5)

    /// `name` identifies this instance in health checks and metrics.
    package init(_ cluster: Cluster, name: String, log: @escaping @Sendable (String) -> Void) {
        (self.cluster, self.name, self.log) = (cluster, name, log)
    }

    /// Runs until the task is cancelled. Another service repeats the interrupted backups.
    package func run() async {
        let monitors = MonitorBackupWorker(cluster, log: log), monitorTask = Task { await monitors.run() }
        var sent: (problems: [ServiceReport.Problem], time: ContinuousClock.Instant)?
        await cluster.jobs.run("backup schedules", every: Self.period) {
            var failure: (any Error)?
            do {
                let records = try await cluster.backupScheduleRecords()
                for pass in state.withLock({ $0.update(records) }) { pass.cancel() }
                if !Task.isCancelled { startWork() }
            } catch {
                if !Task.isCancelled { log("cannot read the schedules of backups: \(error)") }
                failure = error
            }
            var report = state.withLock { $0.report(as: name, at: now) }
            report.problems += monitors.problems
            if sent.map({ $0.problems != report.problems || .now >= $0.time + ServiceReport.period }) ?? true {
                sent = (report.problems, .now)
                await send(report)
            }
            if let failure { throw failure }
        }
        let tasks = state.withLock { $0.tasks } + [monitorTask]
        for task in tasks { task.cancel() }
        var last = ServiceReport(.backup, name: name)
        last.isLeaving = true
        await send(last)
        for task in tasks { await task.value }
    }

    private var now: UInt64 { UInt64(Images.systemTime().seconds) }

    private func startWork() {
        state.withLock { current in
            current.startPasses(at: now) { target, records in Task { await self.runPass(of: target, records) } }
            current.startScan(at: now) { records in Task { await self.scanStatus(records) } }
        }
    }

    private func runPass(of target: String, _ records: [BackupScheduleRecord]) async {
        let pass = BackupPass(cluster: cluster, target: target, records: records, log: log) { event in
            if case .targetOpened(let problem?) = event { self.log("cannot reach the target '\(target)': \(problem)") }
            self.state.withLock { $0.record(event, of: target) }
        }
        let hasMore = await pass.run()
        state.withLock { $0.endPass(of: target, hasMore: hasMore) }
    }

    private func scanStatus(_ records: [BackupScheduleRecord]) async {
        let scan = await BackupStatusScan(records, in: cluster)
        state.withLock { $0.endScan(with: scan) }
    }

    private func send(_ report: ServiceReport) async {
        _ = try? await cluster.command(ServiceReport.words, input: report.encoded, timeout: .seconds(3))
    }
}
