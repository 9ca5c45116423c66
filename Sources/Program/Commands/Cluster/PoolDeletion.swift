import Authentication
import ClusterMap
import CommandSupport
import Glibc
import MonitorCommands
import RADOS
import RBD
import Tasks
import Wire

/// Checks whether images still need a pool. Monitors do this as clients of their cluster before they delete one.
package enum PoolDeletion {
    /// How long the check may take. Commands wait 30 seconds for their reply.
    private static let timeout: Duration = .seconds(20)

    /// Why the pool must not be deleted: images need it, or the check has failed. Nil if it may be deleted.
    package static func refusal(to pool: Name, monitors: [Endpoint], key: Keyring.Entry?) async -> CommandFailure? {
        let cluster: Cluster
        do throws(RADOSError) {
            cluster = try await Cluster.connect(monitors: monitors, name: ClientName.own("mon"), key: key)
        } catch {
            return usageUnknownFailure(pool, CommandError(error))
        }
        let veto = await refusal(to: pool, in: cluster)
        await cluster.shutdown()
        return veto
    }

    /// Monitors of earlier releases do not check, so the client does.
    static func requireDeletable(
        _ command: String, _ arguments: [String: String], _ monitor: any CommandTransport
    ) async throws(CommandError) {
        guard let pool = PoolInspection.pool(command, arguments), let connection = monitor as? ClusterConnection,
            try await !connection.map().supports(.poolDeletionChecks),
            let veto = await refusal(to: pool, in: connection.cluster)
        else { return }
        throw CommandError(errno: veto.errno, veto.message)
    }

    private static func refusal(to pool: Name, in cluster: Cluster) async -> CommandFailure? {
        do {
            let uses = try await withTimeout(timeout, then: .abandon) {
                try await cluster.uses(ofPool: pool, lookingInside: true)
            }
            guard let uses else { throw CommandError(errno: ETIMEDOUT, "some placement groups do not answer") }
            return inUseFailure(pool, by: uses)
        } catch {
            return usageUnknownFailure(pool, CommandError(error))
        }
    }

    private static func inUseFailure(_ pool: Name, by uses: [String]) -> CommandFailure? {
        guard !uses.isEmpty else { return nil }
        let more = uses.count > 4 ? ", and \(uses.count - 4) more" : ""
        return CommandFailure(
            EBUSY,
            "pool '\(pool)' is needed: \(uses.prefix(4).joined(separator: ", "))\(more): close, detach, flatten or remove "
                + "these images first, or add --\(PoolInspection.skip)"
        )
    }

    private static func usageUnknownFailure(_ pool: Name, _ failure: CommandError) -> CommandFailure {
        CommandFailure(
            failure.errno,
            "pool '\(pool)' is not deleted, because it is unknown whether images elsewhere need it "
                + "(\(failure.description)): try again, or add --\(PoolInspection.skip) to `nacre osd pool delete`")
    }
}
