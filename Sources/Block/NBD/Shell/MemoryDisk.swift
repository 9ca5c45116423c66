import Glibc
import Wire

/// A disk in the memory of this process, initially empty and lost when the process ends: for measuring the server
/// without a cluster, and for trying clients.
///
/// Unwritten blocks take no memory and are reported as holes. Confined to the event loop of its server; `@unchecked
/// Sendable` relies on that.
public final class MemoryDisk: Export, @unchecked Sendable {
    public let size: UInt64
    private let contents: Mapping
    /// For each block, whether it was written since it was last cleared.
    private let writtenBlocks: Mapping

    /// Bytes of a block: each hole consists of whole blocks.
    private static let blockBytes: UInt64 = 65_536
    /// Blocks that one status request examines.
    private static let blocksPerStatusReply: UInt64 = 1 << 20

    /// An empty disk of `size` bytes. Nil when `size` is not from 1 to `Limits.memoryDiskBytes`, or the system lacks
    /// the address space.
    public init?(size: UInt64) {
        guard (1...Limits.memoryDiskBytes).contains(size), let contents = Mapping(size),
            let writtenBlocks = Mapping((size + Self.blockBytes - 1) / Self.blockBytes)
        else { return nil }
        (self.size, self.contents, self.writtenBlocks) = (size, contents, writtenBlocks)
    }

    public var description: ExportDescription {
        ExportDescription(
            name: "memory", summary: "a disk in memory, gone when the server ends", size: size,
            features: [.trim, .writeZeroes, .fastZero, .multipleConnections],
            contexts: [ExportContext(name: ExportContext.allocationName, id: 0)])
    }

    public func read(offset: UInt64, length: Int, reply: PendingReply) {
        let end = offset + UInt64(length)
        var (position, isWritten) = extent(from: offset, to: end)
        guard position < end else {
            return isWritten ? reply.complete(with: bytes(offset, end)) : reply.completeWithZeroes()
        }
        var parts = [part(offset, position, isWritten)]
        while position < end {
            let next: UInt64
            (next, isWritten) = extent(from: position, to: end)
            parts.append(part(position, next, isWritten))
            position = next
        }
        reply.complete(with: parts)
    }

    public func write(offset: UInt64, data: Bytes, fua: Bool, reply: PendingReply) {
        data.withUnsafeBytes { contents[offset].copyMemory(from: $0.baseAddress!, byteCount: $0.count) }
        markWritten(offset, offset + UInt64(data.count))
        reply.complete()
    }

    public func flush(reply: PendingReply) { reply.complete() }

    public func trim(offset: UInt64, length: UInt64, fua: Bool, reply: PendingReply) {
        clear(offset, offset + length)
        reply.complete()
    }

    public func writeZeroes(offset: UInt64, length: UInt64, options: ZeroOptions, reply: PendingReply) {
        clear(offset, offset + length)
        if options.contains(.noHole) { markWritten(offset, offset + length) }
        reply.complete()
    }

    public func status(of context: ExportContext, offset: UInt64, length: UInt64, isOne: Bool, reply: StatusReply) {
        let end = min(offset + length, (offset / Self.blockBytes + Self.blocksPerStatusReply) * Self.blockBytes)
        var extents: [StatusExtent] = []
        var position = offset
        repeat {
            let (next, isWritten) = extent(from: position, to: end)
            extents.append(
                StatusExtent(length: next - position, flags: isWritten ? 0 : StatusExtent.hole | StatusExtent.zero))
            position = next
        } while position < end && !isOne && extents.count < Limits.statusExtents
        reply.complete(with: extents)
    }

    public func connectionLost(_ connection: ConnectionID, hasAsked: Bool) {}

    // MARK: Blocks

    /// The end of the run that begins at `start`, at most `end`, and whether the run was written.
    private func extent(from start: UInt64, to end: UInt64) -> (end: UInt64, isWritten: Bool) {
        let isWritten = isBlockWritten(start / Self.blockBytes)
        var next = start / Self.blockBytes + 1
        while next * Self.blockBytes < end, isBlockWritten(next) == isWritten { next += 1 }
        return (min(next * Self.blockBytes, end), isWritten)
    }

    private func isBlockWritten(_ block: UInt64) -> Bool { writtenBlocks[block].load(as: UInt8.self) != 0 }

    private func markWritten(_ start: UInt64, _ end: UInt64) {
        memset(
            writtenBlocks[start / Self.blockBytes], 1, Int((end - 1) / Self.blockBytes - start / Self.blockBytes + 1))
    }

    private func part(_ start: UInt64, _ end: UInt64, _ isWritten: Bool) -> ReadPart {
        isWritten ? .data(bytes(start, end)) : .zeroes(Int(end - start))
    }

    private func bytes(_ start: UInt64, _ end: UInt64) -> Bytes {
        Bytes(copying: UnsafeRawBufferPointer(start: contents[start], count: Int(end - start)))
    }

    private func clear(_ start: UInt64, _ end: UInt64) {
        var position = start
        while position < end {
            let (next, isWritten) = extent(from: position, to: end)
            if isWritten { discardBlocks(position, next) }
            position = next
        }
    }

    /// Releases whole blocks, and overwrites the cleared parts of other blocks.
    private func discardBlocks(_ start: UInt64, _ end: UInt64) {
        let first = (start + Self.blockBytes - 1) / Self.blockBytes
        let last = end == size ? (end + Self.blockBytes - 1) / Self.blockBytes : end / Self.blockBytes
        guard first < last else { return contents.zero(start, end) }
        contents.zero(start, first * Self.blockBytes)
        contents.zero(min(last * Self.blockBytes, end), end)
        contents.release(first * Self.blockBytes, min(last * Self.blockBytes, size))
        memset(writtenBlocks[first], 0, Int(last - first))
    }
}

/// A zero-filled memory mapping. Its pages take memory only once they are written.
private final class Mapping {
    private let start: UnsafeMutableRawPointer
    private let count: Int

    init?(_ count: UInt64) {
        let flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE
        guard let start = mmap(nil, Int(count), PROT_READ | PROT_WRITE, flags, -1, 0), start != MAP_FAILED else {
            return nil
        }
        (self.start, self.count) = (start, Int(count))
    }

    deinit { munmap(start, count) }

    subscript(offset: UInt64) -> UnsafeMutableRawPointer { start + Int(offset) }

    func zero(_ start: UInt64, _ end: UInt64) { memset(self[start], 0, Int(end - start)) }

    /// `start` must be the start of a page.
    func release(_ start: UInt64, _ end: UInt64) { madvise(self[start], Int(end - start), MADV_DONTNEED) }
}
