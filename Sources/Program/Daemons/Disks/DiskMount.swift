import CommandSupport
import Glibc
import Logging

/// Mounts the file system of an OSD's device.
enum DiskMount {
    /// After an error, the file system becomes read-only. The OSD then stops, and reports the reason to the monitors.
    /// Freed space is trimmed at once, because `fstrim.timer` looks only at the mounts in `/etc/fstab`.
    private static let options = "noatime,nosuid,nodev,errors=remount-ro,discard"

    static func mount(_ device: String, at mountPoint: String) throws(CommandError) {
        try repairFileSystem(device)
        let end = Subprocess.run(["mount", "-t", "ext4", "-o", options, device, mountPoint])
        guard end?.status == 0 else {
            throw CommandError(errno: EIO, "\(device) cannot be mounted: \(end?.lastLine ?? "there is no mount")")
        }
    }

    /// Mounts a device without changing anything on it.
    static func mountReadOnly(_ device: String, at mountPoint: String) throws(CommandError) {
        try Subprocess.require(
            ["mount", "-t", "ext4", "-o", "ro,noload,nosuid,nodev,noexec", device, mountPoint], from: "mount")
    }

    /// A file system on a dead disk may stay busy. It is then only detached.
    static func unmount(_ mountPoint: String) throws(CommandError) {
        guard isMounted(mountPoint), Subprocess.run(["umount", mountPoint])?.status != 0 else { return }
        try Subprocess.require(["umount", "--lazy", mountPoint], from: "mount")
    }

    /// True for a directory that is on another file system than its parent directory, even if that has failed.
    static func isMounted(_ path: String) -> Bool {
        var (own, above) = (stat(), stat())
        guard stat(path, &own) == 0, stat(path + "/..", &above) == 0 else { return errno == EIO }
        return own.st_dev != above.st_dev
    }

    /// Makes the safe repairs if the kernel has recorded an error. Otherwise, this only replays the journal.
    static func repairFileSystem(_ device: String) throws(CommandError) {
        guard let end = Subprocess.run(["e2fsck", "-p", device]) else {
            throw CommandError(errno: ENOENT, "there is no e2fsck to check \(device) with: install e2fsprogs")
        }
        switch end.status {
        case 0: return
        case 1...3: DaemonLog.logger("up").warning("e2fsck has repaired the file system on \(device)")
        // e2fsck could not run. The device may be mounted in another namespace. `mount` reports any other cause.
        case 8: return
        default:
            throw CommandError(
                errno: EIO, "the file system on \(device) is damaged: replace the disk, or run `e2fsck \(device)`")
        }
    }
}
