import CommandSupport
import Glibc
import ImageCommands
import Reports

/// The directories and the stored records of a gateway's vhost-user disks. They are locked while this value exists.
struct VhostUserStore: Sendable {
    let paths: VhostUserPaths
    private let lock: FileLock

    /// Creates the directories if necessary. Throws EBUSY if another gateway uses them.
    init(data: String) throws(CommandError) {
        if mkdir(data, 0o755) != 0, errno != EEXIST { throw LocalFile.failure(data) }
        paths = try VhostUserPaths(data: data)
        for directory in [paths.directory, paths.sockets] { try Self.create(directory) }
        guard let lock = try FileLock(paths.lock, waits: false) else {
            throw CommandError(
                errno: EBUSY, "another gateway uses \(paths.directory): stop it, or give --data another directory")
        }
        self.lock = lock
    }

    private static func create(_ directory: String) throws(CommandError) {
        guard mkdir(directory, 0o711) == 0 else {
            if errno == EEXIST { return }
            throw LocalFile.failure(directory)
        }
        // The owners of sockets need search permission here, whatever the umask is.
        guard fchmodat(AT_FDCWD, directory, 0o711, AT_SYMLINK_NOFOLLOW) == 0 else { throw LocalFile.failure(directory) }
        // A service must be able to use what root has created in its directory.
        var status = stat()
        if geteuid() == 0, stat(LocalFile.directory(of: directory), &status) == 0 {
            _ = lchown(directory, status.st_uid, status.st_gid)
        }
    }

    func load() throws(CommandError) -> VhostUserTable {
        if access(paths.records, F_OK) != 0, errno == ENOENT { return VhostUserTable() }
        let stored = try LocalFile.read(paths.records, atMost: VhostUserLimits.listBytes, what: "a list of disks")
        guard let table = VhostUserTable(stored: stored) else {
            throw CommandError(
                errno: EIO,
                "\(paths.records) is damaged, or of a newer release: restore or remove it, and restart the gateway")
        }
        return table
    }

    func save(_ table: VhostUserTable) throws(CommandError) {
        try LocalFile.flush(LocalFile.directory(of: paths.directory))
        try LocalFile.replace(table.json(), at: paths.records, mode: 0o600)
    }
}
