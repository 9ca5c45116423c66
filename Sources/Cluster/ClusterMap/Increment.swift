import CRUSH
import Wire

extension Pool {
    /// Whether both pools agree in everything that affects the placement of their PGs.
    package func hasSamePlacementInputs(as other: Pool?) -> Bool {
        guard var other else { return false }
        (other.name, other.application, other.snapshots, other.quota) = (name, application, snapshots, quota)
        return other == self
    }
}

extension OSDMap {
    /// Whether both maps agree in everything that affects the placement of PGs.
    public func placesGroups(as other: OSDMap) -> Bool {
        osds == other.osds && crush == other.crush && exceptions == other.exceptions
            && pools.count == other.pools.count
            && pools.values.allSatisfy { $0.hasSamePlacementInputs(as: other.pools[$0.id]) }
    }

    /// What changes from one epoch to the next. Records are replaced whole, so an increment has the same result
    /// everywhere.
    public struct Increment: Sendable {
        /// The epoch that this increment creates.
        public var epoch: Epoch
        public var pools: [Pool] = []
        public var removedPools: [PoolID] = []
        public var nextPool: PoolID?
        public var osds: [OSDID: OSDRecord] = [:]
        public var removedOSDs: [OSDID] = []
        public var crush: CRUSHMap?
        /// PGs whose exceptions change: an empty list, or `OSDID.none` for a primary, removes the entry.
        public var exceptions = PGExceptions()
        /// Client instances to blocklist, each with its expiry time in seconds; 0 removes the entry.
        public var blocklist: [UInt64: UInt64] = [:]
        /// Addresses to blocklist, each with its expiry time in seconds; 0 removes the entry.
        public var blockedAddresses: [BlockedAddress: UInt64] = [:]
        /// The flags from this epoch on; nil when they stay.
        public var flags: MapFlags?
        /// The monitors that vote from the next epoch on; nil if unchanged. Requires `flags`.
        public var monitors: [MonitorRecord]?
        /// The `checksum` of the resulting map. If the result differs, it is dropped and the full map is fetched.
        public var resultChecksum: UInt32 = 0

        public init(epoch: Epoch) {
            self.epoch = epoch
        }

        /// True when nothing changes. The monitors create such an epoch only to replace one that they have lost.
        public var isEmpty: Bool {
            pools.isEmpty && removedPools.isEmpty && nextPool == nil && osds.isEmpty && removedOSDs.isEmpty
                && crush == nil && exceptions.isEmpty && blocklist.isEmpty && flags == nil
                && monitors == nil && blockedAddresses.isEmpty
        }

        /// The OSDs whose records the increment changes, by number.
        public var changedOSDs: [OSDID] { (osds.keys + removedOSDs).sorted() }

        /// False if every PG has the same placement as in the previous map `before`, and its primary has the same
        /// `up_thru`. Snapshots change all the time but do not affect this, and neither do names or blocklisted
        /// clients.
        public func mayMoveGroups(after before: OSDMap) -> Bool {
            let movesPool = pools.contains { !$0.hasSamePlacementInputs(as: before.pools[$0.id]) }
            return movesPool || !removedPools.isEmpty || !osds.isEmpty || !removedOSDs.isEmpty || crush != nil
                || !exceptions.isEmpty
        }

        /// Version 2 puts the exceptions of PGs before the checksum, version 3 puts the blocklist after them,
        /// version 4 appends the flags, and version 5 appends the monitors, for readers that know them. In version 6,
        /// each of these two is optional, and the blocked addresses follow.
        public init(from reader: inout ByteReader) throws(WireError) {
            self = try reader.versioned("map increment", supported: 6) { r, version throws(WireError) in
                var increment = Increment(epoch: Epoch(try r.readU32()))
                increment.pools = try r.readArray(atMost: MapLimits.pools) { r throws(WireError) in try Pool(from: &r) }
                increment.removedPools = try r.readArray(atMost: MapLimits.pools) { r throws(WireError) in
                    PoolID(try r.readI64())
                }
                increment.nextPool = try r.readOptional { r throws(WireError) in PoolID(try r.readI64()) }
                let osds = try r.readArray(atMost: MapLimits.osds) { r throws(WireError) in
                    (try OSDMap.decodeOSDID(from: &r), try OSDRecord(from: &r))
                }
                for (id, record) in osds { increment.osds[id] = record }
                increment.removedOSDs = try r.readArray(atMost: MapLimits.osds) { r throws(WireError) in
                    try OSDMap.decodeOSDID(from: &r)
                }
                increment.crush = try r.readOptional { r throws(WireError) in try CRUSHMap(from: &r) }
                if version >= 2 { increment.exceptions = try PGExceptions(from: &r) }
                if version >= 3 { increment.blocklist = try OSDMap.decodeBlocklist(from: &r) }
                increment.resultChecksum = try r.readU32()
                guard version < 6 else {
                    increment.flags = try r.readOptional { r throws(WireError) in MapFlags(rawValue: try r.readU32()) }
                    increment.monitors = try r.readOptional { r throws(WireError) in
                        try MonitorRecord.decodeList(from: &r)
                    }
                    increment.blockedAddresses = try BlockedAddress.decodeTable(from: &r)
                    return increment
                }
                if version >= 4 { increment.flags = MapFlags(rawValue: try r.readU32()) }
                if version >= 5 { increment.monitors = try MonitorRecord.decodeList(from: &r) }
                return increment
            }
        }

