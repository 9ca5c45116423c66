import ClusterMap
import CommandSupport
import Glibc
import ObjectStore
import Wire

/// The contents of a disk that Nacre has formatted.
struct UsedDisk {
    /// The OSDs of the cluster that have their stores on it. `folder` is their directory on a shared disk.
    private(set) var stores: [(folder: String?, osd: OSDID, journal: String?)] = []
    /// The OSDs of the cluster that have their journals on it.
    private(set) var journals: [OSDID] = []

    var osds: [OSDID] { stores.map(\.osd) + journals }

    /// A disk whose formatting was interrupted holds nothing. Throws ENOKEY if it is encrypted with an unknown key.
    init(_ device: EmptyDisk, _ kind: OSDDisks.Kind, in map: OSDMap, keys: DiskKeys) async throws(CommandError) {
        let source = kind.isEncrypted ? EmptyDisk(path: try await HostDisks.unlock(device.path, keys: keys)) : device
        defer { if case .encrypted(let id) = kind { try? EncryptedDisk.close(id) } }
        guard source.fileSystemSize != nil else { return }
        // Another host may have the disk mounted, so the first pass changes nothing.
        guard try !read(source.path, in: map), device.owner != nil else { return }
        // After a power cut or an error, the newest files may exist only in the file system's journal.
        try DiskMount.repairFileSystem(source.path)
        _ = try read(source.path, in: map)
    }

    /// Returns false if the disk seems empty, or if some of its files cannot be opened.
    private mutating func read(_ device: String, in map: OSDMap) throws(CommandError) -> Bool {
        let mountPoint = "/run/nacre-probe.\(getpid())"
        guard mkdir(mountPoint, 0o700) == 0 else { throw LocalFile.failure(mountPoint) }
        defer { rmdir(mountPoint) }
        try DiskMount.mountReadOnly(device, at: mountPoint)
        defer { try? DiskMount.unmount(mountPoint) }
        let folders = try LocalFile.entries(of: mountPoint).filter { $0 != "lost+found" }
        stores = []
        for folder in [nil] + folders.map(Optional.some) {
            let path = "\(mountPoint)/\(folder ?? ".")"
            guard let store = StoreDirectory.identity(in: path), map.osds[store.osd]?.uuid == store.store else {
                continue
            }
            stores.append((folder, store.osd, OSDDisks.journalName(inStore: path)))
        }
        journals = map.osdsInOrder.filter { folders.contains("\($0.record.uuid)") }.map(\.id)
        return !folders.isEmpty && folders.allSatisfy { Self.isComplete("\(mountPoint)/\($0)") }
    }

    private static func isComplete(_ path: String) -> Bool {
        var status = stat()
        guard lstat(path, &status) == 0 else { return false }
        guard status.st_mode & S_IFMT == S_IFDIR else { return true }
        return (try? LocalFile.entries(of: path))?.allSatisfy { isComplete("\(path)/\($0)") } ?? false
    }
}
