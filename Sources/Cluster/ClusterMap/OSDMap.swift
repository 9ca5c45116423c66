import CRUSH
import Wire

/// The state of the cluster that everyone must agree on: which OSDs and pools exist, and how objects are placed.
///
/// A value: an epoch of it never changes. The monitors make the next epoch as an `Increment`. Applying the same
/// increment to the same map gives the same bytes everywhere, which the checksum in the increment verifies.
public struct OSDMap: Sendable {
    public var cluster: UniqueID
    public var epoch: Epoch
    public var pools: [PoolID: Pool]
    /// The ID that the next pool gets; IDs are never reused.
    public var nextPool: PoolID
    public var osds: OSDTable
    public var crush: CRUSHMap { didSet { crushSum = CachedChecksum() } }
    private var crushSum = CachedChecksum()
    /// PGs that are not, or not only, where CRUSH places them.
    public var exceptions: PGExceptions
    /// Client instances whose requests are refused, each with its expiry time in seconds of the monitors' clock.
    public var blocklist: [UInt64: UInt64] = [:]
    /// Addresses whose clients are refused, each with its expiry time. Empty below `FormatLevel` 3.
    public var blockedAddresses: [BlockedAddress: UInt64] = [:]
    /// The cluster-wide flags, such as `noout`.
    public var flags: MapFlags = []
    /// The monitors that vote on the next epoch, by number. Empty if there has only ever been one monitor.
    public var monitors: [MonitorRecord] = []

    /// The map before the first epoch: no OSDs, no pools.
    public init(cluster: UniqueID, crush: CRUSHMap) {
        self.cluster = cluster
        self.crush = crush
        epoch = .none
        pools = [:]
        nextPool = PoolID(1)
        osds = OSDTable()
        exceptions = PGExceptions()
    }

    public func pool(named name: Name) -> Pool? { pools.values.first { $0.name == name && !$0.isKept } }

    /// The pools, sorted by ID.
    public var poolsInOrder: [Pool] { pools.values.sorted { $0.id < $1.id } }

    /// The OSDs, sorted by ID.
    public var osdsInOrder: [(id: OSDID, record: OSDRecord)] {
        osds.map { ($0.key, $0.value) }
    }

    /// The cluster's format level. It only rises, and only when all programs can read the next formats.
    public var level: FormatLevel { flags.level }

    /// Whether the cluster's level allows the feature.
    package func supports(_ feature: ClusterFeature) -> Bool { level.supports(feature) }

    /// True when the OSD exists and is up.
    public func isUp(_ osd: OSDID) -> Bool { osds.traits(of: osd).isUp }

    // MARK: Encoding

    /// Version 2 appends the exceptions of PGs, version 3 the blocklist, version 4 the flags, and version 5 the
    /// monitors, which older readers can ignore. Version 6 appends the blocked addresses, which no reader is allowed to
    /// ignore.
    public init(from reader: inout ByteReader) throws(WireError) {
        self = try reader.versioned("OSD map", supported: 6) { r, version throws(WireError) in
            let cluster = try UniqueID(from: &r)
            let epoch = Epoch(try r.readU32())
            let nextPool = PoolID(try r.readI64())
            let pools = try r.readArray(atMost: MapLimits.pools) { r throws(WireError) in try Pool(from: &r) }
            let osds = try Self.decodeOSDs(from: &r)
            var map = OSDMap(cluster: cluster, crush: try CRUSHMap(from: &r))
            map.epoch = epoch
            map.nextPool = nextPool
            for pool in pools where map.pools.updateValue(pool, forKey: pool.id) != nil {
                throw WireError("pool \(pool.id) appears twice in the map")
            }
            for (id, record) in osds {
                guard map.osds[id] == nil else { throw WireError("\(id) appears twice in the map") }
                map.osds[id] = record
            }
            if version >= 2 { map.exceptions = try PGExceptions(from: &r) }
            if version >= 3 { map.blocklist = try .init(from: &r, atMost: MapLimits.blocklist) }
            if version >= 4 { map.flags = MapFlags(rawValue: try r.readU32()) }
            if version >= 5 { map.monitors = try MonitorRecord.decodeList(from: &r) }
            if version >= 6 { map.blockedAddresses = try BlockedAddress.decodeTable(from: &r) }
            return map
        }
    }

    /// Reads an OSD ID, and checks its range.
    static func decodeOSDID(from reader: inout ByteReader) throws(WireError) -> OSDID {
        let id = OSDID(try reader.readI32())
        guard OSDID.valid.contains(id.rawValue) else {
            throw WireError("OSD number \(id.rawValue) is not from 0 to \(MapLimits.osds - 1)")
        }
        return id
    }

    static func decodeOSDs(from reader: inout ByteReader) throws(WireError) -> [(OSDID, OSDRecord)] {
        try reader.readArray(atMost: MapLimits.osds) { r throws(WireError) in
            (try decodeOSDID(from: &r), try OSDRecord(from: &r))
        }
    }

    public init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        try self.init(from: &reader)
        try reader.expectEnd()
    }

    /// Deterministic: equal maps give equal bytes.
    public func encode(into writer: inout ByteWriter) {
        let version: UInt8 = !blockedAddresses.isEmpty ? 6 : !monitors.isEmpty ? 5 : !flags.isEmpty ? 4 : Self.version
        writer.versioned(version, compatible: version >= 6 ? 6 : Self.version) { w in
            encodeHead(into: &w)
            osds.encode(into: &w)
            crush.encode(into: &w)
            exceptions.encode(into: &w)
            blocklist.encode(into: &w)
            if version >= 4 { w.writeU32(flags.rawValue) }
            if version >= 5 { w.writeArray(monitors) { $1.encode(into: &$0) } }
            if version >= 6 { BlockedAddress.encode(blockedAddresses, into: &w) }
        }
    }

    public var encoded: Bytes { Bytes.encoding(capacity: 4096) { encode(into: &$0) } }

    private static let version: UInt8 = 3

    private func encodeHead(into writer: inout ByteWriter, withQuotas: Bool = true) {
        cluster.encode(into: &writer)
        writer.writeU32(epoch.rawValue)
        writer.writeI64(nextPool.rawValue)
        writer.writeArray(poolsInOrder) { w, pool in
            var pool = pool
            if !withQuotas { pool.quota = nil }
            pool.encode(into: &w)
        }
    }

    /// The CRC-32C of `encoded` without flags, monitors, quotas, and the machines and cluster addresses of OSDs:
    /// daemons and clients of release 0.1 do not keep these, and must get the same result. Computes only the parts that
    /// have changed since the checksum of this map, or of the one it was made from, was last computed.
    public mutating func checksum() -> UInt32 {
        var body = PartialChecksum(Bytes.encoding(capacity: 4096) { encodeHead(into: &$0, withQuotas: false) })
        body.append(osds.checksum())
        body.append(crushSum.computeIfNeeded(crush) { $1.encode(into: &$0) })
        body.append(exceptions.checksum())
        body.append(PartialChecksum(Bytes.encoding { blocklist.encode(into: &$0) }))
        if !blockedAddresses.isEmpty {
            body.append(PartialChecksum(Bytes.encoding { BlockedAddress.encode(blockedAddresses, into: &$0) }))
        }
        // The header that `ByteWriter.versioned` writes.
        var sum = PartialChecksum(
            Bytes.encoding { writer in
                writer.writeU8(Self.version)
                writer.writeU8(Self.version)
                writer.writeU32(UInt32(body.count))
            })
        sum.append(body)
        return sum.value
    }
}
