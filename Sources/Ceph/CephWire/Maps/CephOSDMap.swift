import CRUSH
import ClusterMap
import Storage
import Wire

/// The OSD map in Ceph's encoding. Ceph's clients compute object placement from it.
public struct CephOSDMap {
    public let map: OSDMap
    /// Pools whose requests must all be resent in this epoch, because some of their PGs have begun a new interval and
    /// dropped requests in flight. Otherwise clients resend only when a PG's primary changes.
    public let resent: Set<PoolID>

    public init(_ map: OSDMap, resending resent: Set<PoolID> = []) {
        (self.map, self.resent) = (map, resent)
    }

    /// The address nonce for an incarnation of an OSD.
    public static func nonce(of incarnation: UInt64) -> UInt32 {
        // Never 0, which is the nonce of monitors.
        UInt32(truncatingIfNeeded: incarnation) | 1
    }

    /// The release whose encoding is used, and the oldest supported client release. The latter decides how `rbd` makes
    /// clones.
    private static let release: UInt8 = 16
    private static let minClientRelease: UInt8 = 13
    /// Flags that clients require, including the sort order of listings.
    private static let flags: UInt32 = 1 << 15 | 1 << 19 | 1 << 20

    public var encoded: Bytes {
        .encoding(capacity: 1 << 14) { w in
            // Encode version 7, because version 8 needs a checksum of the whole map.
            w.versioned(7, compatible: 7) { w in
                w.versioned(9) { encodeForClients(into: &$0) }
                w.versioned(blockedRanges.isEmpty ? 9 : 11) { encodeForOSDs(into: &$0) }
            }
        }
    }

    private func encodeForClients(into w: inout ByteWriter) {
        let pools = map.namedPools
        w.writeCeph(map.cluster)
        w.writeU32(map.epoch.rawValue)
        w.writeZeros(16)
        w.writeArray(pools) { w, pool in
            w.writeI64(pool.id.rawValue)
            encode(pool, into: &w)
        }
        w.writeArray(pools) { w, pool in
            w.writeI64(pool.id.rawValue)
            w.writeName(pool.name)
        }
        w.writeI32(Int32(truncatingIfNeeded: map.nextPool.rawValue - 1))
        w.writeU32(map.flags.subtracting(.stretched).rawValue & 0xff_ffff | Self.flags)
        let records = records
        w.writeI32(Int32(records.count))
        // The state bits: 1 if the OSD exists, 2 if it is up.
        w.writeArray(records) { $0.writeU32($1.map { $0.isUp ? 3 : 1 } ?? 0) }
        w.writeArray(records) { $0.writeU32($1?.reweight ?? 0) }
        w.writeArray(records) { CephAddress.encode($1.flatMap(Self.address), into: &$0) }
        encode(map.exceptions.temporary, into: &w) { w, osds in w.writeArray(osds) { $0.writeI32($1.rawValue) } }
        encode(map.exceptions.temporaryPrimaries, into: &w) { $0.writeI32($1.rawValue) }
        w.writeArray(records) { $0.writeU32($1?.effectiveAffinity ?? OSDRecord.fullAffinity) }
        w.writeBytes(map.crush.compiled)
        w.writeU32(0)
        encode(map.exceptions.upmaps, into: &w) { w, osds in w.writeArray(osds) { $0.writeI32($1.rawValue) } }
        encode(map.exceptions.upmapItems, into: &w) { w, items in
            w.writeArray(items) { w, item in
                w.writeI32(item.from.rawValue)
                w.writeI32(item.to.rawValue)
            }
        }
        w.writeU32(1)
        w.writeZeros(4 + 4 + 8 + 8)
    }

    /// Clients read little of this, but all of it must be there.
    private func encodeForOSDs(into w: inout ByteWriter) {
        let records = records
        w.writeArray(records) { w, _ in CephAddress.encode(nil, into: &w) }
        w.writeArray(records) { w, record in
            w.writeU8(1)
            w.writeZeros(8)
            w.writeU32(record?.upFrom.rawValue ?? 0)
            w.writeU32(record?.upThru.rawValue ?? 0)
            w.writeU32(record?.downAt.rawValue ?? 0)
            w.writeU32(record?.lostAt.rawValue ?? 0)
        }
        encodeBlocklist(into: &w)
        w.writeArray(records) { w, _ in CephAddress.encode(nil, into: &w) }
        w.writeU32(0)
        w.writeU32(0)
        w.writeArray(records) { $0.writeCeph($1?.uuid ?? UniqueID(high: 0, low: 0)) }
        w.writeArray(records) { w, _ in w.versioned(4) { $0.writeZeros(40) } }
        w.writeArray(records) { w, _ in CephAddress.encode(nil, into: &w) }
        for ratio in [0.85, 0.95, 0.9] as [Float] { w.writeU32(ratio.bitPattern) }
        w.writeU8(Self.minClientRelease)
        w.writeU8(Self.release)
        w.writeZeros(12)
        guard !blockedRanges.isEmpty else { return }
        // The cluster is not stretched.
        w.writeZeros(1 + 4 * 4)
        encode(blocked: blockedRanges, into: &w)
    }

    /// Indexed by OSD number, with nil for gaps.
    private var records: [OSDRecord?] {
        let last = map.osds.keys.last?.rawValue ?? -1
        return (0..<max(0, last + 1)).map { map.osds[OSDID($0)] }
    }

