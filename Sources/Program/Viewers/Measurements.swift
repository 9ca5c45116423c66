import Authentication
import CommandSupport
import Glibc
import Reports
import Tasks
import Wire

/// The last result of a measurement.
package struct Measured<Value: Codable & Sendable>: Report, Sendable {
    /// Absent until the first one has ended.
    package var value: Value?
    /// When it began, in seconds since 1970.
    package var time: UInt64?
    package var isRunning: Bool
    /// Why the newest one has failed.
    package var failure: String?
}

/// Keeps the results of measurements that read a whole pool or image, so that a view causes none.
///
/// A result is renewed in the background while it is asked for. That takes at most a twentieth of the time. Each key has
/// its own results, because it may read only a part of the cluster.
package actor Measurements {
    private struct Subject: Hashable {
        let name: Name
        let key: Keyring.Entry
    }

    private struct Entry {
        var result: (value: any Sendable, time: UInt64)?
        var failure: CommandError?
        var task: Task<Void, Never>?
        var due = ContinuousClock.now
        var lastUse = ContinuousClock.now
    }

    private static let shortestPause: Duration = .seconds(30)
    private static let pauseFactor = 20
    private static let answerTime: Duration = .seconds(2)
    private static let entryLimit = 256

    private var entries: [Subject: Entry] = [:]

    package init() {}

    /// Waits briefly for a measurement that it begins. With `isDue`, it begins one unless one runs.
    package func result<Value>(
        of name: String, for key: Keyring.Entry, isDue: Bool, _ measure: @escaping @Sendable () async throws -> Value
    ) async throws(CommandError) -> Measured<Value> {
        let subject = Subject(name: Name(name), key: key)
        if entries[subject] == nil { try makeRoom() }
        entries[subject, default: Entry()].lastUse = .now
        if let entry = entries[subject], entry.task == nil, isDue || entry.due <= .now {
            let task = Task { await run(subject, measure) }
            entries[subject]?.task = task
            _ = try? await withTimeout(Self.answerTime, then: .abandon) { await task.value }
        }
        let entry = entries[subject]
        return Measured(
            value: entry?.result?.value as? Value, time: entry?.result?.time, isRunning: entry?.task != nil,
            failure: entry?.failure?.description)
    }

    private func makeRoom() throws(CommandError) {
        guard entries.count >= Self.entryLimit else { return }
        guard let oldest = entries.filter({ $0.value.task == nil }).min(by: { $0.value.lastUse < $1.value.lastUse })
        else {
            throw CommandError(errno: EBUSY, "\(Self.entryLimit) measurements run, which is the limit: try again later")
        }
        entries[oldest.key] = nil
    }

    private func run(_ subject: Subject, _ measure: @Sendable () async throws -> any Sendable) async {
        let (start, seconds) = (ContinuousClock.now, UInt64(clamping: time(nil)))
        do {
            let value = try await measure()
            entries[subject]?.result = (value, seconds)
            entries[subject]?.failure = nil
            entries[subject]?.due = .now + max(Self.shortestPause, (.now - start) * Self.pauseFactor)
        } catch {
            entries[subject]?.failure = CommandError(error)
            entries[subject]?.due = .now + Self.shortestPause
        }
        entries[subject]?.task = nil
    }
}
