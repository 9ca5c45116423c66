import Wire

/// The pieces of a request in shared memory: the driver's data, then the space for the device's reply.
struct Chain {
    private(set) var readable: ContiguousArray<UnsafeMutableRawBufferPointer> = []
    private(set) var writable: ContiguousArray<UnsafeMutableRawBufferPointer> = []
    private(set) var readableBytes = 0
    private(set) var writableBytes = 0

    /// Follows the descriptors from `head` on; false when they do not form a request.
    mutating func readDescriptors(from head: UInt16, of ring: SplitRing, in memory: GuestMemory) -> Bool {
        readable.removeAll(keepingCapacity: true)
        writable.removeAll(keepingCapacity: true)
        (readableBytes, writableBytes) = (0, 0)
        var (table, count, index) = (UnsafeRawPointer(ring.descriptors), Int(ring.count), Int(head))
        var (left, isInner) = (count, false)
        while true {
            guard index < count, left > 0 else { return false }
            left -= 1
            let entry = Descriptor(at: table + 16 * index)
            if entry.isIndirect {
                guard !isInner, !entry.hasNextDescriptor, entry.length >= 16, entry.length % 16 == 0,
                    entry.address % 8 == 0, let inner = memory.bytes(guest: entry.address, Int(entry.length))
                else { return false }
                (table, count, index) = (UnsafeRawPointer(inner.baseAddress!), inner.count / 16, 0)
                (left, isInner) = (min(count, Limits.maxIndirectDescriptors), true)
                continue
            }
            guard entry.isDeviceWritable || writable.isEmpty else { return false }
            // A range that is contiguous for the guest may be in two regions here.
            var (address, rest) = (entry.address, Int(entry.length))
            repeat {
                guard let piece = memory.contiguousPrefix(guest: address, atMost: rest) else { return false }
                if entry.isDeviceWritable { writable.append(piece) } else { readable.append(piece) }
                (address, rest) = (address &+ UInt64(piece.count), rest - piece.count)
            } while rest > 0
            if entry.isDeviceWritable { writableBytes += Int(entry.length) } else { readableBytes += Int(entry.length) }
            guard entry.hasNextDescriptor else { return true }
            index = Int(entry.next)
        }
    }

    /// Copies the driver's data from `offset` on; `target` must not be longer than the rest of it.
    func copyReadable(from offset: Int, to target: UnsafeMutableRawBufferPointer) {
        var (skipped, done) = (offset, 0)
        for piece in readable where done < target.count {
            guard skipped < piece.count else {
                skipped -= piece.count
                continue
            }
            let part = min(piece.count - skipped, target.count - done)
            (target.baseAddress! + done).copyMemory(from: piece.baseAddress! + skipped, byteCount: part)
            (skipped, done) = (0, done + part)
        }
    }

    /// Writes `count` bytes into the reply from `offset` on: those of `source`, or zeros.
    func writeReply(_ source: UnsafeRawPointer?, _ count: Int, at offset: Int) {
        var (skipped, done) = (offset, 0)
        for piece in writable where done < count {
            guard skipped < piece.count else {
                skipped -= piece.count
                continue
            }
            let part = min(piece.count - skipped, count - done)
            let target = piece.baseAddress! + skipped
            if let source {
                target.copyMemory(from: source + done, byteCount: part)
            } else {
                target.initializeMemory(as: UInt8.self, repeating: 0, count: part)
            }
            (skipped, done) = (0, done + part)
        }
    }
}
