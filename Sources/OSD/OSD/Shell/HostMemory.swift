import Glibc

/// The memory that the processes of this host may use.
enum HostMemory {
    /// The host's memory in bytes, or the container's limit if that is lower.
    static func readUsableBytes() -> UInt64 {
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
