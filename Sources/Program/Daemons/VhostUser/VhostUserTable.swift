import CommandSupport
import Glibc
import ImageCommands
import Reports
import SecureTransport
import Wire

/// The vhost-user disks of a gateway, in the form in which they are stored.
package struct VhostUserTable: Report, Sendable {
    private static let currentVersion = 1
    private var version = currentVersion
    package private(set) var disks: [VhostUserDisk] = []

    package init() {}

    /// Nil if the records are damaged, or of a newer release.
    package init?(stored: Bytes) {
        guard let table = try? Self(json: stored), table.version == Self.currentVersion,
            table.disks.count <= VhostUserLimits.disks, Set(table.disks.map(\.socketKey)).count == table.disks.count
        else { return nil }
        self = table
    }

    /// Adds a disk, unless it is there already. Returns its record.
    package mutating func add(_ disk: VhostUserDisk) throws(CommandError) -> VhostUserDisk {
        let known = disks.first { other in
            other.identity == disk.identity
                && (other.socketKey == disk.socketKey || !other.options.isReadOnly && !disk.options.isReadOnly)
        }
        if let known {
            guard known.options == disk.options else {
                throw CommandError(errno: EEXIST, "'\(disk.spec)' is already mapped with other options: unmap it first")
            }
            return known
        }
        guard disks.count < VhostUserLimits.disks else {
            throw CommandError(
                errno: ENOSPC, "this gateway has \(disks.count) vhost-user disks, which is the limit: unmap one")
        }
        disks.append(disk)
        return disk
    }

    package mutating func remove(_ disk: VhostUserDisk) { disks.removeAll { $0 == disk } }
}

extension VhostUserDisk {
    /// The properties that must never change for one socket, because QEMU reconnects without a check and repeats its
    /// requests. Serial numbers tell the sockets of several readers apart.
    fileprivate var socketKey: String {
        let access = options.isReadOnly ? "ro \(options.serial ?? "")" : "rw"
        return "\(identity) \(imageId ?? "-") \(options.attachment ?? 0) \(access)"
    }

    /// The name of the socket. It must be the same in all releases, because the definitions of machines contain it.
    package var socketHash: String {
        Digest.of(Bytes(socketKey)).array.prefix(VhostUserPaths.hashDigits / 2)
            .map { String($0 >> 4, radix: 16) + String($0 & 15, radix: 16) }.joined()
    }
}