    private static func address(_ record: OSDRecord) -> CephAddress? {
        record.endpoint.flatMap { CephAddress($0, nonce: nonce(of: record.incarnation)) }
    }

    /// An entry does not show which kind of client it is for, so each gets two addresses: as a Ceph client and as a
    /// Nacre client.
    private func encodeBlocklist(into w: inout ByteWriter) {
        let clients = map.blocklist.sorted { $0.key < $1.key }.flatMap { run, end in
            CephInstance.addresses(of: run).map { ($0, end) }
        }
        encode(blocked: clients + blockedAddresses.filter { $0.0.kind != .range }, into: &w)
    }

    private var blockedAddresses: [(CephAddress, UInt64)] {
        map.blockedAddresses.sorted { $0.key < $1.key }.map { (CephAddress($0.key), $0.value) }
    }

    private var blockedRanges: [(CephAddress, UInt64)] { blockedAddresses.filter { $0.0.kind == .range } }

    /// Encodes addresses with their expiry times in seconds.
    private func encode(blocked entries: [(CephAddress, UInt64)], into writer: inout ByteWriter) {
        writer.writeArray(entries) { w, entry in
            entry.0.encode(into: &w)
            w.writeU32(UInt32(clamping: entry.1))
            w.writeU32(0)
        }
    }

    private func encode<Value>(
        _ table: [PGID: Value], into writer: inout ByteWriter, _ value: (inout ByteWriter, Value) -> Void
    ) {
        writer.writeArray(table.sorted { $0.key < $1.key }) { w, entry in
            w.writeCeph(entry.key)
            value(&w, entry.value)
        }
    }
}

extension CephOSDMap {
    /// The pool flag for self-managed snapshots. Without it, clients would assume pool snapshots.
    private static let selfManagedSnapsFlag: UInt64 = 1 << 13
    /// The pool flag `ec_overwrites`. Without it, clients would align their writes to stripes.
    private static let overwritesFlag: UInt64 = 1 << 2
    /// The pool flags `full` and `full_quota`. With them, a write to a file fails at once, and not only in `fsync`.
    /// Clients of images would wait instead, so only the data pools of file systems get them.
    private static let fullFlags: UInt64 = 1 << 1 | 1 << 10

    fileprivate func encode(_ pool: Pool, into writer: inout ByteWriter) {
        // Three fields hold this epoch: librados reads the last one, and Linux the others.
        let resend = resent.contains(pool.id) ? map.epoch.rawValue : 0
        let isFull = pool.quota?.isReached == true && pool.hasFileData
        writer.versioned(28, compatible: 5) { w in
            w.writeU8(pool.kind.rawValue)
            w.writeU8(pool.size)
            w.writeU8(UInt8(truncatingIfNeeded: pool.rule))
            w.writeU8(pool.objectHash.rawValue)
            w.writeU32(pool.groupCount)
            w.writeU32(pool.placementGroupCount)
            w.writeZeros(8)
            w.writeU32(map.epoch.rawValue)
            w.writeU64(pool.snapshots?.sequence.rawValue ?? 0)
            w.writeU32(map.epoch.rawValue)
            // The pool snapshots, the removed snapshots, and the pool's owner.
            w.writeZeros(4 + 4 + 8)
            w.writeU64(
                (pool.hashesPoolNumber ? 1 : 0) | Self.selfManagedSnapsFlag
                    | (pool.erasure == nil ? 0 : Self.overwritesFlag) | (isFull ? Self.fullFlags : 0))
            w.writeU32(0)
            w.writeU8(pool.minSize)
            w.writeU64(pool.quota?.bytes ?? 0)
            w.writeU64(pool.quota?.objects ?? 0)
            encodeTierFields(pool.erasure, into: &w)
            w.writeU32(resend)
            encodeEmptyOptions(into: &w)
            w.writeU32(resend)
            w.writeArray(pool.application.isEmpty ? [] : [pool.application]) { w, application in
                w.writeString(application)
                w.writeU32(0)
            }
            w.writeZeros(8)
            w.writeU32(pool.groupCount)
            w.writeU32(pool.placementGroupCount)
            w.writeU32(pool.groupCount)
            w.writeZeros(8)
            w.writeU32(resend)
            w.writeU8(0)
        }
    }

    /// The fields for cache tiers, all empty, and among them the stripe width and the erasure code profile.
    private func encodeTierFields(_ erasure: ErasureScheme?, into w: inout ByteWriter) {
        w.writeU32(0)
        w.writeI64(-1)
        w.writeU8(0)
        w.writeI64(-1)
        w.writeI64(-1)
        w.writeU32(0)
        w.versioned(1) { $0.writeU8(0) }
        w.writeZeros(8)
        w.writeU32(UInt32((erasure?.dataShards ?? 0) * ErasureScheme.chunkSize))
        w.writeZeros(16 + 16)
        w.writeString(erasure?.profile.text ?? "")
    }

    /// More unused fields, and options that only Ceph's OSDs read.
    private func encodeEmptyOptions(into w: inout ByteWriter) {
        w.writeZeros(4 + 8 + 8 + 2 + 8)
        w.versioned(2) { $0.writeU32(0) }
    }
}
