/// Memory that a device writes into, and that becomes `Bytes` without a copy. It reserves space for their checksum.
public final class AlignedMemory {
    private let storage: ByteStorage
    private let start: Int
    /// The size in bytes.
    public let count: Int

    /// Uninitialised memory of `count` bytes that begins at a multiple of `alignment`, a power of two.
    public init(count: Int, alignment: Int) {
        storage = .allocate(count + alignment - 1 + MemoryLayout<KnownChecksum>.size)
        start = -Int(bitPattern: storage.base) & (alignment - 1)
        self.count = count
    }

    /// The first byte.
    public var base: UnsafeMutableRawPointer { UnsafeMutableRawPointer(storage.base) + start }

    /// A slice of the memory, which must not be written to afterwards.
    public func bytes(_ range: Range<Int>) -> Bytes {
        precondition(range.lowerBound >= 0 && range.upperBound <= count, "range \(range) outside \(count) bytes")
        return Bytes(storage: storage, start: start + range.lowerBound, count: range.count)
    }

    /// A slice of the memory, with the CRC-32C that it must have. The sender need not compute the checksum, and the
    /// receiver notices if the bytes have changed in memory since they were verified.
    public func bytes(_ range: Range<Int>, checksum: UInt32) -> Bytes {
        let bytes = bytes(range)
        storage.storeChecksum(KnownChecksum(start: bytes.start, count: bytes.count, value: checksum))
        return bytes
    }
}
