import Glibc
import Tasks
import Wire

/// A target in a directory, usually on a share. All names are resolved from a descriptor, so nothing gets onto the
/// local disk if the share is unmounted during a backup.
final class DirectoryStore: BackupStore {
    private let root: Int32
    /// The target's display name for messages.
    private let label: String
    /// The directory's owner, if this process runs as root. New files get this owner, so that the service can remove
    /// them.
    private let owner: (user: uid_t, group: gid_t)?

    private init(_ path: String, label: String, create: Bool) throws {
        if create, mkdir(path, 0o770) != 0, errno != EEXIST, errno != ENOENT, access(path, F_OK) != 0 {
            throw Self.failure(label, "the directory \(path) cannot be created")
        }
        let root = Glibc.open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard root >= 0 else {
            guard errno == ENOENT else { throw Self.failure(label, "the directory \(path) cannot be opened") }
            throw BackupError(
                errno: ENOENT, "\(label): the directory \(path) does not exist: mount its share", kind: .unavailable)
        }
        var status = stat()
        owner = geteuid() == 0 && fstat(root, &status) == 0 ? (status.st_uid, status.st_gid) : nil
        (self.root, self.label) = (root, label)
    }

    deinit { close(root) }

    /// With `create`, the directory is created if its parent exists.
    static func open(_ path: String, label: String, create: Bool) async throws -> DirectoryStore {
        try await runBlocking(label) { try DirectoryStore(path, label: label, create: create) }
    }

    func read(_ name: String, first count: Int) async throws -> Bytes? {
        try await Self.runBlocking(label) { [self] () -> Bytes? in
            let file = openat(root, name, O_RDONLY | O_CLOEXEC)
            if file < 0, errno == ENOENT || errno == ENOTDIR { return nil }
            guard file >= 0 else { throw failure("reading", opening: name) }
            defer { close(file) }
            var status = stat()
            guard fstat(file, &status) == 0 else { throw failure("reading", name) }
            var done = 0
            let bytes = try Bytes(count: min(count, Int(status.st_size))) { buffer in
                while done < buffer.count {
                    let more = Glibc.read(file, buffer.baseAddress?.advanced(by: done), buffer.count - done)
                    if more == 0 { return }
                    guard more > 0 || errno == EINTR else { throw failure(ofContents: name) }
                    done += max(0, more)
                }
            }
            return bytes[0..<done]
        }
    }

    func write(_ bytes: Bytes, as name: String) async throws {
        try await Self.runBlocking(label) { [self] in try create(name, bytes) }
    }

    func createExclusively(_ name: String, with bytes: Bytes) async throws -> Bool {
        try await Self.runBlocking(label) { [self] in
            let temporary = "\(name).\(UInt64.random(in: 0...UInt64.max).digits).new"
            try create(temporary, bytes)
            defer { unlinkat(root, temporary, 0) }
            let isNew = linkat(root, temporary, root, name, 0) == 0
            guard isNew || errno == EEXIST else {
                guard errno == EPERM || errno == EOPNOTSUPP else { throw failure("writing", name) }
                throw BackupError(
                    errno: EOPNOTSUPP, "\(label): its file system has no hard links, which backups need: choose another"
                )
            }
            for folder in Self.folders(above: name).reversed() + ["."] { try sync(folder: folder) }
            return isNew
        }
    }

