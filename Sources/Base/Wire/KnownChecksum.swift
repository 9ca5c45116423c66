/// The CRC-32C of a part of a `ByteStorage`, known before anyone has asked for it.
struct KnownChecksum {
    /// Where the part begins and how long it is.
    var start: Int
    var count: Int
    var value: UInt32
}

extension ByteStorage {
    /// Keeps the checksum in the last bytes of the allocation, which must be free for it.
    func keep(_ checksum: KnownChecksum) {
        placeOfChecksum.storeBytes(of: checksum, as: KnownChecksum.self)
        withUnsafeMutablePointerToHeader { $0.pointee |= .min }
    }

    fileprivate var placeOfChecksum: UnsafeMutableRawPointer {
        UnsafeMutableRawPointer(base) + room - MemoryLayout<KnownChecksum>.size
    }
}

extension Bytes {
    /// The checksum of exactly these bytes, if it is known.
    var knownChecksum: UInt32? {
        guard storage.header < 0 else { return nil }
        defer { withExtendedLifetime(storage) {} }
        let known = storage.placeOfChecksum.loadUnaligned(as: KnownChecksum.self)
        return known.start == start && known.count == count ? known.value : nil
    }
}
