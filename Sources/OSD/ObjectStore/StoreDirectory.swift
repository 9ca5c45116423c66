import CSupport
import Glibc
import KeyValueStore
import Storage
import Wire

/// The store in production.
public typealias DiskStore = ObjectStore<FileDevice, RocksDBStore>

/// A directory that holds a store, locked for this process while this object exists: `block`, `meta/`, `lock`.
/// If there is a link `fast`, it leads to a directory on another device that has `meta/` instead, and `journal`.
///
/// While `formatting` exists, the format has not finished: nothing is stored, and it may begin again. Until there is a
/// store, `lock` may contain the id that the store will have.
public final class StoreDirectory: Sendable {
    public let path: String
    private let lock: Int32

    /// Locks the directory, which must exist and contain a store or nothing; with `holdsStore` it must contain a store.
    /// A directory that is refused is not changed. Files that this thread creates from now on belong to the directory's
    /// owner.
    public init(_ path: String, holdsStore: Bool = false) throws(StoreError) {
        self.path = path
        nacre_make_files_for_owner(path)
        let name = path + "/lock"
        var descriptor = open(name, O_RDWR | O_CLOEXEC)
        if descriptor < 0, errno == ENOENT {
            if try !Self.isFormatted(path), holdsStore { throw Self.missingStoreError(path) }
            descriptor = open(name, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        }
        guard descriptor >= 0 else { throw .fromErrno(errno, "cannot use the store directory \(path)") }
        guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
            let holder = Self.lockHolder(of: descriptor)
            close(descriptor)
            throw StoreError(
                .inUse,
                "store directory \(path) is in use by " + (holder.map { "process \($0)" } ?? "another process")
                    + ": stop it, or give this OSD another directory")
        }
        lock = descriptor
    }

