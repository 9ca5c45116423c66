import Wire

/// How a pool's `pg_num` is lowered.
///
/// The source PGs, which will disappear, first move to the OSDs of their target PGs (`pgp_num`). When all are
/// clean there, some sources and their targets are paused and write nothing (`pg_num_pending`). When the primaries of
/// all these PGs have reported the versions that every member has reached, one epoch merges the PGs, and each OSD
/// joins the copies that it has.
extension Pool {
    /// A smaller `pg_num` that was requested.
    public struct Lowering: Hashable, Sendable, WireRecord {
        /// The final `pg_num`.
        public var target: UInt32
        /// The next `pg_num`: the PGs from this number on, and their merge targets, are paused for the merge. Nil
        /// while all PGs serve.
        public var pending: UInt32?

        /// A reduction of `pg_num` that has not begun.
        public init(target: UInt32) { self.target = target }

        public init(fields: inout Fields<Self>) throws(WireError) {
            target = try fields.next(\.target)
            pending = try fields.next(\.pending)
        }
    }

    /// The newest merge: what OSDs need to know to join copies, even years later.
    public struct Merge: Hashable, Sendable {
        /// The epoch that performs the merge.
        public var epoch: Epoch
        /// The newest version of each merged PG, by PG number. Only a copy that ends at this version is complete.
        public var versions: [UInt32: Version]

        public init(epoch: Epoch, versions: [UInt32: Version]) {
            self.epoch = epoch
            self.versions = versions
        }

        /// The version of the PG that results from merging these PGs: newer than all of their versions, and the same on
        /// every OSD.
        public func joined(_ seeds: some Sequence<UInt32>) -> Version {
            Version(epoch: epoch, counter: seeds.reduce(0) { max($0, versions[$1]?.counter ?? 0) })
        }
    }

    /// Begins the change to another `pg_num`. A larger number applies at once, a smaller one after the merges.
    public mutating func setGroupCount(_ count: UInt32) {
        guard count < groupCount else {
            groupCount = count
            lowering = nil
            return
        }
        var next = Lowering(target: count)
        if let pending = lowering?.pending, pending >= count { next.pending = pending }
        lowering = next
        placementGroupCount = min(placementGroupCount, count)
    }

    /// The `pgp_num` that is wanted once all PGs are clean where they are.
    public var wantedPlacementGroupCount: UInt32 { lowering?.target ?? groupCount }

    /// The earlier name of `isPausedForMerge`.
    @available(*, deprecated, renamed: "isPausedForMerge(_:)")
    public func isQuiet(_ seed: UInt32) -> Bool { isPausedForMerge(seed) }

    /// True while the PG is paused, because it is about to be merged.
    public func isPausedForMerge(_ seed: UInt32) -> Bool {
        guard let pending = lowering?.pending else { return false }
        return Self.isMerged(seed, from: groupCount, to: pending)
    }

    /// True if the PG is a merge source or target on the way to the wanted `pg_num`, and so has no placement of its
    /// own.
    public func isToBeMerged(_ seed: UInt32) -> Bool {
        lowering.map { Self.isMerged(seed, from: groupCount, to: $0.target) } ?? false
    }

    /// True if one of `count` PGs is a merge source or target when the count is lowered.
    public static func isMerged(_ seed: UInt32, from count: UInt32, to smaller: UInt32) -> Bool {
        guard smaller < count, seed < count else { return false }
        return seed >= smaller || seed + 1 << UInt32(bits(ofGroup: seed, of: smaller)) < count
    }

    // MARK: Encoding

    /// The part of the pool's list of fields that is about merges.
    mutating func codeLowering(_ fields: inout Fields<Pool>, _ version: UInt8) throws(WireError) {
        lowering = try fields.next(\.lowering)
        merge = try fields.next(\.merge) { reader throws(WireError) in
            try reader.readOptional { r throws(WireError) in
                let epoch = try Epoch(from: &r)
                if version == 4 { _ = try r.readU32() }
                return Merge(epoch: epoch, versions: try .init(from: &r, atMost: Int(MapLimits.pgsPerPool)))
            }
        } write: { writer, merge in
            writer.writeOptional(merge) { w, merge in
                merge.epoch.encode(into: &w)
                merge.versions.encode(into: &w)
            }
        }
        guard let lowering else { return }
        try fields.require(
            (1..<groupCount).contains(lowering.target)
                && (lowering.target..<groupCount).contains(lowering.pending ?? lowering.target),
            "pool \(id): the pg_num that is wanted is out of range")
    }
}
