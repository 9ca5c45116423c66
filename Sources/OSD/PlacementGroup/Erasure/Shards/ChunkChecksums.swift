import ClusterMap
import Protocol
import Wire

/// The CRC-32C of every chunk of a base, at all positions. Each shard has this table as an attribute, so a rebuilt shard
/// can be verified, and shards that do not belong together are noticed.
package struct ChunkChecksums: Hashable, Sendable {
    package static var attribute: Name { "chunks" }

    package let chunkSize: Int
    /// For each stripe, a sum for each position. A stripe of zeros has none.
    private var stripes: [[UInt32]] = []

    package init(chunkSize: Int) { self.chunkSize = chunkSize }

    package var stripeCount: Int { stripes.count }

    /// Zero for a chunk of zeros, and only for that.
    package static func sum(of chunk: Bytes) -> UInt32 { chunk.isAllZero ? 0 : max(1, Checksum.crc32c(chunk)) }

    /// The sums of all positions; empty for a stripe that was never stored.
    package subscript(stripe: Int) -> [UInt32] {
        get { stripe < stripes.count ? stripes[stripe] : [] }
        set {
            while stripes.count <= stripe { stripes.append([]) }
            stripes[stripe] = newValue.allSatisfy { $0 == 0 } ? [] : newValue
            while stripes.last?.isEmpty == true { stripes.removeLast() }
        }
    }

    package func sum(ofStripe stripe: Int, at position: Int) -> UInt32 {
        position < self[stripe].count ? self[stripe][position] : 0
    }

    /// True if `data` is what the shard at a position must have in these stripes. Zeros at its end may be left out.
    package func matches(_ data: Bytes, stripes: Range<Int>, at position: Int) -> Bool {
        let data = data.padded(to: stripes.count * chunkSize)
        return stripes.enumerated().allSatisfy { index, stripe in
            Self.sum(of: data[index * chunkSize..<(index + 1) * chunkSize]) == sum(ofStripe: stripe, at: position)
        }
    }

    package init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        self = try reader.versioned("chunk checksums", supported: 1) { r, _ throws(WireError) in
            var table = ChunkChecksums(chunkSize: Int(try r.readU32()))
            table.stripes = try r.readArray(atMost: ShardLimits.stripes) { r throws(WireError) in
                try r.readArray(atMost: ErasureScheme.maxPositions) { r throws(WireError) in try r.readU32() }
            }
            return table
        }
        guard (1...ErasureScheme.chunkSize).contains(chunkSize) else { throw WireError("chunks of \(chunkSize) bytes") }
    }

    package var encoded: Bytes {
        .encoding(capacity: 16 + 32 * stripes.count) { writer in
            writer.versioned(1) { w in
                w.writeU32(UInt32(chunkSize))
                w.writeArray(stripes) { w, sums in w.writeArray(sums) { $0.writeU32($1) } }
            }
        }
    }
}
