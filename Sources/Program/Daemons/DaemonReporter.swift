import RADOS
import Reports
import Wire

/// Reports the blocked requests, the failures and the job status of a gateway or service to the monitors.
struct DaemonReporter: Sendable {
    /// Additional state that a gateway reports, besides the state of its first cluster connection.
    struct GatewayDetails: Sendable {
        var connections: [Cluster] = []
        /// The gateway's oldest pending request. It might not have been sent to the cluster yet.
        var wait: DaemonReport.Wait?
        var waitingImages: [String]?
        var faults: [String]?
        var invalidRules: [String]?
        /// The clients that have lost access to their images.
        var cutOffClients: [String] = []
        var competingPaths: [String]?
        var interruptedRollbacks: [String]?
        var paths: [DaemonReport.Path]?
    }

    private let task: Task<Void, Never>

    /// The tolerance for comparing request ages. A gateway request is slightly older than the cluster request that it
    /// caused, and the cluster request's age is rounded down.
    private static let marginSeconds: UInt64 = 10

    init(
        _ cluster: Cluster, kind: String, name: String,
        more: @escaping @Sendable () async -> GatewayDetails = { GatewayDetails() }
    ) {
        task = Task {
            var report = DaemonReport(kind: kind, name: name)
            await PeriodicJobs().run("report", every: DaemonReport.period) {
                // Do not wait for the reply. It is slow without a quorum, and request ages must still be sampled
                // meanwhile.
                let input = await Self.completeReport(report, cluster, await more()).json()
                Task { try? await cluster.command(DaemonReport.words, input: input, timeout: DaemonReport.period) }
            }
            report.isLeaving = true
            _ = try? await cluster.command(DaemonReport.words, input: report.json(), timeout: .milliseconds(500))
        }
    }

    /// Call this before the connection ends.
    func end() async {
        task.cancel()
        await task.value
    }

    /// Reports while `body` runs.
    static func withReporting(_ cluster: Cluster, kind: String, name: String, _ body: () async -> Void) async {
        let reporter = DaemonReporter(cluster, kind: kind, name: name)
        await body()
        await reporter.end()
    }

    private static func completeReport(_ report: DaemonReport, _ cluster: Cluster, _ more: GatewayDetails) async
        -> DaemonReport
    {
        var report = report, troubles: [ClientProblems] = []
        for connection in [cluster] + more.connections { troubles.append(await connection.sampleProblems()) }
        (report.faults, report.invalidRules) = (more.faults, more.invalidRules)
        (report.competingPaths, report.interruptedRollbacks) = (more.competingPaths, more.interruptedRollbacks)
        report.waitingImages = more.waitingImages.map { Array($0.prefix(DaemonReport.waitingImageLimit)) }
        report.paths = more.paths.map { Array($0.prefix(DaemonReport.Path.limit)) }
        report.failures = more.cutOffClients + Set(troubles.flatMap(\.failures)).sorted()
        report.wait = troubles.compactMap(\.oldest).max { $0.milliseconds < $1.milliseconds }.map {
            .init(
                seconds: $0.milliseconds / 1000, pgid: "\($0.group)", osd: $0.osd?.rawValue,
                connectionError: $0.connectionError)
        }
        if let own = more.wait, own.seconds > (report.wait?.seconds ?? 0) + marginSeconds { report.wait = own }
        func seconds(since start: ContinuousClock.Instant?) -> UInt64? {
            start.map { UInt64(clamping: $0.duration(to: .now).components.seconds) }
        }
        report.jobs = cluster.jobs.all.map {
            .init(
                name: $0.name, runningSeconds: seconds(since: $0.runningSince), failure: $0.failure?.text,
                failingSeconds: seconds(since: $0.failure?.since))
        }
        return report
    }
}
