/// Memory of freed buffers, kept for new buffers of the same size. Fresh memory of this size comes from the kernel page
/// by page, which costs more than filling it.
///
/// Confined to its store's loop, like the buffers that come from it.
package final class BufferPool {
    /// Free buffers by size class: powers of two from one block to `largest`.
    private var free: [[UnsafeMutableRawPointer]]
    package private(set) var pooledBytes = 0
    private var seconds = 0

    package init() { free = Array(repeating: [], count: StoreLimits.maxPooledBufferBytes.trailingZeroBitCount + 1) }

    deinit { releaseAll() }

    /// Empties the pool from time to time, so that it does not keep the memory of its highest peak.
    package func secondPassed() {
        seconds += 1
        if seconds.isMultiple(of: StoreLimits.bufferPoolSeconds) { releaseAll() }
    }

    private func releaseAll() {
        for index in free.indices { while let base = free[index].popLast() { base.deallocate() } }
        pooledBytes = 0
    }

    /// The allocation size for `count` bytes; nil if buffers of that size are not pooled.
    static func allocationSize(_ count: Int) -> Int? {
        guard count <= StoreLimits.maxPooledBufferBytes else { return nil }
        return count <= 1 ? 1 : 1 << (Int.bitWidth - (count - 1).leadingZeroBitCount)
    }

    package func take(_ size: Int) -> UnsafeMutableRawPointer {
        if let base = free[size.trailingZeroBitCount].popLast() {
            pooledBytes -= size
            return base
        }
        return .allocate(byteCount: size, alignment: StoreLimits.blockSize)
    }

    package func recycle(_ base: UnsafeMutableRawPointer, size: Int) {
        guard pooledBytes + size <= StoreLimits.maxBufferPoolBytes else { return base.deallocate() }
        pooledBytes += size
        free[size.trailingZeroBitCount].append(base)
    }
}
