import Glibc
import Synchronization

/// The background jobs of a daemon, and how they are doing.
package final class PeriodicJobs: Sendable {
    package struct Status: Sendable {
        package var name: String
        /// When the current run began; nil between runs.
        package var runningSince: ContinuousClock.Instant?
        /// The last error, and since when all runs have failed.
        package var failure: (text: String, since: ContinuousClock.Instant)?
    }

    private let jobs = Mutex<[String: Status]>([:])

    /// Tests set this variable, so that they need not wait for the next run of a job.
    private static let hasShortPauses = getenv("NACRE_SHORT_PAUSES").map { String(cString: $0) } == "1"

    package init() {}

    package var all: [Status] { jobs.withLock { $0.values.sorted { $0.name < $1.name } } }

    /// Runs `body` until the task is cancelled, with a pause after each run. `pause` is evaluated each time.
    /// A simulation passes its own `sleep`.
    package func run(
        _ name: String, every pause: @autoclosure () -> Duration,
        sleep: (Duration) async -> Void = PeriodicJobs.sleep, _ body: () async throws -> Void
    ) async {
        defer { jobs.withLock { $0[name] = nil } }
        while !Task.isCancelled {
            jobs.withLock { $0[name, default: Status(name: name)].runningSince = .now }
            var failure: String?
            do { try await body() } catch { failure = "\(error)" }
            jobs.withLock { jobs in
                let since = jobs[name]?.failure?.since ?? .now
                jobs[name] = Status(name: name, failure: failure.map { ($0, since) })
            }
            await sleep(pause())
        }
    }

    package static func sleep(_ pause: Duration) async {
        try? await Task.sleep(for: hasShortPauses && pause >= .seconds(5) ? pause / 5 : pause)
    }
}
