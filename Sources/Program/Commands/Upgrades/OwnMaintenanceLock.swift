import CommandSupport
import Glibc
import MonitorCommands
import Reports
import Synchronization
import Wire

/// This host's side of the maintenance lock. Only the host that holds it may stop its daemons. The monitors grant it
/// (`MaintenanceLockCommands`).
///
/// Monitors of release 0.1 have no such lock. While such a monitor leads, only the leader's host may restart its
/// daemons. So there is still only one host in maintenance, and eventually a newer monitor leads.
package struct OwnMaintenanceLock: Sendable {
    let host: String
    private let purpose: String
    let administration: Administration
    private let isForced: Bool
    /// Waits for a second.
    private let pause: @Sendable () async throws(CommandError) -> Void

    /// How often the monitors may refuse to let daemons stop although the cluster is healthy. A new cluster state takes
    /// a moment to propagate.
    private static let maxRefusals = 10

    /// The lock of `host` for a `purpose`. With `isForced`, daemons stop even if that blocks client I/O.
    package init(
        host: String, purpose: String, administration: Administration, isForced: Bool = false,
        pause: @escaping @Sendable () async throws(CommandError) -> Void
    ) {
        (self.host, self.purpose, self.administration, self.isForced, self.pause) = (
            host, purpose, administration, isForced, pause
        )
    }

    /// The monitors' reply to a request for the lock.
    private enum LockStatus {
        /// The host holds the lock. No daemon should stop while `blockers` is not empty.
        case granted(blockers: [String])
        case waits([String])
        case silent(CommandError)
        /// The leader does not support the lock.
        case unknown
    }

    /// With `stopping`, the reply omits problems of this host's own daemons, because a restart may repair them.
    private func requestLock(
        _ daemons: HostDaemons, restarts: Bool = false, stopping: Bool = false
    ) async throws(CommandError) -> LockStatus {
        var arguments = [
            "host": host, "purpose": purpose, "ids": Self.formatOSDList(daemons.osds),
            "monitors": daemons.monitors.sorted().joined(separator: " "),
        ]
        if restarts { arguments["restarts"] = "true" }
        if stopping { arguments["stopping"] = "true" }
        do throws(CommandError) {
            let reply: MaintenanceLockReport = try await administration.report("turn take", arguments)
            return reply.isGranted ? .granted(blockers: reply.waiting) : .waits(reply.waiting)
        } catch {
            if Self.isTransient(error) { return .silent(error) }
            guard error.errno == EINVAL, error.description.contains("knows no command") else { throw error }
            return .unknown
        }
    }

    /// True for a transient error, which ends when the monitors have elected a leader.
    private static func isTransient(_ error: CommandError) -> Bool { [ETIMEDOUT, EAGAIN].contains(error.errno) }

    private static func formatOSDList(_ osds: Set<Int32>) -> String {
        osds.sorted().map(String.init).joined(separator: " ")
    }

    // MARK: Waiting

    /// Returns when `part` of the host's daemons may stop. `name` describes them in messages.
    func wait(toStop part: HostDaemons, of all: HostDaemons, called name: String) async throws(CommandError) {
        var (printed, refusals) = (Set<String>(), 0)
        while true {
            var reasons: [String]
            switch try await requestLock(all, stopping: true) {
            case .granted(let blockers): reasons = blockers
            case .waits(let others): reasons = others
            case .silent(let error): reasons = [error.description]
            case .unknown: reasons = try await blockers(ofOlderMonitorsTo: part)
            }
            if reasons.isEmpty {
                guard let refusal = try await refusal(toStop: part), !isForced else { return }
                refusals += 1
                guard refusals < Self.maxRefusals else {
                    throw CommandError(
                        errno: EBUSY,
                        """
                        \(name) is not stopped: \(refusal). To stop it although client I/O will pause: \
                        --yes-i-really-mean-it
                        """
                    )
                }
                reasons = [refusal]
            }
            printOnce(reasons, &printed)
            try await pause()
        }
    }

    enum Departure { case mayStop, followsOtherHost, isNeeded }

    /// Asks once whether the whole host may stop. If so, it has the lock until it is back.
    func requestDeparture(of all: HostDaemons) async throws(CommandError) -> Departure {
        let locks: [MaintenanceLock] = try await administration.report("turn show")
        if let holder = locks.first?.host { return holder == host ? .mayStop : .followsOtherHost }
        guard try await refusal(toStop: all) == nil else { return .isNeeded }
        switch try await requestLock(all, restarts: true, stopping: true) {
        case .granted, .unknown: return .mayStop
        case .waits, .silent:
            // Another host may have been faster.
            let now: [MaintenanceLock] = try await administration.report("turn show")
            return now.isEmpty ? .isNeeded : .followsOtherHost
        }
    }

    /// Prints each reason once while it lasts.
    private func printOnce(_ reasons: [String], _ printed: inout Set<String>) {
        for reason in reasons where !printed.contains(reason) { administration.output.printMessage("waits: \(reason)") }
        printed = Set(reasons)
    }

    /// Why the cluster could not serve without the daemons in `part`; nil if it can, or if it has no other daemons.
    private func refusal(toStop part: HostDaemons) async throws(CommandError) -> String? {
        do throws(CommandError) {
            let quorum: Quorum = try await administration.report("quorum_status")
            let left = Set(quorum.quorumNames).subtracting(part.monitors), all = Set(quorum.monmap.mons.map(\.name))
            if !part.monitors.isDisjoint(with: all), all.count > 1, left.count * 2 <= all.count {
                return "only \(left.count) of \(all.count) monitors would be left"
            }
            let up = Set(try await fetchUpEpochs().keys), stopping = up.intersection(part.osds)
            guard !stopping.isEmpty, stopping != up else { return nil }
            _ = try await administration.sendChange("osd ok-to-stop", ["ids": Self.formatOSDList(stopping)])
            return nil
        } catch {
            guard error.errno == EBUSY || Self.isTransient(error) else { throw error }
            return error.description
        }
    }

    /// The reasons why the daemons in `part` must keep running. Used while the leader does not support the lock.
    private func blockers(ofOlderMonitorsTo part: HostDaemons) async throws(CommandError) -> [String] {
        let quorum: Quorum = try await administration.report("quorum_status")
        guard part.monitors.contains(quorum.quorumLeaderName) else {
            return [
                "mon.\(quorum.quorumLeaderName) is the leader and runs an older release without turns: upgrade its host first"
            ]
        }
        return try await blockersFromOlderMonitors()
    }

    private func blockersFromOlderMonitors() async throws(CommandError) -> [String] {
        let health: Health = try await administration.report("health")
        let bad = ["MON_DOWN", "OSD_DOWN", "PG_AVAILABILITY", "PG_DEGRADED"].filter { health.checks[$0] != nil }
        return bad.isEmpty ? [] : ["`nacre health` says \(bad.joined(separator: ", "))"]
    }

    // MARK: While daemons stop

    /// Holds the lock until `body` has returned. With `restarts`, the whole host may reboot.
    func withLockHeld<Value: Sendable>(
        _ all: HostDaemons, restarts: Bool = false, _ body: @escaping @Sendable () async throws(CommandError) -> Value
    ) async throws(CommandError) -> Value {
        if restarts, !all.isEmpty { _ = try await requestLock(all, restarts: true) }
        let end = TaskResult<Value>()
        Task {
            do throws(CommandError) { end.set(.success(try await body())) } catch { end.set(.failure(error)) }
        }
        while true {
            if let result = end.result { return try result.get() }
            try await renewAndPause(all)
        }
    }

    /// Renews the lock, and pauses briefly.
    func renewAndPause(_ all: HostDaemons) async throws(CommandError) {
        // If this renewal fails, the next one may still be in time.
        if !all.isEmpty { _ = try? await requestLock(all) }
        try await pause()
    }

    /// The result of a task.
    private final class TaskResult<Value: Sendable>: Sendable {
        private let value = Mutex<Result<Value, CommandError>?>(nil)
        var result: Result<Value, CommandError>? { value.withLock { $0 } }
        func set(_ result: Result<Value, CommandError>) { value.withLock { $0 = result } }
    }

    /// The epoch in which each running OSD came up.
    func fetchUpEpochs() async throws(CommandError) -> [Int32: UInt32] {
        let map: OSDs = try await administration.report("osd dump")
        return Dictionary(map.osds.filter { $0.up == 1 }.map { ($0.osd, $0.upFrom) }) { $1 }
    }

    /// The daemons in `part` that are not serving yet after a restart. `before` is the result of `fetchUpEpochs` before
    /// the restart.
    func missing(_ part: HostDaemons, since before: [Int32: UInt32]) async throws(CommandError) -> [String] {
        do throws(CommandError) {
            let quorum: Quorum = try await administration.report("quorum_status")
            let known = Set(quorum.monmap.mons.map(\.name))
            let monitors = part.monitors.intersection(known).subtracting(quorum.quorumNames).sorted()
            let now = try await fetchUpEpochs()
            // OSDs that were down before may stay down.
            let osds = part.osds.filter { osd in before[osd].map { now[osd, default: 0] <= $0 } ?? false }.sorted()
            return monitors.map { "mon.\($0)" } + osds.map { "osd.\($0)" }
        } catch {
            guard Self.isTransient(error) else { throw error }
            return ["the monitors"]
        }
    }

    /// Waits until the cluster is healthy, and releases the lock.
    func releaseWhenHealthy(_ all: HostDaemons) async throws(CommandError) {
        var printed = Set<String>()
        while !all.isEmpty {
            var reasons: [String]
            switch try await requestLock(all) {
            case .granted(let blockers): reasons = blockers
            // The monitors have already released the lock.
            case .waits: return
            case .silent(let error): reasons = [error.description]
            case .unknown:
                reasons = try await blockersFromOlderMonitors()
                if reasons.isEmpty { return }
            }
            if reasons.isEmpty {
                do throws(CommandError) {
                    _ = try await administration.sendChange("turn end", ["host": host])
                    return
                } catch {
                    if error.errno == ENOENT { return }
                    guard Self.isTransient(error) else { throw error }
                    reasons = [error.description]
                }
            }
            printOnce(reasons, &printed)
            try await pause()
        }
    }

    // MARK: Reports that monitors of all releases send

    private struct Quorum: Report {
        struct Map: Codable { var mons: [Monitor] }
        struct Monitor: Codable { var name: String }
        var quorumNames: [String]
        var quorumLeaderName: String
        var monmap: Map
    }

    private struct OSDs: Report {
        struct OSD: Codable {
            var osd: Int32
            var up: Int
            var upFrom: UInt32
        }
        var osds: [OSD]
    }

    private struct Health: Report {
        struct Check: Codable {}
        var checks: [String: Check]
    }
}