    func list(_ folder: String) async throws -> [String] {
        try await Self.runBlocking(label) { [self] in
            let path = folder.isEmpty ? "." : folder
            let descriptor = openat(root, path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
            if descriptor < 0, errno == ENOENT || errno == ENOTDIR { return [] }
            guard descriptor >= 0, let listing = fdopendir(descriptor) else {
                throw failure("listing", opening: path)
            }
            defer { closedir(listing) }
            var names: [String] = []
            while true {
                errno = 0
                guard let entry = readdir(listing) else { break }
                // Do not copy `d_name`: the entry may be shorter than `dirent`.
                let start = UnsafeRawPointer(entry) + (MemoryLayout<dirent>.offset(of: \.d_name) ?? 0)
                let name = String(cString: start.assumingMemoryBound(to: CChar.self))
                if name != ".", name != ".." { names.append(name) }
            }
            // A listing that ends early could hide a manifest from the collector.
            guard errno == 0 else { throw failure("listing", path) }
            return names
        }
    }

    func remove(_ name: String) async throws -> Bool {
        try await Self.runBlocking(label) { [self] in
            guard unlinkat(root, name, 0) == 0 || errno == ENOENT else { throw failure("removing", name) }
            return true
        }
    }

    func removeFolder(_ folder: String) async throws {
        try await Self.runBlocking(label) { [self] in _ = unlinkat(root, folder, AT_REMOVEDIR) }
    }

    func sync(_ folders: [String]) async throws {
        try await Self.runBlocking(label) { [self] in for folder in folders { try sync(folder: folder) } }
    }

    private func sync(folder: String) throws {
        let descriptor = openat(root, folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        if descriptor < 0, errno == ENOENT { return }
        guard descriptor >= 0 else { throw failure("syncing", folder) }
        defer { close(descriptor) }
        // Some network file systems return EINVAL, because their directory changes are already synchronous.
        guard fsync(descriptor) == 0 || errno == EINVAL else { throw failure("syncing", folder) }
    }

    /// Writes and syncs a new file, and creates its folders.
    private func create(_ name: String, _ bytes: Bytes) throws {
        let flags = O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC
        var file = openat(root, name, flags, 0o660)
        if file < 0, errno == ENOENT {
            for folder in Self.folders(above: name) {
                let isNew = mkdirat(root, folder, 0o770) == 0
                guard isNew || errno == EEXIST else { throw failure("creating", folder) }
                if isNew, let owner { _ = fchownat(root, folder, owner.user, owner.group, AT_SYMLINK_NOFOLLOW) }
            }
            file = openat(root, name, flags, 0o660)
        }
        guard file >= 0 else { throw failure("writing", name) }
        defer { close(file) }
        if let owner { _ = fchown(file, owner.user, owner.group) }
        var done = 0
        while done < bytes.count {
            let more = bytes.withUnsafeBytes { Glibc.write(file, $0.baseAddress?.advanced(by: done), $0.count - done) }
            guard more > 0 || errno == EINTR else { break }
            done += max(0, more)
        }
        guard done == bytes.count, fsync(file) == 0 else {
            let error = failure("writing", name)
            unlinkat(root, name, 0)
            throw error
        }
        // Drop the file from the page cache. A backup is not read again soon, and must not evict the host's other data.
        posix_fadvise(file, 0, 0, POSIX_FADV_DONTNEED)
    }

    /// The folders that contain a name, the outermost first.
    private static func folders(above name: String) -> [String] {
        name.indices.filter { name[$0] == "/" }.map { String(name[..<$0]) }
    }

    private static func runBlocking<Output: Sendable>(
        _ label: String, _ body: @escaping @Sendable () throws -> Output
    ) async throws -> Output {
        let time = BackupLimits.directoryTime
        guard let output = try await withTimeout(time, { try await BlockingCall<Output>.run { _ in try body() } })
        else {
            throw BackupError(
                errno: ETIMEDOUT, "\(label) has not answered for \(time.components.seconds) s: check its share",
                kind: .unavailable)
        }
        return output
    }

    private func failure(_ action: String, _ name: String) -> BackupError { Self.failure(label, "\(action) \(name)") }

    /// The error for a file or folder that cannot be opened. A wrong owner or a damaged inode affects only that one.
    private func failure(_ action: String, opening name: String) -> BackupError {
        let error = failure(action, name)
        guard [EACCES, EPERM, EBADMSG, EUCLEAN].contains(error.errno) else { return error }
        return BackupError(errno: error.errno, error.description, kind: .refused)
    }

    /// The error for an unreadable file. A bad sector damages only that file, so the other backups must remain
    /// available for listing and restoring.
    private func failure(ofContents name: String) -> BackupError {
        let error = failure("reading", name)
        return [EIO, EBADMSG, EUCLEAN, EISDIR].contains(error.errno) ? .damaged(error.description) : error
    }

    /// The error for the current `errno`.
    private static func failure(_ label: String, _ what: @autoclosure () -> String) -> BackupError {
        let code = errno
        if code == ENOSPC || code == EDQUOT { return .targetFullError(label, errno: code) }
        let isUnavailable = [ESTALE, ENOTCONN, EHOSTDOWN, EHOSTUNREACH, ETIMEDOUT].contains(code)
        return BackupError(
            errno: code, "\(label): \(what()): \(String(cString: strerror(code)))",
            kind: isUnavailable ? .unavailable : .other)
    }
}

extension BackupError {
    static func targetFullError(_ target: String, errno: Int32) -> BackupError {
        BackupError(errno: errno, "\(target) is full: remove old backups, or give it more space")
    }
}
