import CSIVolumes
import CommandSupport
import GRPC
import Glibc
import KernelMapping

/// The mounts of this process, which reach the kubelet by propagation.
struct KernelMounts: NodeMounts {
    private let probes = FileSystemProbes()

    /// AT_EMPTY_PATH
    private static let emptyPath: UInt32 = 0x1000
    /// These flags have the same values for `mount_setattr`.
    private static let restrictions = MS_RDONLY | MS_NOSUID | MS_NODEV | MS_NOEXEC

    /// Does not look into the last component, which may be missing, or a file system that has failed.
    func resolve(_ path: String) async throws -> String {
        try await onOwnThread {
            var names = path.split(separator: "/")
            let name = names.popLast() ?? "."
            let given = "/" + names.joined(separator: "/")
            let parent = LocalFile.resolvedPath(given) ?? given
            let resolved = "\(parent == "/" ? "" : parent)/\(name)"
            guard name != ".", name != "..", SystemFile.readLink(resolved) == nil else {
                throw RPCError(.invalidArgument, "\(path) is a link, or does not end in a name: give another path")
            }
            return resolved
        }
    }

    func all() throws -> [NodeMount] { try MountEntry.all().map(NodeMount.init) }

    func mount(_ device: MappedDevice, as type: VolumeFileSystem, at path: String, _ flags: MountFlags) async throws {
        try await onOwnThread {
            guard Glibc.mount(device.path, path, type.rawValue, UInt(flags.bits), flags.data(for: type)) != 0 else {
                return
            }
            let failure = errno
            let what = "cannot mount '\(device.backend.export)' as \(type.rawValue) at \(path)"
            guard let advice = Self.advice(afterMount: failure) else { throw RPCError.system(failure, what) }
            throw RPCError(.failedPrecondition, "\(what): \(advice)")
        }
    }

    private static func advice(afterMount failure: Int32) -> String? {
        switch failure {
        case EINVAL, EUCLEAN, EBADMSG:
            "a mount option is wrong, or it has no intact file system of this type, and only new volumes are "
                + "formatted: see the kernel's log"
        case EROFS: "its journal must be replayed: detach its readers, and mount it for writing once"
        case ENODEV: "the kernel lacks this file system: load its module"
        case ENOENT, ENOTDIR:
            "the directory or the device's file is missing: create the directory, and use the host's /dev"
        default: nil
        }
    }

    /// Sets the flags before the mount is attached. A remount would not propagate, and could be interrupted.
    func bind(_ source: String, to path: String, _ flags: MountFlags) async throws {
        try await onOwnThread {
            let what = "cannot bind \(source) to \(path)"
            let tree = open_tree(AT_FDCWD, source, UInt32(OPEN_TREE_CLONE | O_CLOEXEC))
            guard tree >= 0 else { throw RPCError.system(errno, what) }
            defer { close(tree) }
            var attributes = mount_attr()
            attributes.attr_set = UInt64(flags.bits & Self.restrictions)
            guard mount_setattr(tree, "", Self.emptyPath, &attributes, MemoryLayout<mount_attr>.size) == 0,
                move_mount(tree, "", AT_FDCWD, path, UInt32(MOVE_MOUNT_F_EMPTY_PATH)) == 0
            else { throw RPCError.system(errno, what) }
        }
    }

    func unmount(_ path: String) async throws {
        let failure = try await onOwnThread { retrying(while: EBUSY) { umount2(path, Int32(UMOUNT_NOFOLLOW)) } }
        if failure == EBUSY { throw RPCError(.failedPrecondition, "\(path) is in use: end the processes that use it") }
        if failure != 0 { throw RPCError.system(failure, "cannot unmount \(path)") }
    }

    /// The kernel ends them when their directory is removed. A directory with files stays as it is.
    func unmountCopies(at path: String) async throws {
        try await onOwnThread {
            var status = stat()
            guard lstat(path, &status) == 0, rmdir(path) == 0 else { return }
            guard mkdir(path, status.st_mode & 0o7777) == 0 || errno == EEXIST else {
                throw RPCError.system(errno, "cannot create \(path)")
            }
        }
    }

    func createMountPoint(_ path: String, isDirectory: Bool) async throws {
        try await onOwnThread {
            let result = isDirectory ? mkdir(path, 0o750) : mknod(path, S_IFREG | 0o600, 0)
            guard result == 0 || errno == EEXIST else { throw RPCError.system(errno, "cannot create \(path)") }
        }
    }

    func removeMountPoint(_ path: String) async throws {
        try await onOwnThread {
            var status = stat()
            let isEmptyFile = lstat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFREG && status.st_size == 0
            let result = isEmptyFile ? unlink(path) : rmdir(path)
            guard result == 0 || errno == ENOENT else { throw RPCError.system(errno, "cannot remove \(path)") }
        }
    }

    func statistics(of device: MappedDevice, mountedAt path: String) async -> FileSystemStatistics {
        await probes.statistics(of: device, mountedAt: path)
    }
}