        public init(decoding bytes: Bytes) throws(WireError) {
            var reader = ByteReader(bytes)
            try self.init(from: &reader)
            try reader.expectEnd()
        }

        public func encode(into writer: inout ByteWriter) {
            precondition(monitors == nil || flags != nil, "who reads the monitors has read flags")
            let version: UInt8 = !blockedAddresses.isEmpty ? 6 : monitors != nil ? 5 : flags != nil ? 4 : 3
            writer.versioned(version, compatible: version >= 6 ? 6 : 3) { w in
                w.writeU32(epoch.rawValue)
                w.writeArray(pools) { $1.encode(into: &$0) }
                w.writeArray(removedPools) { $0.writeI64($1.rawValue) }
                w.writeOptional(nextPool) { $0.writeI64($1.rawValue) }
                w.writeArray(osds.sorted { $0.key < $1.key }) { w, osd in
                    w.writeI32(osd.key.rawValue)
                    osd.value.encode(into: &w)
                }
                w.writeArray(removedOSDs) { $0.writeI32($1.rawValue) }
                w.writeOptional(crush) { $1.encode(into: &$0) }
                exceptions.encode(into: &w)
                OSDMap.encode(blocklist: blocklist, into: &w)
                w.writeU32(resultChecksum)
                if version >= 6 { w.writeBool(flags != nil) }
                if let flags { w.writeU32(flags.rawValue) }
                if version >= 6 { w.writeBool(monitors != nil) }
                if let monitors { w.writeArray(monitors) { $1.encode(into: &$0) } }
                if version >= 6 { BlockedAddress.encode(blockedAddresses, into: &w) }
            }
        }

        public var encoded: Bytes { Bytes.encoding { encode(into: &$0) } }
    }

    /// Why an increment cannot be applied. In both cases, the full map must be fetched.
    public enum IncrementError: Error, Hashable, Sendable {
        case wrongEpoch(have: Epoch, increment: Epoch)
        case wrongResult(Epoch)
    }

    /// The map with `increment` applied, in the order of its fields; not yet checked against its checksum.
    public func changed(by increment: Increment) -> OSDMap {
        var map = self
        map.epoch = increment.epoch
        for pool in increment.pools { map.pools[pool.id] = pool }
        for pool in increment.removedPools {
            map.pools[pool] = nil
            map.exceptions.removeAll(of: pool)
        }
        if let next = increment.nextPool { map.nextPool = next }
        for (id, record) in increment.osds { map.osds[id] = record }
        for id in increment.removedOSDs { map.osds[id] = nil }
        if let crush = increment.crush { map.crush = crush }
        map.exceptions.apply(increment.exceptions)
        if let flags = increment.flags { map.flags = flags }
        if let monitors = increment.monitors { map.monitors = monitors }
        for (client, end) in increment.blocklist { map.blocklist[client] = end == 0 ? nil : end }
        for (address, end) in increment.blockedAddresses { map.blockedAddresses[address] = end == 0 ? nil : end }
        return map
    }

    /// The next map, verified.
    public func applying(_ increment: Increment) throws(IncrementError) -> OSDMap {
        guard increment.epoch == epoch.next else { throw .wrongEpoch(have: epoch, increment: increment.epoch) }
        var map = changed(by: increment)
        guard map.checksum() == increment.resultChecksum else { throw .wrongResult(increment.epoch) }
        return map
    }
}
