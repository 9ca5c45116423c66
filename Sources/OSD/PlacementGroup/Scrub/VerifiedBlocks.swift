import Protocol
import Wire

/// The result of `PGStore.verify`: the checksums of consecutive blocks.
struct VerifiedBlocks {
    static let blockSize = Int(PGLimits.blockSize)
    private static let joiner = BlockChecksums(size: blockSize)
    private static let checksumOfZeros = Checksum.crc32c(Bytes(repeating: 0, count: blockSize))

    private let checksums: [UInt32]

    init(_ result: Bytes) {
        var reader = ByteReader(result)
        checksums = (0..<result.count / 4).compactMap { _ in try? reader.readU32() }
    }

    var count: Int { checksums.count }

    /// The checksum of all blocks, after other bytes with the checksum `first`.
    func checksum(after first: UInt32) -> UInt32 { Self.joiner.joined(checksums, after: first) }

    /// The checksum of some blocks; nil if all are zeros. Blocks after the last count as zeros.
    func checksum(of blocks: Range<Int>) -> UInt32? {
        let sums = blocks.map { $0 < checksums.count ? checksums[$0] : Self.checksumOfZeros }
        return sums.allSatisfy { $0 == Self.checksumOfZeros } ? nil : Self.joiner.joined(sums)
    }
}
