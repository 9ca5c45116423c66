import CRUSH
import Wire

/// A pool: a namespace of objects with its own replication.
public struct Pool: Hashable, Sendable {
    /// How a pool keeps its objects. The numbers are those of the kinds of CRUSH rules.
    public enum Kind: UInt8, Sendable {
        /// Complete copies: any OSD of a PG can take the place of any other.
        case replicated = 1
        /// Shards that differ by their position in the set.
        case erasure = 3
    }

    /// The hash that assigns the objects of a pool to its PGs. The numbers are those of Ceph.
    public enum ObjectHash: UInt8, Sendable {
        /// The hash of file names in old Linux kernels, which only old pools have.
        case linux = 1
        /// Bob Jenkins' hash: the default.
        case rjenkins = 2
    }

    public var id: PoolID
    public var name: Name
    /// The number of copies of every object.
    public var size: UInt8
    /// The number of copies that must exist before a PG serves.
    public var minSize: UInt8
    /// `pg_num`: the number of placement groups. A hash assigns objects to them.
    public var groupCount: UInt32
    /// `pgp_num`: the number of PGs that placement distinguishes. It follows `groupCount` when PGs are split.
    public var placementGroupCount: UInt32
    /// The CRUSH rule, by its id.
    public var rule: Int32
    /// The epoch that created the pool: no interval of its PGs is older.
    public var created: Epoch
    /// The purpose of the pool, as `rbd` sets it with `pool init`; empty for none.
    public var application: String
    /// How the pool keeps its objects.
    public var kind: Kind = .replicated
    /// How objects are assigned to PGs.
    public var objectHash: ObjectHash = .rjenkins
    /// Whether the pool's number is hashed into CRUSH's input, so that PGs of different pools are not on the same
    /// OSDs (the flag `hashpspool`). Only very old pools do without this.
    public var hashesPoolNumber = true
    /// The pool's self-managed snapshots; nil when it never had one.
    public var snapshots: PoolSnapshots?
    /// A smaller `pg_num` that was requested; nil if there is none.
    public var lowering: Lowering?
    /// The newest merge of PGs; nil when there was none.
    public var merge: Merge?
    /// The pool's quota; nil for none.
    public var quota: PoolQuota?
    /// The code of an erasure-coded pool. `size` is then k + m.
    package var erasure: ErasureScheme?
    package var compression = PoolCompression()

    public init(
        id: PoolID, name: Name, size: UInt8, minSize: UInt8, groupCount: UInt32, rule: Int32, created: Epoch,
        application: String = ""
    ) {
        self.id = id
        self.name = name
        self.size = size
        self.minSize = minSize
        self.groupCount = groupCount
        placementGroupCount = groupCount
        self.rule = rule
        self.created = created
        self.application = application
    }

    /// True if the gap that a down OSD leaves in a PG's sets is closed. False if it stays a hole, because positions
    /// matter.
    @inlinable public var canShift: Bool { kind == .replicated }

    /// The hash of an object's name in this pool.
    public func hash(of name: ObjectName) -> UInt32 {
        switch objectHash {
        case .rjenkins: StringHash.rjenkins(name.bytes)
        case .linux:
            name.bytes.reduce(UInt32(0)) { hash, byte in (hash &+ UInt32(byte) << 4 &+ UInt32(byte) >> 4) &* 11 }
        }
    }

    /// CRUSH's input for a PG: its seed, folded into `pgp_num`, and combined with the pool's ID.
    func placementInput(ofGroup seed: UInt32) -> UInt32 {
        let folded = Self.stableModulo(seed, placementGroupCount)
        let number = UInt32(truncatingIfNeeded: id.rawValue)
        return hashesPoolNumber ? CRUSHHash.hash(folded, number) : folded &+ number
    }

    /// True when the pool's rule exists in `crush` and is for this kind and size of pool. Any other rule chooses
    /// nothing.
    public func ruleFits(in crush: CRUSHMap) -> Bool {
        guard let rule = crush.rule(RuleID(rule)) else { return false }
        return rule.kind.rawValue == kind.rawValue && rule.minSize <= size && size <= rule.maxSize
    }

    /// The PG that holds objects of this hash.
    @inlinable
    public func group(ofHash hash: UInt32) -> PGID {
        PGID(pool: id, seed: Self.stableModulo(hash, groupCount))
    }

    /// All PGs of the pool in order.
    public var groups: some Sequence<PGID> { (0..<groupCount).lazy.map { PGID(pool: id, seed: $0) } }

    /// How many of the lowest bits of the hash all objects of a PG share. If the count is not a power of two, PGs
    /// that were not split yet share one bit less.
    public func bits(ofGroup seed: UInt32) -> Int { Self.bits(ofGroup: seed, of: groupCount) }

    /// How many of the lowest bits of the hash all objects of a PG share, in a pool of `count` PGs.
    public static func bits(ofGroup seed: UInt32, of count: UInt32) -> Int {
        let bits = UInt32.bitWidth - (count - 1).leadingZeroBitCount
        guard count > 1 else { return 0 }
        let half = UInt32(1) << UInt32(bits - 1)
        return seed < half && seed + half >= count ? bits - 1 : bits
    }

