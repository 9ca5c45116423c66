import Storage
import Wire

/// What the rewriter does in a pool. When this changes, all objects of the pool are examined.
struct RewriteGoal {
    var policy: CompressionPolicy?
    /// True once a store in format 8 has counted its data.
    var packs: Bool

    /// The policy's algorithm (u8) and ratio (u32) if there is one, and then with packing the byte 1.
    var encoded: Bytes {
        .encoding(capacity: 6) { writer in
            if let policy {
                writer.writeU8(policy.algorithm.rawValue)
                writer.writeU32(policy.requiredMillionths)
            }
            if packs { writer.writeU8(1) }
        }
    }

    static func hasPolicy(_ encoded: Bytes) -> Bool { encoded.count > 1 }
}
