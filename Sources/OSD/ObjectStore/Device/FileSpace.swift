import CSupport
import CUring
import Glibc

/// What the store requires of the file system: a write to allocated space succeeds, however full the file system is.
///
/// ext4 and XFS overwrite data in place. btrfs writes changes to new space, unless copy-on-write was switched off for
/// the file while it was empty. If a file shares space with a copy or a snapshot, XFS and btrfs write its changes to
/// new space in any case.
struct FileSpace {
    let descriptor: Int32
    let path: String

    private enum Kind {
        case btrfs, xfs
        /// A copy-on-write file system, which always writes changes to new space.
        case copying(String)
        case other
    }

    private var kind: Kind {
        switch nacre_filesystem(descriptor) {
        case 0x9123_683e: .btrfs
        case 0x5846_5342: .xfs
        case 0x2fc1_2fc1: .copying("ZFS")
        case 0xca45_1a4e: .copying("bcachefs")
        default: .other
        }
    }

    /// Why io_uring must not write to the file, in one line; nil if it may.
    var ringUnsafeReason: String? {
        guard case .btrfs = kind, let kernel = KernelVersion.running, kernel.losesWritesToBtrfs else { return nil }
        return "Linux \(kernel) can lose what io_uring writes to btrfs; update it to 5.15.78, 6.0.8 or later"
    }

    /// Prepares a new, empty file. Throws if its space would not be safe.
    func prepareEmptyFile() throws(DeviceError) {
        switch kind {
        case .copying(let name):
            throw DeviceError(
                code: EOPNOTSUPP,
                "\(name) writes every change to new space, and may have none left for it: use ext4, XFS or btrfs")
        case .btrfs:
            guard nacre_write_in_place(descriptor) == 0 else {
                throw .fromErrno("cannot switch off copy-on-write for \(path)")
            }
        case .xfs, .other: break
        }
        try allocate(at: 0, count: StoreLimits.blockSize)
    }

    /// Examines the file of an existing store. Returns one-line warnings, and how many bytes need new space when they
    /// are overwritten.
    func inspectCopyOnWrite() -> (warnings: [String], shared: UInt64) {
        var warnings: [String] = []
        var shared: UInt64 = 0
        switch kind {
        case .copying(let name): warnings.append(copyOnWriteWarning("\(name) always copies on write"))
        case .btrfs:
            if nacre_writes_in_place(descriptor) == 0 {
                warnings.append(copyOnWriteWarning("copy-on-write can be switched off only for a new file"))
            }
            shared = nacre_shared_bytes(descriptor)
        case .xfs: shared = nacre_shared_bytes(descriptor)
        case .other: break
        }
        if shared > 0 {
            warnings.append(
                "\((shared + 1 << 20 - 1) >> 20) MiB of \(path) are shared with a snapshot or a copy, and changes of them take new "
                    + "space: remove that, and start this OSD again")
        }
        return (warnings, shared)
    }

    private func copyOnWriteWarning(_ reason: String) -> String {
        "changes of \(path) are written to new space (\(reason)), so this OSD stops when there is none: recreate it from its peers"
    }

    /// Allocates a part of the file, and waits for that.
    func allocate(at offset: UInt64, count: Int) throws(DeviceError) {
        let result = nacre_allocate_at(descriptor, offset, UInt64(count))
        guard result < 0 else { return }
        let code = Int32(-result)
        throw DeviceError(
            code: code,
            code == EOPNOTSUPP
                ? "the file system cannot allocate space ahead of its use: use ext4, XFS or btrfs"
                : "cannot allocate \(path) at \(offset): \(String(cString: strerror(code)))")
    }
}
