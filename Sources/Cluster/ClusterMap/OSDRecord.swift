import Wire

/// The map's record of one OSD.
public struct OSDRecord: Hashable, Sendable, WireValue {
    /// Distinguishes this OSD's disk from another that once had the same ID.
    public var uuid: UniqueID
    /// Distinguishes this run of the daemon from the previous one; set at boot.
    public var incarnation: UInt64
    /// The address at which the OSD serves clients and peers; nil before its first boot.
    public var endpoint: Endpoint?
    /// The OSD's address for peers, if there is a separate cluster network. Set only together with `endpoint`.
    public var clusterEndpoint: Endpoint?
    public var isUp: Bool
    /// Share of the OSD's CRUSH weight that is used, 16.16: 0x10000 is in, 0 is out.
    public var reweight: UInt32
    /// The share of PGs for which the OSD stays primary when it comes first, 16.16. 0x10000 is all; 0 is none, unless
    /// no other OSD can be primary.
    public var primaryAffinity: UInt32
    /// The epoch in which the OSD was last marked up.
    public var upFrom: Epoch
    /// The newest epoch in which the OSD is known to have been alive (see `up_thru` in the replication rules).
    public var upThru: Epoch
    /// The epoch in which the OSD was last marked down.
    public var downAt: Epoch
    /// The newest epoch that marked the OSD down with proof that its process had ended.
    public var deadAt: Epoch
    /// The epoch in which an administrator marked the OSD lost, giving up the data that only it has.
    public var lostAt: Epoch
    /// The last epoch in which the OSD booted from an older copy of its disk. The OSD cannot know which writes it
    /// accepted before that epoch.
    public var setBackAt: Epoch
    /// The reweight that the OSD had before it was marked out automatically for being down too long. It is restored
    /// when the OSD comes up. Nil for all other OSDs.
    public var keptReweight: UInt32?
    /// The full name of the machine that the OSD runs on, as its daemon last reported it. Nil if none has; daemons of
    /// release 0.1 do not.
    public var machine: String?
    /// Nil for an OSD in normal service.
    package var slowStage: SlowStage?
    /// True while some clients cannot reach the OSD, so that others should be primary.
    package var isAvoided = false

    /// A reweight of 1.
    public static let fullReweight: UInt32 = 0x10000
    /// A primary affinity of 1.
    public static let fullAffinity: UInt32 = 0x10000

    /// A new OSD: in, not up yet.
    public init(uuid: UniqueID) {
        self.uuid = uuid
        incarnation = 0
        endpoint = nil
        clusterEndpoint = nil
        isUp = false
        reweight = Self.fullReweight
        primaryAffinity = Self.fullAffinity
        upFrom = .none
        upThru = .none
        downAt = .none
        deadAt = .none
        lostAt = .none
        setBackAt = .none
        keptReweight = nil
        machine = nil
    }

    public var isIn: Bool { reweight > 0 }

    /// True when the OSD was marked out automatically, and will be marked in when it comes up.
    public var isAutomaticallyOut: Bool { keptReweight != nil }

    /// True if the OSD's last incarnation is known to have ended, so that there is no need to wait for it.
    public var isKnownDead: Bool { !isUp && downAt != .none && deadAt == downAt }

    /// True if the OSD is up in a new incarnation, and all earlier ones are known to have ended.
    public var isRestarted: Bool { isUp && downAt != .none && deadAt == downAt }

    /// True if the start of this incarnation proves that the recorded one has ended.
    package func isSucceeded(by incarnation: UInt64, at endpoint: Endpoint) -> Bool {
        incarnation != self.incarnation && endpoint.host == self.endpoint?.host
            && OSDIncarnationNumber.shareLock(incarnation, self.incarnation)
    }

    /// Marks an incarnation of the OSD's daemon up. The same incarnation proves that it has not ended.
    public mutating func markUp(
        in epoch: Epoch, incarnation: UInt64, endpoint: Endpoint, clusterEndpoint: Endpoint? = nil
    ) {
        if incarnation == self.incarnation { deadAt = .none }
        if isSucceeded(by: incarnation, at: endpoint) { deadAt = downAt }
        isUp = true
        upFrom = epoch
        self.incarnation = incarnation
        self.endpoint = endpoint
        self.clusterEndpoint = clusterEndpoint
        if slowStage == .setAside { slowStage = .demoted }
    }

    /// Marks the OSD down in `epoch`. `isDead` says that its process is proven to have ended.
    public mutating func markDown(in epoch: Epoch, isDead: Bool) {
        isUp = false
        downAt = epoch
        if isDead { deadAt = epoch }
    }

