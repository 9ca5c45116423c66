import Glibc
import Wire

/// An output file that has no name until it is complete, so that no partial file is left, however the command ends. `-`
/// is standard output. Existing files are never overwritten. Used by one task at a time.
package final class OutputFile {
    package let path: String
    private let descriptor: Int32
    /// True if the file was created with its name, because the file system does not support unnamed files.
    private let hasName: Bool
    /// The file's final size in bytes, set by the caller.
    package var size: UInt64 = 0
    private var isComplete = false
    private var position: UInt64 = 0
    private var writebackOffset: UInt64 = 0

    /// The buffer for small writes.
    private var writeBuffer: [UInt8] = []

    /// After this many bytes, the kernel is asked to start writeback, so that little is left for the final sync.
    private static let writebackBytes: UInt64 = 32 << 20
    private static let zeros = Bytes(repeating: 0, count: 1 << 20)

    /// Throws EEXIST when a file with this name exists.
    package init(_ path: String) throws(CommandError) {
        self.path = path
        guard path != "-" else {
            (descriptor, hasName) = (STDOUT_FILENO, false)
            return
        }
        var status = stat()
        guard lstat(path, &status) != 0 else {
            throw CommandError(errno: EEXIST, "\(path): it exists already: choose another name or remove it first")
        }
        let directory = Self.directory(of: path)
        let unnamed = open(directory, Self.tmpfileFlag | O_RDWR | O_CLOEXEC, 0o666)
        if unnamed >= 0 {
            (descriptor, hasName) = (unnamed, false)
            return
        }
        let named = open(path, O_CREAT | O_EXCL | O_RDWR | O_CLOEXEC, 0o666)
        guard named >= 0 else { throw Self.errnoError(path) }
        (descriptor, hasName) = (named, true)
    }

    deinit {
        guard path != "-" else { return }
        if hasName, !isComplete { unlink(path) }
        close(descriptor)
    }

    /// `O_TMPFILE`, which Swift does not import.
    private static let tmpfileFlag: Int32 = 0o20_000_000 | O_DIRECTORY

    private static func directory(of path: String) -> String {
        guard let slash = path.utf8.lastIndex(of: UInt8(ascii: "/")) else { return "." }
        return slash == path.startIndex ? "/" : String(path[..<slash])
    }

    /// Adds bytes.
    package func write(_ bytes: Bytes) throws(CommandError) {
        if bytes.count < 4096 {
            bytes.withUnsafeBytes { writeBuffer.append(contentsOf: $0) }
            return writeBuffer.count >= 1 << 16 ? try flush() : ()
        }
        try flush()
        try writeUnbuffered(bytes)
    }

    /// Adds zeros up to `end`, as a hole if possible.
    package func padWithZeros(to end: UInt64) throws(CommandError) {
        try flush()
        guard end > position else { return }
        if path != "-" {
            guard lseek(descriptor, off_t(end), SEEK_SET) >= 0 else { throw Self.errnoError(path) }
            position = end
        }
        while position < end { try writeUnbuffered(Self.zeros[0..<Int(min(end - position, UInt64(Self.zeros.count)))]) }
    }

    private func flush() throws(CommandError) {
        guard !writeBuffer.isEmpty else { return }
        let bytes = Bytes(writeBuffer)
        writeBuffer.removeAll(keepingCapacity: true)
        try writeUnbuffered(bytes)
    }

    private func writeUnbuffered(_ bytes: Bytes) throws(CommandError) {
        var done = 0
        while done < bytes.count {
            let count = bytes.withUnsafeBytes {
                Glibc.write(descriptor, $0.baseAddress?.advanced(by: done), $0.count - done)
            }
            if count < 0, errno == EINTR, !Task.isCancelled { continue }
            guard count > 0 else { throw Self.errnoError(path) }
            done += count
        }
        position += UInt64(bytes.count)
        if path != "-", position - writebackOffset >= Self.writebackBytes {
            posix_fadvise(descriptor, off_t(writebackOffset), off_t(position - writebackOffset), POSIX_FADV_DONTNEED)
            writebackOffset = position
        }
    }

    /// Syncs the complete file to disk, and then gives it its name.
    package func complete() throws(CommandError) {
        try flush()
        guard path != "-" else { return }
        guard ftruncate(descriptor, off_t(position)) == 0, fsync(descriptor) == 0 else { throw Self.errnoError(path) }
        if !hasName {
            let link = "/proc/self/fd/\(descriptor)"
            guard linkat(AT_FDCWD, link, AT_FDCWD, path, AT_SYMLINK_FOLLOW) == 0 else { throw Self.errnoError(path) }
        }
        isComplete = true
        let directory = open(Self.directory(of: path), O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard directory >= 0 else { return }
        fsync(directory)
        close(directory)
    }

    private static func errnoError(_ path: String) -> CommandError {
        let code = errno
        return CommandError(
            errno: code, "\(path == "-" ? "standard output" : path): \(String(cString: strerror(code)))")
    }
}
