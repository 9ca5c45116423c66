import ClusterMap
import CommandSupport
import Glibc
import Monitor
import RADOS
import Wire

/// Where the keys of encrypted disks come from.
package enum DiskKeys: Sendable {
    case monitors([Endpoint], KeySource)
    /// A file of `disk key export`.
    case file(String)
    /// The keys of exports and backups, while there are no monitors.
    case saved([DiskKey])
    case none

    /// Reads a file of `disk key export`.
    package static func read(_ path: String) throws(CommandError) -> [DiskKey] {
        guard let keys = DiskKeyFile.keys(in: try LocalFile.text(path, atMost: 16 << 20, what: "a file of keys")) else {
            throw CommandError(errno: EINVAL, "\(path) is not a file of `nacre disk key export`")
        }
        return keys
    }

    /// What the administrator is told when a disk gets its key.
    static func notice(for device: String) -> String {
        "only the monitors have the key of \(device). If they are lost, it needs a `nacre mon backup` that is newer "
            + "than this disk, or the file of `nacre disk key export`: make one now"
    }

    /// The key of an existing disk.
    func key(of id: UniqueID) async throws(CommandError) -> String {
        let keys: [DiskKey], problem: String
        switch self {
        case .monitors, .none: return try await requestKey("disk key get", ["id": "\(id)"])
        case .file(let path):
            (keys, problem) = (try Self.read(path), "\(path) has no key for the disk \(id): use a newer export")
        case .saved(let saved):
            (keys, problem) = (saved, "the encrypted disk \(id) needs a backup that is newer than it, or --disk-keys")
        }
        guard let key = keys.first(where: { UniqueID($0.id) == id })?.key else {
            throw CommandError(errno: ENOKEY, problem)
        }
        return key
    }

    /// The key for a disk that is about to be formatted. The monitors have committed it when this returns.
    @discardableResult
    func createKey(of id: UniqueID, for device: String) async throws(CommandError) -> String {
        try await requestKey("disk key create", ["id": "\(id)", "origin": "\(HostName.current) \(device)"])
    }

    private func requestKey(_ command: String, _ arguments: [String: String]) async throws(CommandError) -> String {
        guard case .monitors(let monitors, let key) = self else {
            throw CommandError(errno: ENOKEY, "its disk is encrypted, and only the monitors have its key")
        }
        let reply: DiskKey = try await ClusterConnection.with(monitors: monitors, key: key) {
            connection throws(CommandError) in
            try await connection.silent.report(command, arguments)
        }
        guard let key = reply.key else { throw CommandError(errno: EPROTO, "the monitor has sent no key") }
        return key
    }
}
