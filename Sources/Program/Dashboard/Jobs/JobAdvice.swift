import ImageCommands
import RBD
import Tasks
import Viewers

/// Finds what is left to do after failed jobs. It reads the present state, because the failure itself says nothing
/// about that: somebody may have finished the change since, and have written new data.
enum JobAdvice {
    private static let rollback = "snapshot_rollback"

    /// Adds advice to the newest job of each unfinished rollback. A state that cannot be read gives no advice.
    static func add(to jobs: [Job], for call: Call) async -> [JobReport] {
        var seen: Set<String> = [], reports = jobs.map(\.report)
        let failed = jobs.indices.filter {
            guard jobs[$0].report.operation == rollback, let subject = jobs[$0].subject else { return false }
            return seen.insert(subject).inserted && jobs[$0].report.state == .failed
        }
        guard !failed.isEmpty, let viewer = try? await call.viewer() else { return reports }
        let found = await failed.concurrentMap(width: .max) { await advice(on: jobs[$0].subject ?? "", viewer) }
        for (index, advice) in zip(failed, found) { reports[index].advice = advice }
        return reports
    }

    private static func advice(on subject: String, _ viewer: Viewer) async -> String? {
        let reading: Reading<String?> = await viewer.read("the rollback to '\(subject)'", timeout: .seconds(1)) {
            let spec = try ImageSpec(parsing: subject)
            let images = Images(pool: try await viewer.cluster.pool(spec.place))
            let info = try await images.info(spec.image)
            guard
                info.header.snapshots.contains(where: { $0.id == info.header.rollingBack && $0.name == spec.snapshot })
            else { return nil }
            return UnfinishedRollback(of: info, in: images.store).map {
                "The image is half rolled back. Unless a rollback is running, finish it with `\($0.command)`."
            }
        }
        return try? reading.get()
    }
}
