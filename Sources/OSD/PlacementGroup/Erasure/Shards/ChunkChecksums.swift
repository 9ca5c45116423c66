import ClusterMap
import Protocol
import Storage
import Wire

/// The CRC-32C of every chunk of a base, at all positions. Each shard has this table as an attribute, so a rebuilt
/// shard can be verified, and shards that do not belong together are noticed.
///
/// | bytes | what |
/// |---|---|
/// | 4 | the size of a chunk |
/// | array | for each stripe, an array with a sum (u32) for each position |
/// | array | since version 2: for each stripe, the earlier base (u64) that it is unchanged from, or 0 |
package struct ChunkChecksums: Hashable, Sendable {
    package static var attribute: Name { "chunks" }

    package let chunkSize: Int
    /// For each stripe, a sum for each position. A stripe of zeros has none.
    private var stripes: [[UInt32]] = []
    /// Maps each inherited stripe to the oldest base that is known to have the same content.
    package private(set) var origins: [Int: BaseID] = [:]

    package init(chunkSize: Int) { self.chunkSize = chunkSize }

    package var stripeCount: Int { stripes.count }

    /// The checksum of a chunk. It is 0 only if the chunk is all zeros.
    package static func sum(of chunk: Bytes) -> UInt32 { chunk.isAllZero ? 0 : max(1, Checksum.crc32c(chunk)) }

    /// The sums of all positions; empty for a stripe that was never stored.
    package subscript(stripe: Int) -> [UInt32] {
        get { stripe < stripes.count ? stripes[stripe] : [] }
        set {
            while stripes.count <= stripe { stripes.append([]) }
            stripes[stripe] = newValue.allSatisfy { $0 == 0 } ? [] : newValue
            while stripes.last?.isEmpty == true { stripes.removeLast() }
            origins[stripe] = nil
        }
    }

    /// Marks all stripes as inherited from `source`, unless they have an older origin. The caller then sets the stripes
    /// that the new base changes.
    package mutating func inherit(from source: BaseID) {
        for stripe in stripes.indices { setOrigin(origins[stripe] ?? source, of: stripe) }
    }

    package mutating func setOrigin(_ base: BaseID, of stripe: Int) {
        if !self[stripe].isEmpty, base != .none { origins[stripe] = base }
    }

    /// The stripes in which a position has data.
    func stripes(at position: Int) -> [Int] { (0..<stripeCount).filter { sum(ofStripe: $0, at: position) != 0 } }

    /// The stripes in which this position's chunk has the same checksum as in another base.
    func stripes(at position: Int, like other: ChunkChecksums) -> [Int] {
        guard other.chunkSize == chunkSize else { return [] }
        return stripes(at: position).filter { sum(ofStripe: $0, at: position) == other.sum(ofStripe: $0, at: position) }
    }

    package func sum(ofStripe stripe: Int, at position: Int) -> UInt32 {
        position < self[stripe].count ? self[stripe][position] : 0
    }

    /// True if `data` matches the checksums of these stripes at the shard position. Trailing zeros may be omitted.
    package func matches(_ data: Bytes, stripes: Range<Int>, at position: Int) -> Bool {
        let data = data.padded(to: stripes.count * chunkSize)
        return stripes.enumerated().allSatisfy { index, stripe in
            Self.sum(of: data[index * chunkSize..<(index + 1) * chunkSize]) == sum(ofStripe: stripe, at: position)
        }
    }

    /// Like `matches`, for the checksums of the data's blocks.
    func matches(_ blocks: VerifiedBlocks, stripes: Range<Int>, at position: Int) -> Bool {
        let count = chunkSize / VerifiedBlocks.blockSize
        return stripes.enumerated().allSatisfy { index, stripe in
            blocks.checksum(of: index * count..<(index + 1) * count).map { max(1, $0) } ?? 0
                == sum(ofStripe: stripe, at: position)
        }
    }

    package init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        self = try reader.versioned("chunk checksums", supported: 2) { r, version throws(WireError) in
            var table = ChunkChecksums(chunkSize: Int(try r.readU32()))
            table.stripes = try r.readArray(atMost: ShardLimits.stripes) { r throws(WireError) in
                try r.readArray(atMost: ErasureScheme.maxPositions) { r throws(WireError) in try r.readU32() }
            }
            guard version >= 2 else { return table }
            let origins = try r.readArray(atMost: ShardLimits.stripes) { r throws(WireError) in try r.readU64() }
            for (stripe, origin) in origins.enumerated() { table.setOrigin(BaseID(rawValue: origin), of: stripe) }
            return table
        }
        guard (1...ErasureScheme.chunkSize).contains(chunkSize) else { throw WireError("chunks of \(chunkSize) bytes") }
    }

    package var encoded: Bytes {
        .encoding(capacity: 16 + 40 * stripes.count) { writer in
            writer.versioned(origins.isEmpty ? 1 : 2) { w in
                w.writeU32(UInt32(chunkSize))
                w.writeArray(stripes) { w, sums in w.writeArray(sums) { $0.writeU32($1) } }
                guard !origins.isEmpty else { return }
                w.writeArray(stripes.indices.map { origins[$0] ?? .none }) { $0.writeU64($1.rawValue) }
            }
        }
    }
}
