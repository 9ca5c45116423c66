import Glibc

/// Finds the users of a device. The kernel also disconnects a device that is mounted, and unwritten data is then lost.
package enum DeviceUsers {
    /// Checks mounts, including those of containers, swap space, devices that are built on this one, and open files. It
    /// opens nothing, because that can hang with the device. The result completes the sentence `it is …`; nil when the
    /// device is not in use.
    package static func user(of number: UInt32, system: String = "/sys/block", processes: String = "/proc") -> String? {
        let disk = "\(system)/nbd\(number)"
        let parts = SystemFile.names(in: disk).filter { $0.hasPrefix("nbd\(number)p") }.sorted()
        var numbers: Set<String> = []
        for (name, path) in [("nbd\(number)", disk)] + parts.map({ ($0, "\(disk)/\($0)") }) {
            if let holder = SystemFile.names(in: "\(path)/holders").min() { return "a part of \(holder)" }
            if let device = SystemFile.readFirstLine("\(path)/dev") { numbers.insert(device) }
            if (SystemFile.read("\(processes)/swaps") ?? "").contains("/dev/\(name) ") { return "swap space" }
        }
        let files = Set((["nbd\(number)"] + parts).map { "/dev/\($0)" })
        var seen: Set<String> = []
        for process in SystemFile.names(in: processes) where UInt32(process) != nil {
            let path = "\(processes)/\(process)"
            if let space = SystemFile.readLink("\(path)/ns/mnt"), seen.insert(space).inserted,
                let point = mountPoint(of: numbers, in: SystemFile.read("\(path)/mountinfo") ?? "")
            {
                return "mounted at \(point)"
            }
            for file in SystemFile.names(in: "\(path)/fd") {
                guard let target = SystemFile.readLink("\(path)/fd/\(file)"), files.contains(target) else { continue }
                return "open in process \(process) (\(SystemFile.readFirstLine("\(path)/comm") ?? "?"))"
            }
        }
        return nil
    }

    /// True if nobody has the device open, so that the kernel has dropped its cache. Unlike `user`, this misses no
    /// process that we cannot see: the kernel resets the size of a device's buffers only when its first user opens it.
    static func isClosed(_ device: MappedDevice) -> Bool {
        // BLKBSZGET and BLKBSZSET
        func bufferSize(settingTo new: Int32? = nil) -> Int32? {
            let file = open(device.path, O_RDONLY | O_CLOEXEC)
            guard file >= 0 else { return nil }
            defer { close(file) }
            var size = new ?? 0
            return ioctl(file, new == nil ? 0x8008_1270 : 0x4008_1271, &size) == 0 ? size : nil
        }
        guard user(of: device.number) == nil, let usual = bufferSize(),
            bufferSize(settingTo: usual == 512 ? 1024 : 512) != nil
        else { return false }
        if bufferSize() == usual { return true }
        _ = bufferSize(settingTo: usual)
        return false
    }

    /// The mount point of one of the devices, which are given by numbers such as `43:0`. `mounts` is the text of
    /// `/proc/PID/mountinfo`.
    package static func mountPoint(of devices: Set<String>, in mounts: String) -> String? {
        for line in mounts.split(separator: "\n") {
            let fields = line.split(separator: " ")
            if fields.count > 4, devices.contains(String(fields[2])) { return String(fields[4]) }
        }
        return nil
    }
}
