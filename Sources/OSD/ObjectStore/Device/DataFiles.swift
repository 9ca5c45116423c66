import CUring
import Glibc

/// The files that hold a device's bytes: the block file, and further ones once that has reached the size limit of files.
/// A further file is named after the offset at which it begins, such as `block.from-17592118935552`.
final class DataFiles {
    struct File {
        let descriptor: Int32
        let path: String
        /// The device offset of the file's first byte.
        let start: UInt64
    }

    /// A range of a file, and where it begins within a range of the device.
    struct Part {
        let file: File
        let offset: UInt64
        let range: Range<Int>
    }

    /// A dot alone would also match a copy that is named after its date.
    fileprivate static let infix = ".from-"

    /// In the order of their offsets.
    private(set) var all: [File] = []

    /// Opens the block file and its successors. With `create`, the block file must not exist.
    init(path: String, create: Bool) throws(DeviceError) {
        try open(path, start: 0, create: create)
        for start in create ? [] : Self.furtherStarts(of: path) {
            try open(path + Self.infix + "\(start)", start: start, create: false)
        }
    }

    deinit { for file in all { close(file.descriptor) } }

    private func open(_ path: String, start: UInt64, create: Bool) throws(DeviceError) {
        let descriptor = nacre_open_direct(path, create ? 1 : 0)
        guard descriptor >= 0 else { throw .fromErrno("cannot open \(path)") }
        all.append(File(descriptor: descriptor, path: path, start: start))
    }

    /// The directory of a block file.
    static func directory(of path: String) -> String { path.lastIndex(of: "/").map { String(path[...$0]) } ?? "./" }

    /// The offsets of the files after a block file, in order.
    static func furtherStarts(of path: String) -> [UInt64] {
        guard let listing = opendir(directory(of: path)) else { return [] }
        defer { closedir(listing) }
        let prefix = (path.split(separator: "/").last ?? "") + infix
        var starts: [UInt64] = []
        while let entry = readdir(listing) {
            let name = withUnsafeBytes(of: &entry.pointee.d_name) {
                String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self)
            }
            if name.hasPrefix(prefix), let start = UInt64(name.dropFirst(prefix.count)), start > 0 {
                starts.append(start)
            }
        }
        return starts.sorted()
    }

    /// The size of the device. If a file was truncated, the device ends there, as a single file would.
    func measureSize() throws(DeviceError) -> UInt64 {
        var size: UInt64 = 0
        for file in all where file.start <= size {
            var info = stat()
            guard fstat(file.descriptor, &info) == 0 else { throw .fromErrno("cannot use \(file.path)") }
            size = file.start + UInt64(info.st_size)
        }
        return size
    }

    /// Adds a durable, locked file that begins at `start`. The last one must hold more than its first block.
    func append(at start: UInt64) throws(DeviceError) {
        let last = all[all.count - 1], path = all[0].path + Self.infix + "\(start)"
        guard start > last.start + UInt64(StoreLimits.blockSize) else {
            throw DeviceError(code: EFBIG, "\(last.path) cannot grow")
        }
        guard fdatasync(last.descriptor) == 0 else { throw .fromErrno("cannot flush \(last.path)") }
        // The file gets its name last, so a crash leaves none that is half prepared.
        let draft = all[0].path + ".next"
        unlink(draft)
        let descriptor = nacre_open_direct(draft, 1)
        guard descriptor >= 0 else { throw .fromErrno("cannot create \(draft)") }
        do throws(DeviceError) {
            try Self.publish(descriptor, from: draft, as: path)
        } catch {
            close(descriptor)
            unlink(draft)
            throw error
        }
        all.append(File(descriptor: descriptor, path: path, start: start))
    }

    /// Prepares and locks an empty file, and gives it a name that is not in use.
    private static func publish(_ file: Int32, from draft: String, as path: String) throws(DeviceError) {
        try FileSpace(descriptor: file, path: draft).prepareEmptyFile()
        let folder = Glibc.open(directory(of: path), O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        defer { close(folder) }
        guard access(path, F_OK) != 0 else { throw DeviceError(code: EEXIST, "\(path) exists already") }
        guard flock(file, LOCK_EX | LOCK_NB) == 0, fsync(file) == 0, rename(draft, path) == 0 else {
            throw .fromErrno("cannot create \(path)")
        }
        guard fsync(folder) == 0 else {
            defer { unlink(path) }
            throw .fromErrno("cannot create \(path)")
        }
    }

    /// The parts of the files that hold a range of the device, in order.
    func parts(at offset: UInt64, count: Int) -> [Part] {
        let range = offset..<offset + UInt64(count)
        return all.indices.compactMap { index in
            let held = range.clamped(to: all[index].start..<(index + 1 < all.count ? all[index + 1].start : .max))
            guard !held.isEmpty else { return nil }
            let first = Int(held.lowerBound - offset)
            return Part(file: all[index], offset: held.lowerBound - all[index].start, range: first..<first + held.count)
        }
    }
}

extension StoreDirectory {
    /// The bytes that the block files of the store in a directory take on their file system.
    public static func allocatedBytes(in directory: String) -> UInt64 {
        let block = directory + "/block"
        return ([block] + DataFiles.furtherStarts(of: block).map { block + DataFiles.infix + "\($0)" }).reduce(0) {
            sum, path in
            var info = stat()
            return stat(path, &info) == 0 ? sum + UInt64(info.st_blocks) * 512 : sum
        }
    }
}
