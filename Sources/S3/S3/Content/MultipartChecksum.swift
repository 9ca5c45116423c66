import Authentication
import Wire

/// Computes a multipart object's checksum from the checksums of its parts.
package enum MultipartChecksum {
    /// The FULL_OBJECT checksum, combined from the parts' CRCs. Nil for algorithms that cannot be combined, and for
    /// malformed values.
    package static func fullObject(_ parts: [(value: String, size: UInt64)], _ kind: ChecksumKind) -> String? {
        let (bits, polynomial): (UInt64, UInt64)
        switch kind {
        case .crc32: (bits, polynomial) = (32, 0xedb8_8320)
        case .crc32c: (bits, polynomial) = (32, 0x82f6_3b78)
        case .crc64nvme: (bits, polynomial) = (64, 0x9a6c_9329_ac4b_c9b5)
        case .sha1, .sha256: return nil
        }
        // CRCs are polynomials whose highest bit is the lowest power. Each appended bit multiplies the CRC by x.
        let one: UInt64 = 1 << (bits - 1)
        func product(_ left: UInt64, _ right: UInt64) -> UInt64 {
            var (sum, shifted) = (UInt64(0), right)
            for bit in (0..<bits).reversed() {
                if left >> bit & 1 == 1 { sum ^= shifted }
                shifted = shifted >> 1 ^ (shifted & 1 == 1 ? polynomial : 0)
            }
            return sum
        }
        var whole: UInt64 = 0
        for part in parts {
            guard let bytes = Base64.decode(part.value), bytes.count == kind.size else { return nil }
            var (factor, power, rest) = (one, one >> 8, part.size)
            while rest > 0 {
                if rest & 1 == 1 { factor = product(factor, power) }
                power = product(power, power)
                rest >>= 1
            }
            whole = product(whole, factor) ^ bytes.array.reduce(0) { $0 << 8 | UInt64($1) }
        }
        let bytes = (0..<kind.size).reversed().map { UInt8(truncatingIfNeeded: whole >> (8 * UInt64($0))) }
        return Base64.encode(Bytes(bytes))
    }

    /// The checksum of the parts' checksums, followed by the number of parts. Nil for malformed values.
    package static func composite(_ parts: [(value: String, size: UInt64)], _ kind: ChecksumKind) -> String? {
        var checksum = ContentChecksum(kind)
        for part in parts {
            guard let bytes = Base64.decode(part.value), bytes.count == kind.size else { return nil }
            checksum.add(bytes)
        }
        return "\(checksum.finish())-\(parts.count)"
    }
}
