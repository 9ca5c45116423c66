import Storage
import Wire

/// A pool's statistics, as `rados df` shows them.
public struct CephPoolStatistics: Sendable {
    public var name: Name
    /// Bytes in the pool's objects, and bytes of all copies.
    public var stored: UInt64
    public var used: UInt64
    public var objects: UInt64
    public var copies: UInt64
    /// Client requests, and the KiB that they transferred.
    public var reads: (count: UInt64, kilobytes: UInt64)
    public var writes: (count: UInt64, kilobytes: UInt64)
    public var compression = CompressionUsage()

    public init(
        _ name: Name, stored: UInt64, used: UInt64, objects: UInt64, copies: UInt64,
        reads: (count: UInt64, kilobytes: UInt64), writes: (count: UInt64, kilobytes: UInt64)
    ) {
        (self.name, self.stored, self.used) = (name, stored, used)
        (self.objects, self.copies, self.reads, self.writes) = (objects, copies, reads, writes)
    }

    /// The message to a client that has asked for some pools.
    public static func message(_ pools: [CephPoolStatistics], of cluster: UniqueID, tid: UInt64) -> CephMessage {
        let front = Bytes.encoding { w in
            w.writePaxosHeader()
            w.writeCeph(cluster)
            w.writeArray(pools.sorted { $0.name < $1.name }) { w, pool in
                w.writeName(pool.name)
                pool.encode(into: &w)
            }
            // The numbers are per pool, not sums over PGs.
            w.writeBool(true)
        }
        return CephMessage(.poolStatistics, tid: tid, version: 2, front: front)
    }

    private func encode(into writer: inout ByteWriter) {
        writer.versioned(7, compatible: 5) { w in
            w.versioned(2, compatible: 2) { w in
                w.versioned(20, compatible: 14) { encodeSums(into: &$0) }
                w.writeU32(0)
            }
            // Log lengths, and the `up` and `acting` counts.
            w.writeZeros(8 + 8 + 4 + 4)
            w.versioned(1) { w in
                let (compressed, plain) = (compression.storedBytes, compression.plainBytes)
                for value in [0, 0, 0, used, stored, compressed, compressed, plain, 0, 0] { w.writeU64(value) }
            }
            w.writeU32(1)
        }
    }

    /// Writes 40 numbers, four of them 32-bit. The damage counts stay 0: the cluster's health reports damage.
    private func encodeSums(into writer: inout ByteWriter) {
        for value in [
            stored, objects, 0, copies, 0, 0, 0, reads.count, reads.kilobytes, writes.count, writes.kilobytes,
        ] { writer.writeU64(value) }
        writer.writeZeros(17 * 8 + 4 * 4 + 8 * 8)
    }
}
