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

    /// What changes from one epoch to the next. Records are replaced whole, except for removed snapshots.
    public struct Increment: Sendable, WireRecord {
        /// The epoch that this increment creates.
        public var epoch: Epoch
        public var pools: [Pool] = []
        /// True if `pools` may leave out snapshots that were removed in earlier epochs.
        package private(set) var omitsEarlierRemovals = false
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

        /// The same change without the snapshots that `before` has already removed, if its level allows that. So an
        /// increment does not grow with the history of a pool.
        package func omittingRemovals(of before: OSDMap) -> Increment {
            guard before.supports(.smallIncrements) else { return self }
            var short = self
            for (index, pool) in pools.enumerated() {
                guard let earlier = before.pools[pool.id]?.snapshots?.removed, !earlier.isEmpty else { continue }
                guard let snapshots = pool.snapshots, earlier.subtracting(snapshots.removed).isEmpty else {
                    return self
                }
                short.pools[index].snapshots?.omitRemovals(earlier)
                short.omitsEarlierRemovals = true
            }
            return short
        }

        /// Version 2 puts the exceptions of PGs before the checksum, version 3 puts the blocklist after them,
        /// version 4 appends the flags, and version 5 appends the monitors, for readers that know them. In version 6,
        /// each of these two is optional, and the blocked addresses follow. Version 7 has the same fields, and means
        /// `omitsEarlierRemovals`.
        public init(fields: inout Fields<Self>) throws(WireError) {
            let version = try fields.versioned("map increment", supported: 7) { $0.sectionVersion }
            omitsEarlierRemovals = version >= 7
            epoch = try fields.next(\.epoch)
            pools = try fields.next(\.pools, atMost: MapLimits.pools)
            removedPools = try fields.next(\.removedPools, atMost: MapLimits.pools)
            nextPool = try fields.next(\.nextPool)
            osds = try fields.next(\.osds) { reader throws(WireError) in
                Dictionary(try OSDMap.decodeOSDs(from: &reader)) { $1 }
            } write: { writer, osds in
                osds.encode(into: &writer)
            }
            removedOSDs = try fields.next(\.removedOSDs) { reader throws(WireError) in
                try reader.readArray(atMost: MapLimits.osds, OSDMap.decodeOSDID)
            } write: { writer, ids in
                ids.encode(into: &writer)
            }
            crush = try fields.next(\.crush)
            if version >= 2 { exceptions = try fields.next(\.exceptions) }
            if version >= 3 { blocklist = try fields.next(\.blocklist, atMost: MapLimits.blocklist) }
            resultChecksum = try fields.next(\.resultChecksum)
            if version >= 6 ? try fields.derived(Bool.self, { $0.flags != nil }) : version >= 4 {
                flags = MapFlags(rawValue: try fields.next(present: \.flags?.rawValue))
            }
            if version >= 6 ? try fields.derived(Bool.self, { $0.monitors != nil }) : version >= 5 {
                monitors = try fields.next(\.monitors, read: MonitorRecord.decodeList) { $1?.encode(into: &$0) }
            }
            guard version >= 6 else { return }
            blockedAddresses = try fields.next(\.blockedAddresses, read: BlockedAddress.decodeTable) {
                BlockedAddress.encode($1, into: &$0)
            }
        }

        public init(decoding bytes: Bytes) throws(WireError) {
            var reader = ByteReader(bytes)
            try self.init(from: &reader)
            try reader.expectEnd()
        }

        private var sectionVersion: SectionVersion {
            precondition(monitors == nil || flags != nil, "an increment with monitors has flags")
            guard !omitsEarlierRemovals else { return .required(7) }
            guard blockedAddresses.isEmpty else { return .required(6) }
            return SectionVersion(monitors != nil ? 5 : flags != nil ? 4 : 3, compatible: 3)
        }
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
        for var pool in increment.pools {
            if increment.omitsEarlierRemovals, let earlier = pools[pool.id]?.snapshots?.removed {
                pool.snapshots?.restoreRemovals(earlier)
            }
            map.pools[pool.id] = pool
        }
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
