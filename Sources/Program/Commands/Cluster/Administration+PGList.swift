import CommandSupport
import Glibc
import MonitorCommands
import Protocol
import Reports
import Wire

/// `nacre pg ls`: lists PGs with their statistics.
extension Administration {
    /// The monitor's dump of all PGs.
    func fetchPGDump() async throws(CommandError) -> PGDump { try await report("pg dump") }

    /// Lists PGs with their statistics, optionally only those of one pool or in certain states.
    func listPGs(
        pool: Name? = nil, states: [String], on osd: String? = nil, isPrimary: Bool = false
    ) async throws(CommandError) {
        let words = states.flatMap { $0.split(separator: "+").map(String.init) }
        if let wrong = words.first(where: { Int64($0) == nil && !Self.isPGStateName($0) }) {
            let all = PGStatistics.State.named.map(\.word).sorted().joined(separator: ", ")
            throw CommandError(errno: EINVAL, "'\(wrong)' is not a state of PGs: there are \(all)", isUsage: true)
        }
        if Invocation.current.program.isOfCeph, output.format != .plain {
            var arguments = ["states": states.joined(separator: " ")]
            (arguments["poolstr"], arguments["ids"], arguments["primary"]) = (pool?.text, osd, "\(isPrimary)")
            // Monitors of earlier releases do not know this command.
            if let reply: CephReport = try? await report("pg ls", arguments) {
                return output.show(text: output.text(reply, as: XMLNames("report")))
            }
        }
        var dump = try await fetchPGDump()
        if let osd {
            guard let number = Int32(osd.hasPrefix("osd.") ? String(osd.dropFirst(4)) : osd) else {
                throw CommandError(errno: EINVAL, "'\(osd)' is not an OSD: give a number or osd.NUMBER", isUsage: true)
            }
            dump.pgStats.removeAll { isPrimary ? $0.actingPrimary != number : !$0.acting.contains(number) }
        }
        if let pool {
            let numbers = try await poolNumber(pool)
            dump.pgStats.removeAll { !$0.pgid.hasPrefix("\(numbers).") }
        }
        let filter = PGFilter(states)
        dump.pgStats.removeAll { !filter.matches($0.state, inPool: Int64($0.pgid.prefix { $0 != "." })) }
        output.show(dump) { $0.listing }
    }

    /// Also accepts states that only Ceph's PGs can be in.
    private static func isPGStateName(_ word: String) -> Bool {
        let others: Set<String> = [
            "activating", "backfill_unfound", "creating", "failed_repair", "forced_backfill", "forced_recovery",
            "laggy", "recovery_wait", "snaptrim_error", "stale",
        ]
        return PGStatistics.State.isStateName(word) || others.contains(word)
    }

    private func poolNumber(_ name: Name) async throws(CommandError) -> Int64 {
        let dump: MapDump = try await report("osd dump")
        guard let pool = dump.pools.first(where: { $0.poolName == name }) else {
            throw CommandError(errno: ENOENT, "pool '\(name)' does not exist: `nacre pool ls` lists those that do")
        }
        return pool.pool
    }
}

extension Administration {
    /// Shows the PGs of a pool that have inconsistent objects, as JSON.
    func listInconsistentPGs(of rados: RadosAdministration) async throws(CommandError) {
        // This reports a missing pool in the same way as all commands of `rados`.
        let pool = try await rados.openPool().id
        let found = try await fetchPGDump().pgStats.filter {
            $0.pgid.hasPrefix("\(pool.rawValue).") && $0.state.split(separator: "+").contains("inconsistent")
        }
        output.asStructured.show(found.map(\.pgid)) { _ in "" }
    }
}
