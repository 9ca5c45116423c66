import MonitorCommands
import Glibc
import Synchronization
import Wire

/// The turn of this host: only the host that has it may stop its daemons. The monitors give it out (`MaintenanceLockCommands`).
///
/// Monitors of release 0.1 know no turns. While one of them leads, only its own host may restart it. So only one host
/// is at work then, too, and in the end a newer monitor leads.
package struct OwnMaintenanceLock: Sendable {
    private let host: String
    private let purpose: String
    private let asked: Administration
    private let isForced: Bool
    /// Waits for a second.
    private let pause: @Sendable () async throws(CommandError) -> Void

    /// How often the monitors may refuse to let daemons stop although the cluster is whole. A new state of the cluster
    /// needs a moment until all know it.
    private static let refusals = 10

    /// The turn of `host` for a `purpose`. With `isForced`, daemons also stop if disks have to wait for them.
    package init(
        host: String, purpose: String, asked: Administration, isForced: Bool = false,
        pause: @escaping @Sendable () async throws(CommandError) -> Void
    ) {
        (self.host, self.purpose, self.asked, self.isForced, self.pause) = (host, purpose, asked, isForced, pause)
    }

    /// What the monitors say when they are asked for the turn.
    private enum Standing {
        /// The host has it. No daemon should stop while there are troubles.
        case granted(troubles: [String])
        case waits([String])
        case silent(CommandError)
        /// The leader knows no turns.
        case unknown
    }

    /// With `stopping`, the answer leaves out what the daemons of this host lack: to restart one may repair it.
    private func requestTurn(
        _ daemons: HostDaemons, restarts: Bool = false, stopping: Bool = false
    ) async throws(CommandError) -> Standing {
        var arguments = [
            "host": host, "purpose": purpose, "ids": Self.list(daemons.osds),
            "monitors": daemons.monitors.sorted().joined(separator: " "),
        ]
        if restarts { arguments["restarts"] = "true" }
        if stopping { arguments["stopping"] = "true" }
        do throws(CommandError) {
            let answer: MaintenanceLockReport = try await asked.report("turn take", arguments)
            return answer.isGranted ? .granted(troubles: answer.waiting) : .waits(answer.waiting)
        } catch {
            if Self.isPassing(error) { return .silent(error) }
            guard error.errno == EINVAL, error.description.contains("knows no command") else { throw error }
            return .unknown
        }
    }

    /// True for an error that ends when the monitors have elected a leader.
    private static func isPassing(_ error: CommandError) -> Bool { [ETIMEDOUT, EAGAIN].contains(error.errno) }

    private static func list(_ osds: Set<Int32>) -> String { osds.sorted().map(String.init).joined(separator: " ") }

    // MARK: Waiting

    /// Returns when `part` of the host's daemons may stop. `name` is their name for people.
    func wait(toStop part: HostDaemons, of all: HostDaemons, called name: String) async throws(CommandError) {
        var (said, refusals) = (Set<String>(), 0)
        while true {
            var reasons: [String]
            switch try await requestTurn(all, stopping: true) {
            case .granted(let troubles): reasons = troubles
            case .waits(let others): reasons = others
            case .silent(let error): reasons = [error.description]
            case .unknown: reasons = try await objections(ofOlderMonitorsTo: part)
            }
            if reasons.isEmpty {
                guard let refusal = try await refusal(toStop: part), !isForced else { return }
                refusals += 1
                guard refusals < Self.refusals else {
                    throw CommandError(
                        errno: EBUSY,
                        "\(name) is not stopped: \(refusal). To stop it although disks wait meanwhile: --yes-i-really-mean-it"
                    )
                }
                reasons = [refusal]
            }
            say(reasons, &said)
            try await pause()
        }
    }

    /// Says each reason once while it lasts.
    private func say(_ reasons: [String], _ said: inout Set<String>) {
        for reason in reasons where !said.contains(reason) { asked.output.say("waits: \(reason)") }
        said = Set(reasons)
    }

    /// Why the others could not serve without these daemons; nil if they can, and if there are no others.
    private func refusal(toStop part: HostDaemons) async throws(CommandError) -> String? {
        do throws(CommandError) {
            let quorum: Quorum = try await asked.report("quorum_status")
            let left = Set(quorum.quorumNames).subtracting(part.monitors), all = Set(quorum.monmap.mons.map(\.name))
            if !part.monitors.isDisjoint(with: all), all.count > 1, left.count * 2 <= all.count {
                return "only \(left.count) of \(all.count) monitors would be left"
            }
            let up = Set(try await starts().keys), stopping = up.intersection(part.osds)
            guard !stopping.isEmpty, stopping != up else { return nil }
            _ = try await asked.tell("osd ok-to-stop", ["ids": Self.list(stopping)])
            return nil
        } catch {
            guard error.errno == EBUSY || Self.isPassing(error) else { throw error }
            return error.description
        }
    }

    /// Why `part` may not stop while the leader knows no turns.
    private func objections(ofOlderMonitorsTo part: HostDaemons) async throws(CommandError) -> [String] {
        let quorum: Quorum = try await asked.report("quorum_status")
        guard part.monitors.contains(quorum.quorumLeaderName) else {
            return [
                "mon.\(quorum.quorumLeaderName) leads with an older program, which gives no turns: its host is upgraded first"
            ]
        }
        return try await troublesOfOlderMonitors()
    }

    private func troublesOfOlderMonitors() async throws(CommandError) -> [String] {
        let health: Health = try await asked.report("health")
        let bad = ["MON_DOWN", "OSD_DOWN", "PG_AVAILABILITY", "PG_DEGRADED"].filter { health.checks[$0] != nil }
        return bad.isEmpty ? [] : ["`nacre health` says \(bad.joined(separator: ", "))"]
    }

    // MARK: While daemons stop

    /// Keeps the turn until `body` has returned. With `restarts`, the host may restart as a whole.
    func keep<Value: Sendable>(
        _ all: HostDaemons, restarts: Bool = false, _ body: @escaping @Sendable () async throws(CommandError) -> Value
    ) async throws(CommandError) -> Value {
        if restarts, !all.isEmpty { _ = try await requestTurn(all, restarts: true) }
        let end = End<Value>()
        Task {
            do throws(CommandError) { end.set(.success(try await body())) } catch { end.set(.failure(error)) }
        }
        while true {
            if let result = end.result { return try result.get() }
            try await report(all)
        }
    }

    /// Tells the monitors that this host is at work, and waits for a moment.
    func report(_ all: HostDaemons) async throws(CommandError) {
        // If nobody answers now, the next report may be in time.
        if !all.isEmpty { _ = try? await requestTurn(all) }
        try await pause()
    }

    /// The result of a task.
    private final class End<Value: Sendable>: Sendable {
        private let value = Mutex<Result<Value, CommandError>?>(nil)
        var result: Result<Value, CommandError>? { value.withLock { $0 } }
        func set(_ result: Result<Value, CommandError>) { value.withLock { $0 = result } }
    }

    /// The epochs in which the OSDs that are up have come up.
    func starts() async throws(CommandError) -> [Int32: UInt32] {
        let map: OSDs = try await asked.report("osd dump")
        return Dictionary(map.osds.filter { $0.up == 1 }.map { ($0.osd, $0.upFrom) }) { $1 }
    }

    /// Those of these daemons that do not serve yet after a restart. `before` is what `starts` returned before it.
    func missing(_ part: HostDaemons, since before: [Int32: UInt32]) async throws(CommandError) -> [String] {
        do throws(CommandError) {
            let quorum: Quorum = try await asked.report("quorum_status")
            let known = Set(quorum.monmap.mons.map(\.name))
            let monitors = part.monitors.intersection(known).subtracting(quorum.quorumNames).sorted()
            let now = try await starts()
            // OSDs that were down before may stay down.
            let osds = part.osds.filter { osd in before[osd].map { now[osd, default: 0] <= $0 } ?? false }.sorted()
            return monitors.map { "mon.\($0)" } + osds.map { "osd.\($0)" }
        } catch {
            guard Self.isPassing(error) else { throw error }
            return ["the monitors"]
        }
    }

    /// Waits until the cluster is whole, and ends the turn.
    func end(_ all: HostDaemons) async throws(CommandError) {
        var said = Set<String>()
        while !all.isEmpty {
            var reasons: [String]
            switch try await requestTurn(all) {
            case .granted(let troubles): reasons = troubles
            // The monitors have ended the turn already.
            case .waits: return
            case .silent(let error): reasons = [error.description]
            case .unknown:
                reasons = try await troublesOfOlderMonitors()
                if reasons.isEmpty { return }
            }
            if reasons.isEmpty {
                do throws(CommandError) {
                    _ = try await asked.tell("turn end", ["host": host])
                    return
                } catch {
                    if error.errno == ENOENT { return }
                    guard Self.isPassing(error) else { throw error }
                    reasons = [error.description]
                }
            }
            say(reasons, &said)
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
