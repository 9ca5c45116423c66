/// Memory of freed buffers, kept for new buffers of the same size. Fresh memory of this size comes from the kernel page
/// by page, which costs more than filling it.
///
/// Confined to its store's loop, like the buffers that come from it.
final class BufferPool {
    /// Free buffers by size class: powers of two from one block to `largest`.
    private var free: [[UnsafeMutableRawPointer]]
    private var pooledBytes = 0

    init() { free = Array(repeating: [], count: StoreLimits.maxPooledBufferBytes.trailingZeroBitCount + 1) }

    deinit {
        for list in free { for base in list { base.deallocate() } }
    }

    /// The allocation size for `count` bytes; nil if buffers of that size are not pooled.
    static func allocationSize(_ count: Int) -> Int? {
        guard count <= StoreLimits.maxPooledBufferBytes else { return nil }
        return count <= 1 ? 1 : 1 << (Int.bitWidth - (count - 1).leadingZeroBitCount)
    }

    func take(_ size: Int) -> UnsafeMutableRawPointer {
        if let base = free[size.trailingZeroBitCount].popLast() {
            pooledBytes -= size
            return base
        }
        return .allocate(byteCount: size, alignment: StoreLimits.blockSize)
    }

    func recycle(_ base: UnsafeMutableRawPointer, size: Int) {
        guard pooledBytes + size <= StoreLimits.maxBufferPoolBytes else { return base.deallocate() }
        pooledBytes += size
        free[size.trailingZeroBitCount].append(base)
    }
}
