import CSIVolumes
import ClusterMap
import CommandSupport
import Glibc
import RADOS
import RBD
import Reports
import Wire

/// What the driver's pods need to connect to the cluster.
struct ClusterAccess {
    let monitors: [Endpoint]
    let key: String

    private struct MonitorList: Report {
        struct Monitor: Codable { var addr: String }
        var mons: [Monitor]
    }

    private struct Entity: Report {
        var key: String
        var caps: [String: String]
    }

    /// Checks that the cluster can serve the installation, and then creates its key unless that exists.
    init(granting installation: Installation, on connection: ClusterConnection) async throws {
        let place = try PoolSpec(parsing: installation.pool)
        guard place.namespace.utf8.count <= VolumeID.namespaceBytes else {
            throw CommandError(
                errno: EINVAL, "the namespace of --pool is longer than \(VolumeID.namespaceBytes) bytes: choose another"
            )
        }
        let images = try await connection.cluster.images(in: place)
        if let reason = await images.store.pool.level.refusal(of: .attachments, subject: "a volume") {
            throw CommandError(errno: EOPNOTSUPP, reason)
        }
        let list: MonitorList = try await connection.silent.report("mon dump")
        monitors = list.mons.compactMap { Endpoint($0.addr) }.filter {
            !$0.isLoopback && !["0.0.0.0", "::"].contains($0.host)
        }
        guard !monitors.isEmpty else {
            throw CommandError(
                errno: EINVAL, "pods cannot reach the monitor: start it with an address of this host's network")
        }
        key = try await Self.key(of: installation.entity, for: place, connection.silent)
    }

    /// Never changes the capabilities of an existing entity, because volumes may depend on them.
    private static func key(
        of entity: String, for place: PoolSpec, _ administration: Administration
    ) async throws(CommandError) -> String {
        let grant = "profile rbd pool=\(place.pool)" + (place.namespace.isEmpty ? "" : " namespace=\(place.namespace)")
        var found: [Entity]
        do { found = try await administration.report("auth get", ["entity": entity]) } catch {
            guard error.errno == ENOENT else { throw error }
            _ = try await administration.sendChange(
                "auth get-or-create", ["entity": entity, "caps mon": "profile rbd", "caps osd": grant])
            found = try await administration.report("auth get", ["entity": entity])
        }
        let grants = (found.first?.caps["osd"] ?? "").split(separator: ",").map { $0.split(separator: " ") }
        guard let key = found.first?.key, grants.contains(grant.split(separator: " ")) else {
            throw CommandError(
                errno: EEXIST,
                "\(entity) exists without the capability '\(grant)': give its pool with --pool, or another --instance")
        }
        return key
    }
}
