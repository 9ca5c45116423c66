import Glibc
import Protocol

extension StoreLocation {
    /// The location of a store's directory, with links resolved; nil if it cannot be determined.
    init?(of path: String) {
        guard let resolved = realpath(path, nil) else { return nil }
        defer { free(resolved) }
        let directory = String(cString: resolved)
        guard directory.utf8.count <= Self.limit else { return nil }
        // Administrators know the device below an encrypted mapping, and not its number in the device mapper.
        let device = SysfsDevice(holding: directory).map { $0.isEncrypted ? $0.drive : $0 }
        self.init(directory: directory, device: device?.name ?? "")
    }
}
