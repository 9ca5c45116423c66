import Glibc
import Wire

/// Space reservations of the stores on one file system, so that no store uses space that another is about to write.
///
/// A claim is a lock on the top directory of the file system, and its length is the number of claimed bytes. Other
/// stores add up these locks. They never wait for one, even if its owner is stopped or slow, and the locks end with the
/// owner's process. A store that cannot read that directory, or sees another top directory, works as if it were alone.
package final class SpaceClaims: Sendable {
    private let descriptor: Int32
    /// Where this store's locks begin. Other stores have other ranges.
    private let start: off_t

    private static let rangeSize: off_t = 1 << 40
    /// The maximum size of a claim. `join` locks the last byte of the store's range. The byte before it stays unlocked,
    /// so that the two locks never merge.
    private static let claimLimit = rangeSize - 2
    /// F_OFD_GETLK and F_OFD_SETLK, which Glibc does not export to Swift. With these, each store of a process has its
    /// own locks.
    private static let getLock: Int32 = 36
    private static let setLock: Int32 = 37

    /// For a store in `directory`.
    package init(directory: String) {
        let flags = O_RDONLY | O_DIRECTORY | O_CLOEXEC
        var top = open(directory, flags)
        var info = stat(), above = stat()
        fstat(top, &info)
        start = off_t(UInt64(info.st_ino).quickHash(seed: 0).magnitude % 0x7f_ffff) * Self.rangeSize
        while top >= 0 {
            let parent = openat(top, "..", flags)
            guard parent >= 0 else { break }
            guard fstat(parent, &above) == 0, above.st_dev == info.st_dev, above.st_ino != info.st_ino else {
                close(parent)
                break
            }
            close(top)
            top = parent
            info = above
        }
        descriptor = top
    }

    deinit { if descriptor >= 0 { close(descriptor) } }

    /// Claims this many bytes, in place of the previous claim.
    func claim(_ bytes: Int) {
        let bytes = min(off_t(bytes), Self.claimLimit)
        // This order leaves no moment without a claim.
        if bytes > 0 { lock(F_RDLCK, from: start, count: bytes, Self.setLock) }
        lock(F_UNLCK, from: start + bytes, count: Self.claimLimit + 1 - bytes, Self.setLock)
    }

    var bytesClaimedByOthers: Int {
        otherStoresLocks(from: 0, to: .max).reduce(0) { Self.isRegistrationLock($1) ? $0 : $0 + $1.count }
    }

    /// Registers this store as sharing the file system's free space. Returns the number of registered stores.
    package func join() -> Int {
        lock(F_RDLCK, from: start + Self.rangeSize - 1, count: 1, Self.setLock)
        return 1 + otherStoresLocks(from: 0, to: .max).count(where: Self.isRegistrationLock)
    }

    private static func isRegistrationLock(_ lock: Range<off_t>) -> Bool {
        lock.lowerBound % rangeSize == rangeSize - 1
    }

    /// The locks of other stores in a range.
    private func otherStoresLocks(from lower: off_t, to upper: off_t) -> [Range<off_t>] {
        guard lower < upper else { return [] }
        // Finds any lock that conflicts with this range. No claim has the length 0, which would lock an unbounded
        // range.
        guard let found = lock(F_WRLCK, from: lower, count: upper - lower, Self.getLock),
            found.l_type != Int16(F_UNLCK), found.l_len > 0
        else { return [] }
        let first = max(lower, found.l_start), end = min(upper, found.l_start + found.l_len)
        return [first..<end] + otherStoresLocks(from: lower, to: first) + otherStoresLocks(from: end, to: upper)
    }

    @discardableResult
    private func lock(_ type: Int32, from first: off_t, count: off_t, _ command: Int32) -> flock? {
        var lock = flock()
        lock.l_type = Int16(type)
        lock.l_whence = Int16(SEEK_SET)
        lock.l_start = first
        lock.l_len = count
        return fcntl(descriptor, command, &lock) == 0 ? lock : nil
    }
}
