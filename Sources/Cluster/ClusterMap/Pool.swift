import CRUSH
import Wire

/// A pool: a namespace of objects with its own replication.
public struct Pool: Hashable, Sendable, WireRecord {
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
    public init(fields: inout Fields<Self>) throws(WireError) {
        let version = try fields.versioned("pool", supported: 9) { $0.sectionVersion }
        id = try fields.next(\.id)
        name = try fields.next(\.name, atMost: MapLimits.name)
        size = try fields.next(\.size)
        minSize = try fields.next(\.minSize)
        groupCount = try fields.next(\.groupCount)
        placementGroupCount = try fields.next(\.placementGroupCount)
        rule = try fields.next(\.rule)
        created = try fields.next(\.created)
        application = try fields.next(\.application, atMost: MapLimits.name)
        if version >= 2 {
            let (kind, hash) = (try fields.next(\.kind.rawValue), try fields.next(\.objectHash.rawValue))
            guard let kind = Kind(rawValue: kind), let hash = ObjectHash(rawValue: hash) else {
                throw WireError("pool \(id): kind \(kind) or object hash \(hash) is unknown")
            }
            (self.kind, objectHash) = (kind, hash)
            hashesPoolNumber = try fields.next(\.hashesPoolNumber)
        }
        if version >= 3 { snapshots = try fields.next(\.snapshots) }
        try fields.require(
            (1...MapLimits.pgsPerPool).contains(groupCount) && (1...groupCount).contains(placementGroupCount)
                && minSize >= 1 && minSize <= size, "pool \(id): size, min_size or pg_num out of range")
        if version >= 4 { try codeLowering(&fields, version) }
        if version >= 6 {
            let skipped = try fields.derived(UInt64.self) { $0.snapshots?.skipped ?? 0 }
            snapshots?.skipped = skipped
        }
        if version >= 9 { erasure = try fields.next(\.erasure) }
        if version == 8 { erasure = try fields.next(present: \.erasure) }
        try fields.require(
            erasure == nil || kind == .erasure && erasure?.positions == Int(size),
            "pool \(id): its kind or size does not match its erasure code")
        try fields.require(
            size <= (erasure == nil ? Int(MapLimits.poolSize) : ErasureScheme.maxPositions),
            "pool \(id): size out of range")
        if version >= 8 { quota = try fields.next(\.quota) }
        if version == 7 { quota = try fields.next(present: \.quota) }
        if version >= 9 { compression = try fields.next(\.compression) }
    }

    private var sectionVersion: SectionVersion {
        let skipped = snapshots?.skipped ?? 0
        let needed: UInt8 = !compression.isDefault ? 9 : erasure != nil ? 8 : skipped > 0 ? 6 : 5
        return SectionVersion(quota == nil ? needed : max(needed, 7), compatible: needed)
    }
}

extension Pool {
    /// True for the data pool of a file system.
    package var hasFileData: Bool { FileSystemPool(name, application: application)?.role == .data }
}
