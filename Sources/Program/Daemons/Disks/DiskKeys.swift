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
    case none

    /// The key of an existing disk.
    func key(of id: UniqueID) async throws(CommandError) -> String {
        guard case .file(let path) = self else { return try await requestKey("disk key get", ["id": "\(id)"]) }
        guard let keys = DiskKeyFile.keys(in: try LocalFile.text(path, atMost: 16 << 20, what: "a file of keys")) else {
            throw CommandError(errno: EINVAL, "\(path) is not a file of `nacre disk key export`")
        }
        guard let key = keys.first(where: { UniqueID($0.id) == id })?.key else {
            throw CommandError(errno: ENOKEY, "\(path) has no key for the disk \(id): use a newer export")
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
