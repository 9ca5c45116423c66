import CSupport
import CommandSupport
import Commands
import Glibc
import Wire

/// Mounts and unmounts the recorded disks.
extension OSDDisks {
    /// Mounts or links the OSD's disk at its directory, and mounts the device of its journal. A new disk is formatted
    /// first. There is no timeout.
    package func attach(_ osd: String, keys: DiskKeys = .none) async throws(CommandError) {
        if let disk = disks[osd] {
            if let shared = disk.shared { try await attach(shared, keys: keys) }
            if disk.kind.id == nil {
                try await blocking { () throws(CommandError) in try link(osd, to: disk) }
            } else {
                try await mount(osd, disk, keys)
            }
        }
        if let journal = journalDisk(of: osd) { try await attach(journal, keys: keys) }
    }

    /// The names of the devices for journals.
    var journalDisks: [String] { disks.keys.filter { $0.hasPrefix(Self.journalPrefix) }.sorted() }

    /// The name of the recorded device that holds an OSD's journal. The OSD's data disk must be mounted.
    func journalDisk(of osd: String) -> String? {
        Self.journalName(inStore: "\(directory)/\(osd)").flatMap { disks[$0] == nil ? nil : $0 }
    }

    /// The name of the device on which a store expects its journal.
    static func journalName(inStore path: String) -> String? {
        let name = LocalFile.target(ofLink: path + "/fast")?.split(separator: "/").dropLast().last
        return name?.hasPrefix(journalPrefix) == true ? name.map(String.init) : nil
    }

    private func link(_ osd: String, to disk: Disk) throws(CommandError) {
        guard disk.kind == .directory || DiskMount.isMounted(disk.path) else {
            throw CommandError(errno: ENODEV, "nothing is mounted at \(disk.path)")
        }
        if disk.shared != nil { try Self.makeDirectory("\(directory)/\(disk.path)") }
        guard symlink(disk.path, "\(directory)/\(osd)") == 0 || errno == EEXIST else {
            throw LocalFile.failure("\(directory)/\(osd)")
        }
    }

    private func mount(_ name: String, _ disk: Disk, _ keys: DiskKeys) async throws(CommandError) {
        let location = "\(directory)/\(name)"
        let found = try await blocking { () throws(CommandError) -> EmptyDisk? in
            if DiskMount.isMounted(location) { return nil }
            if let device = device(of: name) { return device }
            let id = disk.kind.id?.description ?? ""
            throw CommandError(errno: ENODEV, "its disk is not there: \(id), which was \(disk.path)")
        }
        guard let device = found, let id = disk.kind.id else { return }
        let encrypted = disk.kind.isEncrypted ? EncryptedDisk(disk: device, id: id) : nil
        var key = ""
        if let encrypted, !EncryptedDisk.isOpen(id) {
            // A key is created only for a disk that has never been used.
            let isUnused = !encrypted.hasHeader && access(location, F_OK) != 0
            key = isUnused ? try await keys.createKey(of: id, for: device.path) : try await keys.key(of: id)
        }
        try await blocking { [key] () throws(CommandError) in
            // The OSDs of a shared disk start at the same time.
            try FileLock.withLock("/run/nacre-disk-\(id).lock") { () throws(CommandError) in
                if DiskMount.isMounted(location) { return }
                // The directory is created after the file system.
                let isNew = access(location, F_OK) != 0
                let source = try encrypted.map { disk throws(CommandError) in try open(disk, key: key, isNew: isNew) }
                if source == nil { try device.formatIfNeeded(id, isNew: isNew, for: directory) }
                try Self.makeMountPoint(location)
                try DiskMount.mount((source ?? device).path, at: location)
            }
        }
    }

    /// Returns the decrypted device, with a file system.
    private func open(_ disk: EncryptedDisk, key: String, isNew: Bool) throws(CommandError) -> EmptyDisk {
        let mapping = EncryptedDisk.decryptedDevice(of: disk.id)
        if !EncryptedDisk.isOpen(disk.id) {
            if isNew, disk.hasHeader, disk.lacksKeyslot { try disk.disk.wipe(for: disk.id) }
            if !disk.hasHeader { try disk.format(key: key, isNew: isNew) }
            try disk.open(key: key)
        }
        guard mapping.fileSystemSize == nil else { return mapping }
        try mapping.requireUnformatted(isNew: isNew)
        // The file system gets a new UUID. Reusing the disk's id would make the name in /dev/disk/by-uuid ambiguous.
        var random = SystemRandomNumberGenerator()
        try mapping.format(UniqueID(using: &random), for: directory)
        return mapping
    }

    /// Creates the mount point durably, because its existence shows that the disk is in use. A marker file in it
    /// prevents daemons from creating a new OSD there while the disk is missing.
    static func makeMountPoint(_ location: String) throws(CommandError) {
        try makeDirectory(location)
        let marker = "\(location)/\(MountPoints.mark)"
        guard access(marker, F_OK) != 0 else { return }
        try LocalFile.replace(Bytes((LocalFile.resolvedPath(location) ?? location) + "\n"), at: marker)
        try LocalFile.flush(location + "/..")
    }

    private static func makeDirectory(_ directory: String) throws(CommandError) {
        guard nacre_make_directory(directory) == 0 || errno == EEXIST else {
            throw CommandError(errno: errno, "cannot make \(directory): \(String(cString: strerror(errno)))")
        }
    }

    /// Unmounts a device, and closes it if it is encrypted.
    func unmount(_ name: String) throws(CommandError) {
        guard let kind = disks[name]?.kind, let id = kind.id else { return }
        try DiskMount.unmount("\(directory)/\(name)")
        if kind.isEncrypted { try EncryptedDisk.close(id) }
    }

    /// Unmounts or unlinks a disk, and forgets it with all its OSDs. Nothing on the disk changes.
    mutating func detach(_ name: String) throws(CommandError) {
        guard let disk = disks[name] else { return }
        let (location, users) = ("\(directory)/\(name)", osds(on: name))
        try unmount(name)
        // Remove the record first, because a recorded device without a mount point would count as unused.
        for osd in users + [name] { try forget(osd) }
        for link in users + (disk.kind.id == nil ? [name] : ["\(name)/\(MountPoints.mark)"]) {
            unlink("\(directory)/\(link)")
        }
        if disk.kind.id != nil { rmdir(location) }
    }
}

/// Runs work that may hang on a disk, so that it does not block one of the few threads that all tasks share.
func blocking<Value: Sendable>(_ body: @escaping @Sendable () throws(CommandError) -> Value) async throws(CommandError)
    -> Value
{
    try await runBlocking { Result(catching: body) }.get()
}
