import ObjectStore
import Testing

@Suite struct BufferPoolTests {
    @Test func memoryOfAPeakIsReleased() {
        let pool = BufferPool(), size = 1 << 20
        for _ in 0..<2 {
            for base in (0..<8).map({ _ in pool.take(size) }) { pool.recycle(base, size: size) }
            pool.secondPassed()
            #expect(pool.pooledBytes == 8 * size)
            for _ in 1..<30 { pool.secondPassed() }
            #expect(pool.pooledBytes == 0)
        }
    }
}
