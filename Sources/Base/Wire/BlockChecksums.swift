/// Combines the CRC-32Cs of equally sized blocks into the CRC-32C of their concatenation, in a few instructions per
/// block.
public struct BlockChecksums: Sendable {
    /// Tables that advance a checksum by one block. This is linear, so it needs one table for each byte of the
    /// checksum.
    private let advanceTable: [UInt32]

    /// For blocks of `size` bytes.
    public init(size: Int) {
        let block = PartialChecksum(value: 0, count: size)
        advanceTable = (0..<4 * 256).map { (index: UInt32) in
            var sum = PartialChecksum(value: (index & 0xff) << (index >> 8 * 8), count: 0)
            sum.append(block)
            return sum.value
        }
    }

    /// The checksum of blocks that have these checksums, in this order.
    public func joined(_ checksums: [UInt32]) -> UInt32 { joined(checksums, after: 0) }

    /// Like `joined`, after other bytes with the checksum `first`.
    package func joined(_ checksums: some Sequence<UInt32>, after first: UInt32) -> UInt32 {
        var sum = first
        for next in checksums {
            var joined = next
            for byte in 0..<4 {
                joined ^= advanceTable[byte << 8 | Int(sum & 0xff)]
                sum >>= 8
            }
            sum = joined
        }
        return sum
    }
}
