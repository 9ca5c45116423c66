import CUring
import Glibc

/// The journal's ring as a separate file on a faster device. The block file has a hole in that range, so all offsets
/// stay the same.
final class JournalFile {
    let descriptor: Int32
    let path: String
    /// The device offsets that this file holds.
    let range: Range<UInt64>

    /// Opens the file. With `length`, it is created with that size, and must not exist.
    init(path: String, creating length: UInt64? = nil) throws(DeviceError) {
        let descriptor = nacre_open_direct(path, length == nil ? 0 : 1)
        guard descriptor >= 0 else { throw .fromErrno("cannot open \(path)") }
        var info = stat()
        do throws(DeviceError) {
            if let length {
                let space = FileSpace(descriptor: descriptor, path: path)
                try space.prepareEmptyFile()
                try space.allocate(at: 0, count: Int(length))
            }
            guard fstat(descriptor, &info) == 0 else { throw .fromErrno("cannot use \(path)") }
        } catch {
            close(descriptor)
            throw error
        }
        (self.descriptor, self.path) = (descriptor, path)
        range = StoreLimits.journalStart..<StoreLimits.journalStart + UInt64(info.st_size)
    }

    deinit { close(descriptor) }
}
