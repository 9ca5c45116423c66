import Authentication
import CommandSupport
import Commands
import Glibc
import Logging
import Monitor
import MonitorCommands
import RADOS
import Reports
import Wire

extension Up {
    /// The host name, truncated to a length that fits any valid one.
    static var machine: String { String(HostName.current.prefix(200)) }

    /// The entity of the NBD server.
    static var serverEntity: EntityName {
        guard let name = EntityName("client.nbd.\(machine)") else {
            preconditionFailure("an NBD server cannot be called \(machine)")
        }
        return name
    }

    /// The entity of the backup or the mirror service.
    static func entity(of service: ServiceReport.Service) -> EntityName {
        guard let name = service.entity(on: machine) else {
            preconditionFailure("a service cannot be called \(machine)")
        }
        return name
    }

    /// The capabilities of the server's key: to use images, to use the S3 pools if this host serves S3, and to fetch
    /// this host's keys after they have been rotated.
    var serverCapabilities: [String: String] {
        let pools = s3 == nil ? [] : FurtherServices.s3Pools
        let grants = ["profile rbd"] + pools.map { "allow rwx pool=\($0)" }
        return ["mon": HostKeys.capability(of: Self.machine), "osd": grants.joined(separator: ", ")]
    }

    /// The time between two requests for new keys.
    private static let renewalPeriod: Duration = .seconds(3)

    /// Updates the host's keyring from the monitors until the task is cancelled.
    func trackKeyChanges(of cluster: Cluster, _ clusterContext: ClusterContext) async {
        guard clusterContext.isOfSeveral, Membership.key(of: Self.serverEntity, in: directory).entry != nil else {
            return
        }
        var isAllowed = false
        await cluster.jobs.run("keys of the host", every: Self.renewalPeriod) {
            do throws(CommandError) {
                try await renewKeys(cluster)
                isAllowed = true
            } catch {
                // A host set up by an earlier release has a key only for images. Monitors of that release know no other
                // kind.
                guard error.errno == EACCES, !isAllowed else { throw error }
                isAllowed = await allowRenewal(clusterContext)
            }
        }
    }

    /// Requests the keys that have changed, and stores them. The next request confirms that they are stored.
    private func renewKeys(_ cluster: Cluster) async throws(CommandError) {
        let names = [Self.serverEntity, .administrator] + ServiceReport.Service.allCases.map(Self.entity)
        var kept: [Keyring.Entry] = []
        for name in names { if let entry = try Membership.entry(of: name, in: directory) { kept.append(entry) } }
        let changed = try await ClusterConnection.fetchRotatedKeys(of: Self.machine, kept, through: cluster)
        for entry in changed where names.contains(entry.name) {
            try Membership.keep(entry, in: directory)
            DaemonLog.logger("up").notice(
                "\(entry.name) has a new key, which is in \(directory)/\(Membership.keyring) now")
        }
    }

    private func allowRenewal(_ clusterContext: ClusterContext) async -> Bool {
        let administrator = Membership.key(in: directory)
        guard administrator.entry != nil else { return true }
        let asked = ClusterContext(monitors: clusterContext.monitors, key: administrator, host: clusterContext.host)
        do throws(CommandError) {
            try await Self.withAdministration(asked) { asked throws(CommandError) in
                try await asked.setCapabilities(Self.serverEntity, serverCapabilities)
            }
            return true
        } catch {
            guard error.errno == EACCES else { return false }
            DaemonLog.logger("up").warning(
                "the key of client.admin in \(directory)/\(Membership.keyring) is an old one: copy that of another host there, and start again"
            )
            return true
        }
    }
}
