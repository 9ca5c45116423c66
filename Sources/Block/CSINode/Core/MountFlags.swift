import CSIVolumes
import GRPC
import Glibc

/// Mount options, divided as `mount(2)` takes them. The file system refuses those that it does not know.
package struct MountFlags: Hashable, Sendable {
    /// The `MS_` flags.
    package private(set) var bits = 0
    /// True if an option would skip the journal, and with it the last synced files. No mount gets that option.
    package private(set) var skipsJournal = false
    private var others: [Substring] = []

    private static let accessTimes = MS_NOATIME | MS_RELATIME | MS_STRICTATIME
    private static let common: [Substring: (set: Int, clear: Int)] = [
        "ro": (MS_RDONLY, 0), "rw": (0, MS_RDONLY), "nosuid": (MS_NOSUID, 0), "suid": (0, MS_NOSUID),
        "nodev": (MS_NODEV, 0), "dev": (0, MS_NODEV), "noexec": (MS_NOEXEC, 0), "exec": (0, MS_NOEXEC),
        "noatime": (MS_NOATIME, accessTimes), "relatime": (MS_RELATIME, accessTimes), "atime": (0, MS_NOATIME),
        "strictatime": (MS_STRICTATIME, accessTimes), "nodiratime": (MS_NODIRATIME, 0), "diratime": (0, MS_NODIRATIME),
        "norelatime": (0, MS_RELATIME),
        // These concern only /etc/fstab, from which options are often copied.
        "defaults": (0, 0), "_netdev": (0, 0), "nofail": (0, 0), "noauto": (0, 0),
    ]

    /// Each of the `options` may have several, separated by commas.
    package init(_ options: [String]) throws(RPCError) {
        let text = options.joined(separator: ",")
        guard text.utf8.count <= NodeLimits.mountOptionBytes else {
            throw RPCError(
                .invalidArgument, "the mount options have more than \(NodeLimits.mountOptionBytes) bytes: give fewer")
        }
        for option in text.split(separator: ",") {
            if let change = Self.common[option] {
                bits = bits & ~change.clear | change.set
            } else if option == "norecovery" || option == "noload" {
                skipsJournal = true
            } else {
                others.append(option)
            }
        }
    }

    package var isReadOnly: Bool { bits & MS_RDONLY != 0 }

    package func readOnly(if condition: Bool) -> MountFlags {
        var flags = self
        if condition { flags.bits |= MS_RDONLY }
        return flags
    }

    /// The file system's own options. A clone has the UUID of its source, which XFS would refuse on the same node.
    package func data(for type: VolumeFileSystem) -> String {
        (others + (type == .xfs ? ["nouuid"] : [])).joined(separator: ",")
    }
}
