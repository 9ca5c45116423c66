import CSharedMemory
import Glibc

/// The memory that a front end shares with this process: it contains the queues, and the data of requests. It is mapped
/// while anything uses it. Its content can change at any time, so code that bases a decision on it must read it only
/// once.
package final class GuestMemory: Sendable {
    /// A memory region, as the front end describes it.
    package struct Region: Sendable {
        /// The address in the guest.
        var guestAddress: UInt64
        var count: UInt64
        /// The address at which the front end has mapped the region.
        var userAddress: UInt64
        /// The region's offset in its file.
        var fileOffset: UInt64

        package init(guestAddress: UInt64, count: UInt64, userAddress: UInt64, fileOffset: UInt64) {
            (self.guestAddress, self.count) = (guestAddress, count)
            (self.userAddress, self.fileOffset) = (userAddress, fileOffset)
        }
    }

    private struct Mapped: @unchecked Sendable {
        var region: Region
        var start: UnsafeMutableRawPointer
    }

    private let parts: ContiguousArray<Mapped>

    /// Maps the regions from their files, which may then be closed. Nil when one cannot be mapped, or its file could
    /// shrink.
    package init?(_ regions: [(Region, file: CInt)]) {
        var parts: ContiguousArray<Mapped> = []
        for (region, file) in regions {
            let (length, isTooLong) = region.count.addingReportingOverflow(region.fileOffset)
            // Maps the file up to the region's end, because huge pages can only be mapped from their own boundaries.
            guard !isTooLong, region.count > 0, let start = Self.map(file, length) else {
                Self.unmap(parts)
                return nil
            }
            parts.append(Mapped(region: region, start: start + Int(region.fileOffset)))
        }
        self.parts = parts
    }

    deinit { Self.unmap(parts) }

    /// Maps the first `length` bytes of a file. Returns nil if the file is shorter, or could shrink later.
    static func map(_ file: CInt, _ length: UInt64) -> UnsafeMutableRawPointer? {
        var status = stat()
        guard fstat(file, &status) == 0, nacre_cannot_shrink(file) != 0, length <= UInt64(status.st_size),
            let start = mmap(nil, Int(length), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_NORESERVE, file, 0)
        else { return nil }
        return start == MAP_FAILED ? nil : start
    }

    private static func unmap(_ parts: ContiguousArray<Mapped>) {
        for part in parts {
            let offset = Int(part.region.fileOffset)
            munmap(part.start - offset, offset + Int(part.region.count))
        }
    }

    /// The memory at an address of the guest; nil when it is not entirely shared.
    func bytes(guest address: UInt64, _ count: Int) -> UnsafeMutableRawBufferPointer? {
        for part in parts where address >= part.region.guestAddress {
            let offset = address - part.region.guestAddress
            guard offset < part.region.count, UInt64(count) <= part.region.count - offset else { continue }
            return UnsafeMutableRawBufferPointer(start: part.start + Int(offset), count: count)
        }
        return nil
    }

    /// The longest prefix of `count` bytes at a guest address that lies in one region; nil if no region has the
    /// address.
    func contiguousPrefix(guest address: UInt64, atMost count: Int) -> UnsafeMutableRawBufferPointer? {
        for part in parts where address >= part.region.guestAddress {
            let offset = address - part.region.guestAddress
            guard offset < part.region.count else { continue }
            let length = min(UInt64(count), part.region.count - offset)
            return UnsafeMutableRawBufferPointer(start: part.start + Int(offset), count: Int(length))
        }
        return nil
    }

    /// The memory at an address of the front end.
    func bytes(user address: UInt64, _ count: Int) -> UnsafeMutableRawPointer? {
        for part in parts where address >= part.region.userAddress {
            let offset = address - part.region.userAddress
            guard offset < part.region.count, UInt64(count) <= part.region.count - offset else { continue }
            return part.start + Int(offset)
        }
        return nil
    }
}
