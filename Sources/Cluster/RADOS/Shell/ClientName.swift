import Glibc
import Wire

/// The name that a process gives itself in the cluster: `KIND@HOST:PROCESS.PLACE`. Commands show it as the user of a
/// resource.
public enum ClientName {
    /// The name of this process.
    public static func own(_ kind: String) -> String { "\(kind)@\(HostName.current):\(getpid())\(scopeSuffix)" }

    /// Identifies the boot and the PID namespace in which PIDs are valid: several hosts may have the same name, and so
    /// may containers. Empty when that cannot be determined.
    private static let scopeSuffix: String = {
        var namespace = stat()
        guard let boot = BootID.current, stat("/proc/self/ns/pid", &namespace) == 0 else { return "" }
        let digits = String(Checksum.crc32c(Bytes("\(namespace.st_ino) \(boot)")), radix: 16)
        return "." + String(repeating: "0", count: 8 - digits.count) + digits
    }()

    /// True for a process that is known to have ended.
    public static func hasEnded(_ name: String) -> Bool {
        guard !scopeSuffix.isEmpty, name.hasSuffix(scopeSuffix), let at = name.firstIndex(of: "@") else { return false }
        let name = name[name.index(after: at)...].dropLast(scopeSuffix.count)
        guard let colon = name.lastIndex(of: ":"), let process = pid_t(name[name.index(after: colon)...]), process > 0
        else { return false }
        return kill(process, 0) != 0 ? errno == ESRCH : isZombie(process)
    }

    /// Whether the process is a zombie: it has ended, but its parent has not collected its exit status yet.
    private static func isZombie(_ process: pid_t) -> Bool {
        let file = open("/proc/\(process)/stat", O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return false }
        defer { close(file) }
        var text = [UInt8](repeating: 0, count: 256)
        let count = read(file, &text, text.count)
        // The state follows the process's name, which may contain any characters.
        guard count > 0, let end = text[..<count].lastIndex(of: UInt8(ascii: ")")), end + 2 < count else {
            return false
        }
        return text[end + 2] == UInt8(ascii: "Z")
    }
}

/// The name of this host, with only the characters that the CRUSH map allows.
public enum HostName {
    /// The host's full name; characters that the CRUSH map does not allow become hyphens.
    public static var current: String {
        var buffer = [CChar](repeating: 0, count: 256)
        guard gethostname(&buffer, 255) == 0 else { return "localhost" }
        return sanitized(String(decoding: buffer.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self))
    }

    static func sanitized(_ name: String) -> String {
        let text = String(name.map { $0.isASCII && ($0.isLetter || $0.isNumber || "-_.".contains($0)) ? $0 : "-" })
        return text.isEmpty ? "localhost" : text
    }
}
