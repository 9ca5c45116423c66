import ArgumentParser
import CRUSH
import ClusterMap
import Glibc
import Wire

/// `osd …`: the OSDs and their state.
enum OSDCommands {
    // MARK: Changes

    /// Registers a store as an OSD. It gets the lowest free ID, and a CRUSH location under the named host, or else
    /// under the host of its machine. `disk` names the disk on this host that several OSDs share. If the same store is
    /// registered again, it gets the same ID.
    struct Register: ChangeHandler {
        var uuid: String
        var host: String?
        var machine: String?
        var encryption: String?
        var disk: String?
        var deviceClass: String?
        var size: NumberArgument<UInt64>?
        var weight: String?
        var key: String?

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            guard let uuid = UniqueID(uuid) else { throw CommandFailure(EINVAL, "'\(Text.short(uuid))' is not a UUID") }
            if host == "" || host == nil && machine == nil { throw .missing("host") }
            let host = host ?? draft.map.host(ofMachine: machine ?? "")
            let weight = try crushWeight()
            if let known = draft.map.osds.first(where: { $0.value.uuid == uuid })?.key {
                try AccessCommands.registerKey(key, of: known, &draft)
                return result(known, "\(known) has this disk already")
            }
            guard !view.isOn(.encryptDisks) || encryption != nil else {
                throw CommandFailure(
                    EPERM,
                    "its disk is not encrypted, and osd_encrypt_disks is set: use `nacre disk add`, or give --no-encrypt"
                )
            }
            guard
                let id = (0..<Int32(MapLimits.osds)).lazy.map({ OSDID($0) }).first(where: { draft.map.osds[$0] == nil })
            else {
                throw CommandFailure(ENOSPC, "all \(MapLimits.osds) numbers of OSDs are in use: remove one")
            }
            // An ID that became free in this epoch can be reused only in the next one.
            if draft.settled.contains(id) { throw .later }
            var crush = draft.map.crush
            do throws(CRUSHError) {
                if crush.contains(id) { try crush.remove(id) }
                try crush.add(id, weight: weight, host: host, disk: disk)
                if let detected = deviceClass, draft.map.supports(.detectedDeviceClasses) {
                    try crush.setDeviceClass(id, to: detected)
                    draft.setRecord(MonitorRecords.detectedClassKey(id), to: Bytes(detected))
                }
            } catch {
                throw CommandFailure(EINVAL, "\(id) does not fit the CRUSH map: \(error)")
            }
            var record = OSDRecord(uuid: uuid)
            record.machine = machine
            if draft.map.flags.contains(.noIn) { (record.reweight, record.keptReweight) = (0, record.reweight) }
            draft.updateOSD(id, record)
            draft.setCRUSH(crush)
            // A leader of an earlier release may have removed the OSD that had this ID.
            draft.forgetJournal(of: id)
            try AccessCommands.registerKey(key, of: id, &draft)
            return result(id, "\(id) is registered on host \(Text.short(host))")
        }

