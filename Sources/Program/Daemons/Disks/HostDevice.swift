import CommandSupport
import Glibc
import Reports
import Wire

/// A whole block device of this host, and whether `disk add` would take it as a new disk.
package struct HostDevice: Report {
    package var path: String
    package var size: UInt64
    package var model: String?
    package var available: Bool
    /// Why it is not available.
    package var obstacle: String?

    package static var all: [HostDevice] {
        ((try? LocalFile.entries(of: "/dev")) ?? []).compactMap(HostDevice.init)
    }

    /// Nil for partitions, memory and empty drives.
    private init?(name: String) {
        var status = stat()
        path = "/dev/\(name)"
        guard lstat(path, &status) == 0, status.st_mode & S_IFMT == S_IFBLK,
            !["ram", "zram"].contains(where: name.hasPrefix)
        else { return nil }
        let (major, minor) = (status.st_rdev >> 8 & 0xfff, status.st_rdev & 0xff | status.st_rdev >> 12 & 0xfff00)
        let (disk, details) = (EmptyDisk(path: path), "/sys/dev/block/\(major):\(minor)")
        guard access(details + "/partition", F_OK) != 0, let bytes = disk.size, bytes > 0 else { return nil }
        size = bytes
        model = (try? LocalFile.text(details + "/device/model", atMost: 4096, what: "a model"))?
            .split(whereSeparator: \.isWhitespace).joined(separator: " ")
        do { obstacle = try disk.describeContents() } catch {
            obstacle = error.errno == EBUSY ? "in use" : error.errno == ENOSPC ? "too small" : error.description
        }
        available = obstacle == nil
    }
}