    /// The process that has locked the file, if the system can tell.
    private static func lockHolder(of descriptor: Int32) -> Int? {
        var info = stat()
        guard fstat(descriptor, &info) == 0, let file = fopen("/proc/locks", "r") else { return nil }
        defer { fclose(file) }
        var line = [CChar](repeating: 0, count: 256)
        while fgets(&line, Int32(line.count), file) != nil {
            // 1: FLOCK ADVISORY WRITE 1234 fd:01:5678 0 EOF
            let text = String(decoding: line.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
            let fields = text.split(whereSeparator: \.isWhitespace)
            if fields.count > 5, fields[1] == "FLOCK", fields[5].hasSuffix(":\(info.st_ino)"),
                let process = Int(fields[4]),
                process > 0
            {
                return process
            }
        }
        return nil
    }

    deinit {
        // A child process that was just forked also has the file open for a moment.
        flock(lock, LOCK_UN)
        close(lock)
    }

    private var blockPath: String { path + "/block" }
    private var fastPath: String { path + "/fast" }
    private var journalPath: String { fastPath + "/journal" }
    private var keysPath: String { (fastDirectory == nil ? path : fastPath) + "/meta" }
    private var markerPath: String { path + "/formatting" }

    /// The directory of the journal and the metadata store, if they are in a separate one.
    public var fastDirectory: String? { Self.target(ofLink: fastPath) }

    private static func target(ofLink path: String) -> String? {
        var target = [UInt8](repeating: 0, count: Int(PATH_MAX))
        let count = readlink(path, &target, target.count)
        return count < 0 ? nil : String(decoding: target[..<count], as: UTF8.self)
    }

    /// True when there is a store. Throws when the directory contains something else.
    public func isFormatted() throws(StoreError) -> Bool { try Self.isFormatted(path) }

    private static func isFormatted(_ path: String) throws(StoreError) -> Bool {
        func exists(_ name: String) -> Bool { access(path + "/" + name, F_OK) == 0 }
        if exists("formatting") { return false }
        if exists("block") && (exists("meta") || exists("fast/meta")) { return true }
        if let fast = target(ofLink: path + "/fast") {
            throw StoreError(
                .foreign, "the store in \(path) has its journal in \(fast), which is not there: mount that device")
        }
        guard let directory = opendir(path) else { throw .fromErrno(errno, "cannot list the store directory \(path)") }
        defer { closedir(directory) }
        while let entry = readdir(directory) {
            let name = withUnsafePointer(to: &entry.pointee.d_name) {
                $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if ![".", "..", "lock", "lost+found", "keyring", "keyring.new"].contains(name) {
                throw StoreError(
                    .foreign, "directory \(path) holds \(name) and no store: give this OSD an empty directory")
            }
        }
        return false
    }

    /// Throws when the file systems do not allow a store here. Leaves nothing behind.
    public func checkFileSystems(options: StoreOptions = StoreOptions()) throws(StoreError) {
        try Self.checkFileSystems(path)
        guard let fast = options.fastDirectory else { return }
        guard access(fast + "/.", W_OK) == 0 else { throw .fromErrno(errno, "cannot put the journal into \(fast)") }
        try Self.checkFileSystems(fast)
    }

    private static func checkFileSystems(_ path: String) throws(StoreError) {
        // Without `O_TMPFILE` support, the check is left to the format.
        let file = nacre_open_unnamed(path)
        guard file >= 0 else { return }
        defer { close(file) }
        do throws(DeviceError) {
            try FileSpace(descriptor: file, path: path).prepareEmptyFile()
        } catch {
            throw .fromErrno(error.code, "no store can be made in \(path)", error.description)
        }
    }

    /// The id for the store that will be created here. It is on disk when this returns, and stays the same until a
    /// format has finished. So an OSD whose first startup is interrupted is not registered again under another id.
    public func reserveStoreID() throws(StoreError) -> UniqueID {
        var text = [UInt8](repeating: 0, count: 36)
        let length = pread(lock, &text, text.count, 0)
        let known = UniqueID(String(decoding: text.prefix(max(0, length)), as: UTF8.self))
        var random = SystemRandomNumberGenerator()
        let id = known ?? UniqueID(using: &random)
        text = Array(id.description.utf8)
        guard pwrite(lock, text, text.count, 0) == text.count, fsync(lock) == 0 else {
            throw .fromErrno(errno, "cannot write to the store directory \(path)")
        }
        try syncDirectory()
        return id
    }

    private static func missingStoreError(_ path: String) -> StoreError {
        StoreError(.foreign, "there is no store in \(path)")
    }

    /// Makes an empty store.
    public func format(_ identity: StoreIdentity, options: StoreOptions = StoreOptions()) throws(StoreError) {
        guard try !isFormatted() else { throw StoreError(.foreign, "directory \(path) already holds a store") }
        let marker = open(markerPath, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
        guard marker >= 0 else { throw .fromErrno(errno, "cannot create a store in \(path)") }
        close(marker)
        try syncDirectory()
        unlink(fastPath)
        if let fast = options.fastDirectory { try linkFastDirectory(in: fast, for: identity.store) }
        unlink(blockPath)
        unlink(journalPath)
        let options = try optionsForNewStore(options)
        let device = try createBlockFile(options)
        do throws(KeyValueError) {
            try RocksDBStore.destroy(directory: keysPath)
            try RocksDBStore(directory: keysPath, create: true).flush()
        } catch {
            throw StoreError(.failed, error.description)
        }
        do throws(DeviceError) {
            try formatBlockFile(device, identity, options)
        } catch {
            throw .fromErrno(error.code, "cannot create a store in \(path)", error.description)
        }
        if fastDirectory != nil { try syncDirectory(fastPath) }
        try syncDirectory()
        unlink(markerPath)
        try syncDirectory()
        clearReservedID()
    }

    /// Gives the store a directory of its own in `parent`, which several stores may share.
    private func linkFastDirectory(in parent: String, for store: UniqueID) throws(StoreError) {
        guard let resolved = realpath(parent, nil) else {
            throw .fromErrno(errno, "cannot put the journal into \(parent)")
        }
        defer { free(resolved) }
        let directory = String(cString: resolved) + "/\(store)"
        guard nacre_make_directory(directory) == 0 || errno == EEXIST, symlink(directory, fastPath) == 0 else {
            throw .fromErrno(errno, "cannot put the journal into \(directory)")
        }
        try syncDirectory(parent)
    }

    /// The options for a new store: adds a salt, and sizes the journal to fit the file system.
    private func optionsForNewStore(_ options: StoreOptions) throws(StoreError) -> StoreOptions {
        var info = statvfs()
        let journalDirectory = fastDirectory ?? path
        guard statvfs(journalDirectory, &info) == 0 else {
            throw .fromErrno(errno, "cannot create a store in \(journalDirectory)")
        }
        let available = UInt64(info.f_bavail) * UInt64(info.f_frsize) / options.neighbours
        var options = options
        options.salt = UInt64.random(in: 1 ... .max)
        options.journalSize = StoreLimits.journalLength(of: options.journalSize, within: available)
        options.deferredSize = StoreLimits.deferredLength(
            of: options.deferredLength, within: min(available, 4 * (options.capacity?.rawValue ?? available)))
        return options
    }

    /// Creates the block file of a new store. Leaves nothing behind on failure.
    private func createBlockFile(_ options: StoreOptions) throws(StoreError) -> FileDevice {
        do throws(DeviceError) {
            let ring = options.dataStart - StoreLimits.journalStart
            let journal = fastDirectory == nil ? nil : try JournalFile(path: journalPath, creating: ring)
            let device = try FileDevice(
                path: blockPath, journal: journal, create: true, unsafeNoFlush: options.unsafeNoFlush,
                withoutRing: options.withoutRing)
            try device.prepareFile()
            return device
        } catch {
            unlink(blockPath)
            unlink(journalPath)
            // If an earlier attempt left files, keep the marker: only it shows that they are not a store.
            if access(keysPath, F_OK) != 0, fastDirectory == nil { unlink(markerPath) }
            throw .fromErrno(error.code, "cannot create a store in \(path)", error.description)
        }
    }

    /// Clears the reserved ID once the store exists. If the store is removed, the next one here must get a new ID.
    private func clearReservedID() {
        if ftruncate(lock, 0) == 0 { fsync(lock) }
    }

    private func formatBlockFile(_ device: FileDevice, _ identity: StoreIdentity, _ options: StoreOptions)
        throws(DeviceError)
    {
        do throws(StoreError) {
            try DiskStore.format(device, identity: identity, options: options)
        } catch {
            throw DeviceError(code: error.code == .noSpace ? ENOSPC : EIO, error.description)
        }
    }

    /// Opens the store, which must belong to `cluster` and `osd` if these are given. Calls `beforeWaiting` when writes
    /// of an earlier process are still in flight, and waits for them.
    public func openStore(
        cluster: UniqueID? = nil, osd: OSDID? = nil, options: StoreOptions = StoreOptions(),
        beforeWaiting: () -> Void = {}
    ) throws(StoreError) -> DiskStore {
        let device = try openDevice(options, beforeWaiting: beforeWaiting)
        let superblock = try Superblock.read(from: device)
        let identity = superblock.identity
        if let cluster, cluster != identity.cluster {
            throw StoreError(
                .otherCluster, "the store in \(path) belongs to cluster \(identity.cluster), not to \(cluster)")
        }
        if let osd, osd != identity.osd {
            throw StoreError(.otherOSD, "the store in \(path) belongs to \(identity.osd), not to \(osd)")
        }
        device.checkForSharedSpace(journal: superblock.ringLength)
        // The process that created the store may have been killed before it did this.
        clearReservedID()
        return try DiskStore.open(device, try openMetadataStore(options, for: device), options: options)
    }

    /// The identity of the store. Throws when there is none.
    public func identity() throws(StoreError) -> StoreIdentity {
        try DiskStore.identity(of: try openDevice(StoreOptions()))
    }

    /// Opens the block file, and waits for the writes of an earlier process.
    package func openDevice(_ options: StoreOptions, beforeWaiting: () -> Void = {}) throws(StoreError) -> FileDevice {
        guard try isFormatted() else { throw Self.missingStoreError(path) }
        let device: FileDevice
        do throws(DeviceError) {
            let journal = fastDirectory == nil ? nil : try JournalFile(path: journalPath)
            device = try FileDevice(
                path: blockPath, journal: journal, unsafeNoFlush: options.unsafeNoFlush,
                withoutRing: options.withoutRing)
            try device.awaitPreviousProcess(beforeWaiting)
        } catch {
            throw .fromErrno(error.code, "cannot open the store in \(path)", error.description)
        }
        if let journal = device.journal, try journal.range.upperBound != Superblock.read(from: device).dataStart {
            throw StoreError(
                .foreign, "\(journal.path) is not as long as the journal: recreate this OSD from its peers")
        }
        return device
    }

    /// Opens the metadata store. Opening writes to it.
    package func openMetadataStore(_ options: StoreOptions, for device: FileDevice) throws(StoreError) -> RocksDBStore {
        var keyOptions = RocksDBStore.Options(diskBytes: device.size + device.growable, on: .current)
        keyOptions.unsafeNoFlush = options.unsafeNoFlush
        do throws(KeyValueError) {
            return try RocksDBStore(
                directory: keysPath, create: false, options: keyOptions, wakeDescriptor: device.eventDescriptor)
        } catch {
            throw StoreError(.failed, error.description)
        }
    }

    private func syncDirectory(_ other: String? = nil) throws(StoreError) {
        let path = other ?? path
        let descriptor = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw .fromErrno(errno, "cannot open the store directory \(path)") }
        defer { close(descriptor) }
        guard fsync(descriptor) == 0 else { throw .fromErrno(errno, "cannot flush the store directory \(path)") }
    }
}

extension StoreError {
    /// An error for a failed system call, with a code that tells the user what to do.
    static func fromErrno(_ error: Int32, _ context: String, _ detail: String? = nil) -> StoreError {
        let code: Code =
            switch error {
            case EACCES, EPERM: .permission
            case EROFS: .readOnly
            case ENOSPC: .noSpace
            case ENOENT, ENOTDIR: .foreign
            case EOPNOTSUPP: .unsupported
            default: .failed
            }
        return StoreError(code, "\(context): \(detail ?? String(cString: strerror(error)))")
    }
}

extension ObjectStore {
    /// The identity of the store on the device.
    public static func identity(of device: Device) throws(StoreError) -> StoreIdentity {
        try Superblock.read(from: device).identity
    }

    /// Bytes of the journal.
    package var journalLength: UInt64 { superblock.journalLength }
}

extension ObjectStore where Device == FileDevice {
    /// The descriptor that becomes readable when `poll` has something to do.
    public var eventDescriptor: Int32 { device.eventDescriptor }

    /// One-line warnings about the device, for the administrator. Empty if all is well.
    public var deviceWarnings: [String] {
        let fallback = device.fallbackReason.map {
            "the store works without io_uring, with threads, which costs more: \($0)"
        }
        return (fallback.map { [$0] } ?? []) + device.warnings
    }
}
