import CommandSupport
import Glibc
import Wire

/// A source for the bytes of an image that also knows its holes.
protocol ImageSource: AnyObject {
    /// The source's name in messages.
    var path: String { get }
    /// The size in bytes; nil if it is unknown until the end is read.
    var size: UInt64? { get }
    /// The next range with data, from `offset` on; nil when only holes are left.
    func data(from offset: UInt64) throws(CommandError) -> Range<UInt64>?
    /// Reads `count` bytes of a data range. Reads must be sequential, and end at a multiple of `InputFile.pieceBytes`
    /// or at the end of the range.
    func read(at offset: UInt64, _ count: Int) throws(CommandError) -> Bytes?
}

/// A file, a block device, a pipe or standard input (`-`) that is read in large pieces. Used by one task at a time.
final class InputFile: ImageSource {
    let path: String
    /// The size of the file or device in bytes; nil if that is only known at the end.
    let size: UInt64?
    private let descriptor: Int32
    private var peekedPiece: Bytes?

    /// `SEEK_DATA` and `SEEK_HOLE`, which Swift does not import.
    private static let (seekData, seekHole): (Int32, Int32) = (3, 4)

    static let pieceBytes = 4 << 20

    /// Opens the file. Throws the error of the system call, such as ENOENT.
    init(_ path: String) throws(CommandError) {
        self.path = path
        descriptor = path == "-" ? STDIN_FILENO : open(path, O_RDONLY | O_CLOEXEC)
        var status = stat()
        guard descriptor >= 0, fstat(descriptor, &status) == 0 else { throw Self.failure(path) }
        switch status.st_mode & S_IFMT {
        case S_IFDIR:
            throw CommandError(errno: EISDIR, "\(path): it is a directory: give a file, or - for standard input")
        case S_IFREG, S_IFBLK:
            let start = lseek(descriptor, 0, SEEK_CUR)
            let end = lseek(descriptor, 0, SEEK_END)
            // Any part of standard input that was read before does not belong to this file.
            size = start == 0 && end >= 0 ? UInt64(end) : nil
            lseek(descriptor, start, SEEK_SET)
        default: size = nil
        }
    }

    deinit { if path != "-" { close(descriptor) } }

    /// The next bytes: a whole piece, except at the end; nil after that.
    func next() throws(CommandError) -> Bytes? {
        if let peekedPiece {
            self.peekedPiece = nil
            return peekedPiece
        }
        return try readFully(Self.pieceBytes) { [descriptor, size] buffer throws(CommandError) in
            if size == nil { try Self.waitForMore(descriptor) }
            return Glibc.read(descriptor, buffer.baseAddress, buffer.count)
        }
    }

    /// Peeks at the first piece, which `next` then returns again. Must be called before any other read.
    func peek() throws(CommandError) -> Bytes {
        peekedPiece = try next()
        return peekedPiece ?? .empty
    }

    /// Up to `count` bytes at `offset`; nil after the end.
    func read(at offset: UInt64, _ count: Int) throws(CommandError) -> Bytes? {
        var position = off_t(offset)
        return try readFully(count) { [descriptor] buffer throws(CommandError) in
            let count = pread(descriptor, buffer.baseAddress, buffer.count, position)
            position += max(count, 0)
            return count
        }
    }

    /// The next range with data, from `offset` on, if the file system knows about holes; nil when only holes are left.
    func data(from offset: UInt64) -> Range<UInt64>? {
        guard let size, offset < size else { return nil }
        let start = lseek(descriptor, off_t(offset), Self.seekData)
        guard start >= 0 else { return errno == ENXIO ? nil : offset..<size }
        // The file has grown after a hole.
        guard start < size else { return nil }
        let end = lseek(descriptor, start, Self.seekHole)
        return UInt64(start)..<(end > start ? min(UInt64(end), size) : size)
    }

    private func readFully(
        _ count: Int, _ read: (UnsafeMutableRawBufferPointer) throws(CommandError) -> Int
    ) throws(CommandError) -> Bytes? {
        var done = 0
        var failure: CommandError?
        let bytes = Bytes(count: count) { buffer in
            while done < count, failure == nil {
                do throws(CommandError) {
                    let count = try read(UnsafeMutableRawBufferPointer(rebasing: buffer[done...]))
                    if count < 0, errno == EINTR { continue }
                    guard count >= 0 else { throw Self.failure(path) }
                    if count == 0 { break }
                    done += count
                } catch {
                    failure = error
                }
            }
        }
        if let failure { throw failure }
        return done == 0 ? nil : bytes[0..<done].compacted()
    }

    /// Waits for more data in a pipe, and regularly checks whether the task was cancelled.
    private static func waitForMore(_ descriptor: Int32) throws(CommandError) {
        var wanted = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
        while poll(&wanted, 1, 100) == 0 {
            if Task.isCancelled { throw .interrupted }
        }
    }

    private static func failure(_ path: String) -> CommandError {
        let code = errno
        return CommandError(errno: code, "\(path): \(String(cString: strerror(code)))")
    }
}
