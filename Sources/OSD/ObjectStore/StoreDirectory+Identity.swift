import Glibc
import Storage
import Wire

extension StoreDirectory {
    /// The identity of the store in a directory, which an OSD may be using; nil if there is none.
    public static func identity(in path: String) -> StoreIdentity? {
        let file = open(path + "/block", O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return nil }
        defer { close(file) }
        let block = UnsafeMutableRawBufferPointer.allocate(byteCount: StoreLimits.blockSize, alignment: 4096)
        defer { block.deallocate() }
        // Both copies have the same identity. One of them may be half written.
        for offset in StoreLimits.superblockOffsets where pread(file, block.baseAddress, block.count, off_t(offset)) > 0
        {
            if let found = try? Superblock(UnsafeRawBufferPointer(block)) { return found.identity }
        }
        return nil
    }
}
