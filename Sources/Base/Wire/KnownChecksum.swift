/// The precomputed CRC-32C of a part of a `ByteStorage`.
struct KnownChecksum {
    /// Where the part begins and how long it is.
    var start: Int
    var count: Int
    var value: UInt32
}

extension ByteStorage {
    /// Stores the checksum in the last bytes of the allocation, which must be reserved for it.
    func storeChecksum(_ checksum: KnownChecksum) {
        checksumAddress.storeBytes(of: checksum, as: KnownChecksum.self)
        withUnsafeMutablePointerToHeader { $0.pointee |= .min }
    }

    fileprivate var checksumAddress: UnsafeMutableRawPointer {
        UnsafeMutableRawPointer(base) + allocatedSize - MemoryLayout<KnownChecksum>.size
    }
}

extension Bytes {
    /// The checksum of exactly these bytes, if it is known.
    var knownChecksum: UInt32? {
        guard storage.header < 0 else { return nil }
        defer { withExtendedLifetime(storage) {} }
        let known = storage.checksumAddress.loadUnaligned(as: KnownChecksum.self)
        return known.start == start && known.count == count ? known.value : nil
    }
}