        /// The CRUSH weight: `weight` in TiB, or the usual weight for a disk of `size` bytes.
        private func crushWeight() throws(CommandFailure) -> CRUSHWeight {
            if let size = try size?.value(in: 0...UInt64.max) { return CRUSHWeight(capacity: ByteCount(size)) }
            guard let weight, !weight.isEmpty else { throw .missing("weight") }
            return try CRUSHCommands.parseWeight(weight)
        }
    }

    private static func result(_ id: OSDID, _ message: String) -> CommandResult {
        // A plain number is valid JSON, and scripts expect it.
        CommandResult(message, output: Bytes("\(id.rawValue)"))
    }

    struct Remove: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("osd rm", "Remove OSDs that are down from the map, if no PG may need them.")
        @OptionGroup var osds: OSDSelector
        @Flag(help: "Give up the data that only they have.") var yesIReallyMeanIt = false

        /// Removes OSDs from the map and from the CRUSH map. Data that only they have is given up, as with `osd lost`.
        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            var done: [String] = []
            var used: Set<OSDID> = []
            for id in try osds.ids() {
                if draft.settled.contains(id) { throw .later }
                guard let record = draft.map.osds[id] else {
                    done.append("\(id) does not exist")
                    continue
                }
                guard !record.isUp else {
                    throw CommandFailure(EBUSY, "\(id) is up: stop its daemon before it is removed")
                }
                if draft.map.crush.contains(id) {
                    var crush = draft.map.crush
                    do throws(CRUSHError) { try crush.remove(id) } catch {
                        throw CommandFailure(EBUSY, "\(id) cannot leave the CRUSH map: \(error)")
                    }
                    draft.setCRUSH(crush)
                }
                draft.remove(id)
                done.append("\(id) is removed")
                // An OSD that was never up has no data.
                if record.upFrom != .none { used.insert(id) }
            }
            if !used.isEmpty, !yesIReallyMeanIt { try OSDSafety.checkRemoval(of: used, view) }
            return CommandResult(done.joined(separator: ", "))
        }
    }

    struct Purge: ClusterCommand, CommandAlias {
        typealias Handler = Remove
        static let entry = CommandEntry("osd purge", "The same as 'osd rm'.")
        @OptionGroup var osds: OSDSelector
        @Flag(help: "Give up the data that only they have.") var yesIReallyMeanIt = false
        @Flag(help: ArgumentHelp("Accepted for scripts, without effect.", visibility: .hidden))
        var force = false
        static let wire: WireFields = ["force": .unsent]
    }

    struct In: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "osd in", "Mark OSDs in, so that they get data again; `all` for all of them.",
            script: CephFormat(.allOfCeph))
        @OptionGroup var osds: OSDSelector
        var caller = Caller()

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try reweight(osds, &draft, caller, to: OSDRecord.fullReweight, "in")
        }
    }

    struct Out: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "osd out", "Mark OSDs out, so that their data moves to others.", script: CephFormat(.allOfCeph))
        @OptionGroup var osds: OSDSelector
        var caller = Caller()

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try reweight(osds, &draft, caller, to: 0, "out")
        }
    }

    private static func reweight(
        _ osds: OSDSelector, _ draft: inout MapDraft, _ caller: Caller, to weight: UInt32, _ argument: String
    ) throws(CommandFailure) -> CommandResult {
        var done: [String] = []
        for id in try osds.ids(in: weight > 0 ? draft.map : nil) {
            // A playbook that runs again may name an OSD that is already removed.
            if caller.isOfCeph, draft.map.osds[id] == nil {
                done.append("\(id) does not exist")
                continue
            }
            var record = try draft.map.existing(id)
            // An OSD that was marked out automatically comes back in when it starts. An administrator's in or out must
            // be permanent instead.
            if record.isIn == (weight > 0), !record.isAutomaticallyOut {
                done.append("\(id) is \(argument) already")
                continue
            }
            record.reweight = weight > 0 ? record.keptReweight ?? weight : 0
            record.keptReweight = nil
            draft.set(id, record)
            done.append("marked \(argument) \(id)")
        }
        return CommandResult(done.joined(separator: ", "))
    }

    struct ClearRepairs: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "osd clear-repairs", "Forget the damaged copies that OSDs had, which ends OSD_TOO_MANY_REPAIRS.")
        @OptionGroup var osds: OSDSelector

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let osds = try osds.ids(in: draft.map).sorted()
            for osd in osds {
                guard draft.map.osds[osd] != nil else { throw CommandFailure(ENOENT, "\(osd) does not exist") }
                var count = draft.records.repairs(of: osd)
                count.total = 0
                draft.setRepairs(of: osd, to: count)
            }
            return "cleared the repairs of \(osds.map(\.description).joined(separator: ", "))"
        }
    }

    struct Down: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("osd down", "Mark OSDs down. One that is alive comes up again.")
        @OptionGroup var osds: OSDSelector

        /// Marks OSDs down. A daemon that is alive notices this, and comes up again in a later epoch.
        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            var done: [String] = []
            for id in try osds.ids() {
                if draft.settled.contains(id) { throw .later }
                var record = try draft.map.existing(id)
                guard record.isUp else {
                    done.append("\(id) is down already")
                    continue
                }
                record.markDown(in: draft.epoch, isDead: false)
                draft.updateOSD(id, record)
                done.append("marked down \(id)")
            }
            return CommandResult(done.joined(separator: ", "))
        }
    }

    // MARK: Reports

    struct List: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("osd ls", "Show the numbers of all OSDs.")

        func reply(_ view: ClusterView) -> [Int32] { view.map.osdsInOrder.map(\.id.rawValue) }
    }

    struct Stat: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "osd stat", "Show how many OSDs there are.", script: CephFormat(.programs, CephStatusReports.osdStat))
        func text(_ counts: OSDCounts) -> String { "\(counts.text); epoch: e\(counts.epoch)" }

        func reply(_ view: ClusterView) -> OSDCounts { view.osdCounts }
    }

    struct Dump: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("osd dump", "Show the map.", script: CephFormat(.programs, CephMapReports.dump))

        func reply(_ view: ClusterView) -> MapDump { report(view) }
    }

    static func report(_ view: ClusterView) -> MapDump {
        let osds = view.map.osdsInOrder.map { id, record in
            MapDump.OSD(
                osd: id.rawValue, uuid: record.uuid.description, up: record.isUp ? 1 : 0, in: record.isIn ? 1 : 0,
                weight: CRUSHCommands.decimalFromFixedPoint(record.reweight),
                primaryAffinity: CRUSHCommands.decimalFromFixedPoint(record.primaryAffinity),
                upFrom: record.upFrom.rawValue,
                upThru: record.upThru.rawValue,
                downAt: record.downAt.rawValue, publicAddr: record.endpoint?.description ?? "",
                slow: record.slowStage?.name)
        }
        return MapDump(
            epoch: view.map.epoch.rawValue, fsid: view.map.cluster.description,
            flags: view.map.flags.words.joined(separator: ","), flagsSet: view.map.flags.words,
            requireOsdRelease: view.map.level.release.split(separator: " ").last.map(String.init),
            pools: view.map.namedPools.map(PoolReport.init), osds: osds,
            pgUpmap: view.map.exceptions.upmaps.sorted { $0.key < $1.key }.map {
                .init(pgid: $0.key.description, osds: $0.value.map(\.rawValue))
            },
            pgUpmapItems: view.map.exceptions.upmapItems.sorted { $0.key < $1.key }.map {
                .init(
                    pgid: $0.key.description,
                    mappings: $0.value.map { .init(from: $0.from.rawValue, to: $0.to.rawValue) })
            },
            pgTemp: view.map.exceptions.temporary.sorted { $0.key < $1.key }.map {
                .init(pgid: $0.key.description, osds: $0.value.map(\.rawValue))
            },
            primaryTemp: view.map.exceptions.temporaryPrimaries.sorted { $0.key < $1.key }.map {
                .init(pgid: $0.key.description, osd: $0.value.rawValue)
            })
    }

    // MARK: Weights

    struct Reweight: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "osd reweight", "Set the share of its CRUSH weight that an OSD uses, from 0.0 (out) to 1.0.")
        @OptionGroup var share: OSDWithFraction

        /// Sets the share of its CRUSH weight that an OSD uses: 0 is out, 1 is in.
        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let (id, value) = try share.parsed()
            var record = try draft.map.existing(id)
            (record.reweight, record.keptReweight) = (value, nil)
            if record != draft.map.osds[id] { draft.set(id, record) }
            return "reweighted \(id) to \(CRUSHCommands.decimalFromFixedPoint(value)) (\(String(value, radix: 16)))"
        }
    }

    struct PrimaryAffinity: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "osd primary-affinity", "Set how many of its PGs an OSD leads as primary, from 0.0 (none) to 1.0.")
        @OptionGroup var share: OSDWithFraction

        /// Sets the primary affinity: the share of an OSD's PGs for which it is the primary.
        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let (id, value) = try share.parsed()
            var record = try draft.map.existing(id)
            record.primaryAffinity = value
            if record != draft.map.osds[id] { draft.set(id, record) }
            return
                "set \(id) primary-affinity to \(CRUSHCommands.decimalFromFixedPoint(value)) (\(String(value, radix: 16)))"
        }
    }
}

extension PoolReport {
    init(_ pool: Pool) {
        self.init(
            pool: pool.id.rawValue, poolName: pool.name, size: Int(pool.size), minSize: Int(pool.minSize),
            pgNum: pool.groupCount, pgNumTarget: pool.lowering?.target ?? pool.groupCount,
            pgNumPending: pool.lowering?.pending ?? pool.groupCount, pgPlacementNum: pool.placementGroupCount,
            crushRule: pool.rule,
            created: pool.created.rawValue, application: pool.application, quotaMaxBytes: pool.quota?.bytes ?? 0,
            quotaMaxObjects: pool.quota?.objects ?? 0, erasureCodeProfile: pool.erasure?.profile.text,
            stripeWidth: pool.erasure?.stripeWidth)
        guard !pool.compression.isDefault else { return }
        (compressionMode, compressionAlgorithm) = ("\(pool.compression.mode)", "\(pool.compression.policy.algorithm)")
        compressionRequiredRatio = CompressionOption.requiredRatio(in: pool.compression)
    }
}
