import Glibc

/// A line of `/proc/PID/mountinfo`.
package struct MountEntry: Hashable, Sendable {
    /// The directory or file of the file system that is mounted.
    package let root: String
    package let path: String
    /// This concerns the mount. The file system may have turned read-only without it.
    package let isReadOnly: Bool
    package let type: String
    package let source: String

    /// The mounts of this process. Of those at one path, the last hides the others.
    package static func all() throws(MappingError) -> [MountEntry] {
        guard let text = SystemFile.read("/proc/self/mountinfo") else {
            throw MappingError(EIO, "cannot read /proc/self/mountinfo: mount /proc")
        }
        return parse(text)
    }

    /// The mounts of the processes that have got SIGKILL, but are in an uninterruptible wait.
    package static func ofKilledProcesses(in processes: String = "/proc") -> [MountEntry] {
        SystemFile.names(in: processes).filter { UInt32($0) != nil }.flatMap { process -> [MountEntry] in
            let lines = (SystemFile.read("\(processes)/\(process)/status") ?? "").split(separator: "\n")
            let pending = lines.first { $0.hasPrefix("ShdPnd:\t") }.flatMap { UInt64($0.dropFirst(8), radix: 16) } ?? 0
            guard pending & 1 << UInt64(SIGKILL - 1) != 0 else { return [] }
            // The main thread may have ended already.
            let threads = "\(processes)/\(process)/task"
            let waiting = SystemFile.names(in: threads).first {
                SystemFile.read("\(threads)/\($0)/status")?.contains("\nState:\tD") == true
            }
            return parse(waiting.flatMap { SystemFile.read("\(threads)/\($0)/mountinfo") } ?? "")
        }
    }

    package static func parse(_ text: String) -> [MountEntry] {
        text.utf8.split(separator: UInt8(ascii: "\n")).compactMap { line in
            let fields = line.split(separator: UInt8(ascii: " "), omittingEmptySubsequences: false).map {
                Substring($0)
            }
            guard let end = fields.dropFirst(6).firstIndex(of: "-"), end + 2 < fields.count else { return nil }
            return MountEntry(
                root: unescape(fields[3]), path: unescape(fields[4]), isReadOnly: fields[5].hasPrefix("ro"),
                type: String(fields[end + 1]), source: String(fields[end + 2]))
        }
    }

    /// Mount tables have blanks and backslashes as a backslash and three octal digits.
    package static func unescape(_ field: Substring) -> String {
        let parts = field.utf8.split(separator: UInt8(ascii: "\\"), omittingEmptySubsequences: false)
        var bytes = Array(parts[0])
        for part in parts.dropFirst() {
            let code = UInt8(String(decoding: part.prefix(3), as: UTF8.self), radix: 8)
            bytes.append(code ?? UInt8(ascii: "\\"))
            bytes += part.dropFirst(code == nil ? 0 : 3)
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}