    /// True if this incarnation must stay down because it is slow. A restarted OSD is measured anew.
    package func isSetAside(incarnation: UInt64) -> Bool { slowStage == .setAside && incarnation == self.incarnation }

    /// The primary affinity that placement uses. `primaryAffinity` keeps the administrator's value.
    package var effectiveAffinity: UInt32 { slowStage == nil && !isAvoided ? primaryAffinity : 0 }

    /// True if the OSD's primary affinity is below 1.
    var hasReducedAffinity: Bool { effectiveAffinity < Self.fullAffinity }

    /// Version 2 appends the primary affinity; version 3 proof of death, loss, and who marked the OSD out; version 4
    /// the reweight that is kept meanwhile, which was 1 before; version 5 the machine; version 6 the cluster address;
    /// version 7 when the disk was rolled back; version 8 the stage of a slow OSD; version 9 is that of an
    /// avoided OSD, with 0 for no stage.
    public init(from reader: inout ByteReader) throws(WireError) {
        self = try reader.versioned("OSD record", supported: 9) { r, version throws(WireError) in
            var record = OSDRecord(uuid: try UniqueID(from: &r))
            record.incarnation = try r.readU64()
            record.endpoint = try r.readOptional { r throws(WireError) in try Endpoint(from: &r) }
            record.isUp = try r.readBool()
            record.reweight = try r.readU32()
            record.upFrom = Epoch(try r.readU32())
            record.upThru = Epoch(try r.readU32())
            record.downAt = Epoch(try r.readU32())
            if version >= 2 { record.primaryAffinity = try r.readU32() }
            if version >= 3 {
                record.deadAt = Epoch(try r.readU32())
                record.lostAt = Epoch(try r.readU32())
                if try r.readBool() { record.keptReweight = try version >= 4 ? r.readU32() : Self.fullReweight }
            }
            if version >= 5 { record.machine = try r.readString(atMost: MapLimits.name) }
            if version >= 6 {
                if record.machine == "" { record.machine = nil }
                record.clusterEndpoint = try Endpoint(from: &r)
            }
            if version >= 7 {
                if record.clusterEndpoint == record.endpoint { record.clusterEndpoint = nil }
                record.setBackAt = Epoch(try r.readU32())
            }
            if version >= 8 {
                let code = try r.readU8()
                (record.slowStage, record.isAvoided) = (SlowStage(rawValue: code), version >= 9)
                guard record.slowStage != nil || code == 0 && record.isAvoided else {
                    throw WireError("an unknown slow stage")
                }
            }
            guard max(record.reweight, record.keptReweight ?? 0) <= Self.fullReweight else {
                throw WireError("reweight \(record.reweight) or \(record.keptReweight ?? 0) above 1")
            }
            guard record.primaryAffinity <= Self.fullAffinity else {
                throw WireError("primary affinity \(record.primaryAffinity) above 1")
            }
            guard !record.isUp || record.endpoint != nil else { throw WireError("an OSD is up without an address") }
            return record
        }
    }

    /// A record that fits into version 3 or 4 is encoded in that version, because older increments contain the
    /// checksums of whole maps. Readers of version 4 can ignore the machine, and reach peers at the address for
    /// clients.
    public func encode(into writer: inout ByteWriter) {
        let hasAllFields = setBackAt != .none || slowStage != nil || isAvoided
        let isLong = machine != nil || clusterEndpoint != nil || hasAllFields
        let kept = keptReweight == Self.fullReweight && !isLong ? nil : keptReweight
        let earlier: UInt8 = hasAllFields ? 7 : clusterEndpoint != nil ? 6 : machine != nil ? 5 : kept != nil ? 4 : 3
        let version = isAvoided ? 9 : slowStage != nil ? 8 : earlier
        writer.versioned(version, compatible: version >= 8 ? version : min(version, 4)) { w in
            uuid.encode(into: &w)
            w.writeU64(incarnation)
            w.writeOptional(endpoint) { $1.encode(into: &$0) }
            w.writeBool(isUp)
            w.writeU32(reweight)
            w.writeU32(upFrom.rawValue)
            w.writeU32(upThru.rawValue)
            w.writeU32(downAt.rawValue)
            w.writeU32(primaryAffinity)
            w.writeU32(deadAt.rawValue)
            w.writeU32(lostAt.rawValue)
            w.writeBool(isAutomaticallyOut)
            if let kept { w.writeU32(kept) }
            if isLong { w.writeString(machine ?? "") }
            (clusterEndpoint ?? (hasAllFields ? endpoint : nil))?.encode(into: &w)
            if hasAllFields { w.writeU32(setBackAt.rawValue) }
            if version >= 8 { w.writeU8(slowStage?.rawValue ?? 0) }
        }
    }
}
