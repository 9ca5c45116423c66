import Authentication
import ClusterMap
import CommandSupport
import DashboardViews
import Glibc
import Reports
import Synchronization
import Tasks

/// Gets the plan of a change from its command, so that the page has no rules of its own.
enum DryRun {
    private static let running = Mutex(0)
    private static let processLimit = 16
    /// How long a request waits for a plan, and how long its command may run.
    private static let (answerTime, runTime) = (Duration.seconds(5), Duration.seconds(60))
    /// These say nothing about the change itself.
    private static let inconclusive = [ETIMEDOUT, EAGAIN, EIO, EINTR, EPROTO]

    enum Outcome {
        case planned(Plan)
        case refused(String)
        case unknown(String)
    }

    /// Throws if the target does not exist, or is not for this user.
    static func outcome(of change: Change, for call: Call) async throws -> Outcome {
        let words = change.dryRunWords(call.arguments), key = call.session.key
        let monitors = try await call.site.cluster.monitors()
        let viewer = try await call.viewer(), subject = "the plan of `\(change.commandLine(call.arguments))`"
        let reading = try await viewer.read(subject, timeout: answerTime) {
            do { return try await plan(words, as: key, at: monitors) } catch {
                throw try await viewer.visibility().shown(CommandError(error))
            }
        }.requireAccessible()
        do throws(CommandError) { return .planned(try reading.get()) } catch {
            return inconclusive.contains(error.errno) ? .unknown(error.description) : .refused(error.description)
        }
    }

    private static func plan(_ words: [String], as key: Keyring.Entry, at monitors: [Endpoint]) async throws -> Plan {
        defer { running.withLock { $0 -= 1 } }
        let count = running.withLock { count in
            count += 1
            return count
        }
        guard count <= processLimit else {
            throw CommandError(errno: EAGAIN, "\(processLimit) plans are being made, which is the limit")
        }
        let process = try CommandProcess(words, as: key, at: monitors)
        let last = try await withTimeout(runTime, then: .abandon) {
            await process.states.reduce(into: CommandProcess.State?.none) { $0 = $1 }
        }
        guard let state = last ?? nil else {
            process.interrupt()
            throw CommandError(errno: ETIMEDOUT, "the cluster does not answer")
        }
        if let failure = state.failure { throw failure }
        return try Plan(json: state.transcript.json ?? .empty)
    }
}