    /// A stable form of `value` modulo `count`: raising `count` by one moves only the values of a single PG. The
    /// modulus is the next power of two, or half of that if the result would be too large.
    @inlinable
    public static func stableModulo(_ value: UInt32, _ count: UInt32) -> UInt32 {
        let mask = count <= 1 ? 0 : UInt32.max >> UInt32((count - 1).leadingZeroBitCount)
        let low = value & mask
        return low < count ? low : value & (mask >> 1)
    }

    /// Version 2 appends the kind, the object hash and whether the pool's number is hashed; version 3 the snapshots;
    /// version 4 merges of PGs, where version 5 omits the previous number of PGs; version 6 how many snapshot
    /// numbers were skipped; version 7 the quota; version 8 the erasure code, before an optional quota; version 9
    /// makes that code optional, and appends the compression. Without these, a pool is encoded as before, because
    /// increments contain the checksums of whole maps. Readers that do not know quotas ignore them.
    public init(from reader: inout ByteReader) throws(WireError) {
        self = try reader.versioned("pool", supported: 9) { r, version throws(WireError) in
            var pool = Pool(
                id: PoolID(try r.readI64()), name: try r.readName(atMost: MapLimits.name), size: try r.readU8(),
                minSize: try r.readU8(), groupCount: try r.readU32(), rule: 0, created: .none)
            pool.placementGroupCount = try r.readU32()
            pool.rule = try r.readI32()
            pool.created = Epoch(try r.readU32())
            pool.application = try r.readString(atMost: MapLimits.name)
            if version >= 2 {
                let (kind, hash) = (try r.readU8(), try r.readU8())
                guard let kind = Kind(rawValue: kind), let hash = ObjectHash(rawValue: hash) else {
                    throw WireError("pool \(pool.id): kind \(kind) or object hash \(hash) is unknown")
                }
                (pool.kind, pool.objectHash) = (kind, hash)
                pool.hashesPoolNumber = try r.readBool()
                if version >= 3 {
                    pool.snapshots = try r.readOptional { r throws(WireError) in try PoolSnapshots(from: &r) }
                }
            }
            guard (1...MapLimits.pgsPerPool).contains(pool.groupCount),
                (1...pool.groupCount).contains(pool.placementGroupCount),
                pool.minSize >= 1, pool.minSize <= pool.size
            else { throw WireError("pool \(pool.id): size, min_size or pg_num out of range") }
            if version >= 4 { try pool.readLowering(&r, version) }
            if version >= 6 {
                let skipped = try r.readU64()
                pool.snapshots?.skipped = skipped
            }
            if version >= 9 ? try r.readBool() : version == 8 {
                pool.erasure = try ErasureScheme(from: &r)
                guard pool.kind == .erasure, pool.erasure?.positions == Int(pool.size) else {
                    throw WireError("pool \(pool.id): its kind or size does not match its erasure code")
                }
            }
            guard pool.size <= (pool.erasure == nil ? Int(MapLimits.poolSize) : ErasureScheme.maxPositions) else {
                throw WireError("pool \(pool.id): size out of range")
            }
            if version >= 8 ? try r.readBool() : version == 7 {
                var quota = PoolQuota()
                (quota.bytes, quota.objects, quota.isReached) = (try r.readU64(), try r.readU64(), try r.readBool())
                pool.quota = quota
            }
            if version >= 9 { pool.compression = try PoolCompression(from: &r) }
            return pool
        }
    }

    public func encode(into writer: inout ByteWriter) {
        let skipped = snapshots?.skipped ?? 0
        let known: UInt8 = !compression.isDefault ? 9 : erasure != nil ? 8 : skipped > 0 ? 6 : 5
        writer.versioned(quota == nil ? known : max(known, 7), compatible: known) { w in
            w.writeI64(id.rawValue)
            w.writeName(name)
            w.writeU8(size)
            w.writeU8(minSize)
            w.writeU32(groupCount)
            w.writeU32(placementGroupCount)
            w.writeI32(rule)
            w.writeU32(created.rawValue)
            w.writeString(application)
            w.writeU8(kind.rawValue)
            w.writeU8(objectHash.rawValue)
            w.writeBool(hashesPoolNumber)
            w.writeOptional(snapshots) { $1.encode(into: &$0) }
            encodeLowering(into: &w)
            if known >= 6 || quota != nil { w.writeU64(skipped) }
            if known >= 9 { w.writeBool(erasure != nil) }
            erasure?.encode(into: &w)
            if known >= 8 { w.writeBool(quota != nil) }
            if let quota {
                w.writeU64(quota.bytes)
                w.writeU64(quota.objects)
                w.writeBool(quota.isReached)
            }
            if known >= 9 { compression.encode(into: &w) }
        }
    }
}

extension Pool {
    /// True for the data pool of a file system.
    package var hasFileData: Bool { FileSystemPool(name, application: application)?.role == .data }
}
