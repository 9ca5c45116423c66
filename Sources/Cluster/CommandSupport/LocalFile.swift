import Glibc
import Wire

/// Files that commands read or write; `-` is standard input or output.
package enum LocalFile {
    /// Reads the whole file. Throws ENOENT and the like, and EFBIG when it has more than `limit` bytes: before reading
    /// if the size is known, otherwise during it. `what` names the kind of file.
    package static func read(_ path: String, atMost limit: Int, what: String) throws(CommandError) -> Bytes {
        let descriptor = path == "-" ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw failure(path) }
        defer { if path != "-" { close(descriptor) } }
        let tooLarge = CommandError(errno: EFBIG, "\(path): \(what) has at most \(limit >> 20) MiB")
        var status = stat()
        if fstat(descriptor, &status) == 0, status.st_size > limit { throw tooLarge }
        var bytes: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 1 << 16)
        while true {
            let count = Glibc.read(descriptor, &buffer, buffer.count)
            if count < 0, errno == EINTR { continue }
            guard count >= 0 else { throw failure(path) }
            if count == 0 { return Bytes(bytes) }
            bytes.append(contentsOf: buffer[..<count])
            guard bytes.count <= limit else { throw tooLarge }
        }
    }

    /// Reads a text file, normalising its encoding and line endings. See `read`.
    package static func text(_ path: String, atMost limit: Int, what: String) throws(CommandError) -> String {
        String(saved: try read(path, atMost: limit, what: what))
    }

    /// Creates or replaces the file. With the mode `0o600`, only its owner can read it, even if it existed before. A
    /// new file belongs to the owner of its directory, because root creates keys for services. Devices and pipes, which
    /// others use too, are not changed.
    package static func write(_ bytes: Bytes, to path: String, mode: mode_t = 0o666) throws(CommandError) {
        var status = stat()
        let isNewSecret = mode == 0o600 && path != "-" && lstat(path, &status) != 0
        // A symlink that is created concurrently is not followed.
        let flags = O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | (isNewSecret ? O_EXCL : 0)
        let descriptor = path == "-" ? STDOUT_FILENO : open(path, flags, mode)
        guard descriptor >= 0 else { throw failure(path) }
        defer { if path != "-" { close(descriptor) } }
        if isNewSecret, geteuid() == 0, stat(directory(of: path), &status) == 0 {
            _ = fchown(descriptor, status.st_uid, status.st_gid)
        }
        let isFile = fstat(descriptor, &status) == 0 && status.st_mode & S_IFMT == S_IFREG
        if mode == 0o600, path != "-", isFile, fchmod(descriptor, mode) != 0 { throw failure(path) }
        var done = 0
        let data = bytes.array
        while done < data.count {
            let count = data.withUnsafeBytes {
                Glibc.write(descriptor, $0.baseAddress?.advanced(by: done), data.count - done)
            }
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { throw failure(path) }
            done += count
        }
        // The file may hold the only copy of an essential key. Pipes and the like cannot be synced.
        if mode == 0o600, path != "-", fsync(descriptor) != 0, errno != EINVAL { throw failure(path) }
    }

    /// Creates or replaces the file atomically: a reader finds the complete old file or the complete new one, even after a crash.
    package static func replace(_ bytes: Bytes, at path: String, mode: mode_t = 0o666) throws(CommandError) {
        let new = path + newEnding
        unlink(new)
        try write(bytes, to: new, mode: mode)
        inheritOwner(of: path, for: new)
        try flush(new, O_RDONLY)
        guard rename(new, path) == 0 else { throw failure(path) }
        try flush(directory(of: path))
    }

    /// When running as root, gives the new file the owner of the previous file, or else of the directory. The file then
    /// still belongs to its service.
    private static func inheritOwner(of path: String, for new: String) {
        var status = stat()
        guard geteuid() == 0, stat(path, &status) == 0 || stat(directory(of: path), &status) == 0 else { return }
        _ = chown(new, status.st_uid, status.st_gid)
    }

    /// The absolute path without symbolic links; nil if it does not exist.
    package static func resolvedPath(_ path: String) -> String? {
        guard let location = realpath(path, nil) else { return nil }
        defer { free(location) }
        return String(cString: location)
    }

    /// The sorted names in a directory.
    package static func entries(of directory: String) throws(CommandError) -> [String] {
        guard let listing = opendir(directory) else {
            throw CommandError(
                errno: errno, "cannot list the directory \(directory): \(String(cString: strerror(errno)))")
        }
        defer { closedir(listing) }
        var names: [String] = []
        while let entry = readdir(listing) {
            // A directory entry may be shorter than the `dirent` struct, so read the name through a pointer.
            let start = UnsafeRawPointer(entry) + (MemoryLayout<dirent>.offset(of: \.d_name) ?? 0)
            let name = String(cString: start.assumingMemoryBound(to: CChar.self))
            if name != ".", name != ".." { names.append(name) }
        }
        return names.sorted()
    }

    /// The target of a link, whether it exists or not; nil if this is not a link.
    package static func target(ofLink path: String) -> String? {
        var text = [UInt8](repeating: 0, count: Int(PATH_MAX))
        let count = readlink(path, &text, text.count)
        return count < 0 ? nil : String(decoding: text.prefix(count), as: UTF8.self)
    }

    /// The directory that contains a path.
    package static func directory(of path: String) -> String {
        path.split(separator: "/").dropLast().reduce(path.hasPrefix("/") ? "/" : "./") { $0 + $1 + "/" }
    }

    /// The suffix of a temporary file that will replace another.
    package static let newEnding = ".new"

    /// Makes the entries of a directory durable.
    package static func flush(_ path: String, _ flags: Int32 = O_RDONLY | O_DIRECTORY) throws(CommandError) {
        let descriptor = open(path, flags | O_CLOEXEC)
        guard descriptor >= 0 else { throw failure(path) }
        defer { close(descriptor) }
        guard fsync(descriptor) == 0 else { throw failure(path) }
    }

    /// The error for the current `errno`.
    package static func failure(_ path: String) -> CommandError {
        let code = errno
        return CommandError(errno: code, "\(path): \(String(cString: strerror(code)))")
    }
}
