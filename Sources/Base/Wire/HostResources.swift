import Glibc

/// What the host offers to this process. Threads, open files and windows of requests are sized by it.
package struct HostResources: Sendable {
    package var cores: Int
    /// The host's memory, or the container's limit if that is lower.
    package var memoryBytes: UInt64
    /// How many files the process may have open.
    package var openFiles: Int

    package init(cores: Int, memoryBytes: UInt64, openFiles: Int) {
        (self.cores, self.memoryBytes, self.openFiles) = (cores, memoryBytes, openFiles)
    }

    package static var current: HostResources {
        var files = rlimit()
        getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &files)
        return HostResources(
            cores: max(1, sysconf(Int32(_SC_NPROCESSORS_ONLN))), memoryBytes: readMemoryBytes(),
            openFiles: Int(clamping: files.rlim_cur))
    }

    /// One for so many cores, within the limits.
    package func count(perCores cores: Int, in limits: ClosedRange<Int>) -> Int {
        min(max(self.cores / cores, limits.lowerBound), limits.upperBound)
    }

    /// One for so many bytes of memory, within the limits.
    package func count(perBytes bytes: UInt64, in limits: ClosedRange<Int>) -> Int {
        min(max(Int(clamping: memoryBytes / bytes), limits.lowerBound), limits.upperBound)
    }

    private static func readMemoryBytes() -> UInt64 {
        let physical = UInt64(max(0, sysconf(Int32(_SC_PHYS_PAGES)))) * UInt64(max(0, sysconf(Int32(_SC_PAGESIZE))))
        guard let file = fopen("/sys/fs/cgroup/memory.max", "r") else { return physical }
        defer { fclose(file) }
        var line = [CChar](repeating: 0, count: 32)
        guard fgets(&line, Int32(line.count), file) != nil else { return physical }
        // Without a limit, the file says "max".
        let limit = UInt64(strtoull(line, nil, 10))
        return limit == 0 ? physical : min(physical, limit)
    }
}
