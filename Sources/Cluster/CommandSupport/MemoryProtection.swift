import CSupport
import Glibc

/// Keeps a process that serves disks running when its host is short of memory. The kernel frees memory by writing to
/// those disks, so it must not evict this process's code, make it wait for those writes, or kill it.
package enum MemoryProtection {
    private static let scoreFile = "/proc/self/oom_score_adj"
    /// With a score one lower, the kernel would panic if this process itself used up the memory.
    private static let score = "-999"
    /// PF_MEMALLOC_NOIO in the flags of `/proc/PID/stat`. The call that asks for it needs a capability.
    private static let flusherFlag: UInt64 = 0x80000

    /// Must be called before there is a second thread, because each thread inherits the flag and the capabilities.
    package static func begin() {
        nacre_memory_become_io_flusher()
        // A negative score is the administrator's choice.
        if !hasLowScore, let file = fopen(scoreFile, "w") {
            fputs(score, file)
            fclose(file)
        }
        // With this capability, an OSD could also use the space that a file system reserves for root.
        if geteuid() != 0 { nacre_memory_drop_capability() }
    }

    /// Locks the code from now on. Returns a line for the log if a part of the protection is missing.
    package static func complete() -> String? {
        let isLocked = nacre_memory_lock_code() == 0
        let missing =
            (isLocked ? [] : ["CAP_IPC_LOCK"]) + (isFlusher && hasLowScore ? [] : ["CAP_SYS_RESOURCE"])
        guard !missing.isEmpty else { return nil }
        return "a lack of memory can stall or kill this process: it has no \(missing.joined(separator: " and no "))"
    }

    private static var hasLowScore: Bool { firstLine(of: scoreFile).hasPrefix("-") }

    private static var isFlusher: Bool {
        let fields = firstLine(of: "/proc/thread-self/stat").split(separator: ")").last?.split(separator: " ") ?? []
        return (fields.dropFirst(6).first.flatMap { UInt64($0) } ?? 0) & flusherFlag != 0
    }

    private static func firstLine(of path: String) -> String {
        guard let file = fopen(path, "re") else { return "" }
        defer { fclose(file) }
        var line = [UInt8](repeating: 0, count: 256)
        let count = fread(&line, 1, line.count, file)
        return String(decoding: line[..<count], as: UTF8.self)
    }
}
