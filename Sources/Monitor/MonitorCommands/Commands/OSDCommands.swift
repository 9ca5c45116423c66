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
    static func registerOSD(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        let text = try arguments.required("uuid")
        guard let uuid = UniqueID(text) else {
            throw CommandFailure(EINVAL, "'\(Text.short(text))' is not a UUID")
        }
        let machine = arguments.optional("machine")
        let host: String
        if let machine, arguments.optional("host") == nil {
            host = draft.map.host(ofMachine: machine)
        } else {
            host = try arguments.required("host")
        }
        let weight = try weight(arguments)
        if let known = draft.map.osds.first(where: { $0.value.uuid == uuid })?.key {
            try AccessCommands.registerKey(known, &draft, arguments)
            return result(known, "\(known) has this disk already")
        }
        guard !view.isOn(.encryptDisks) || arguments.optional("encryption") != nil else {
            throw CommandFailure(
                EPERM,
                "its disk is not encrypted, and osd_encrypt_disks is set: use `nacre disk add`, or give --no-encrypt")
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
            try crush.add(id, weight: weight, host: host, disk: arguments.optional("disk"))
            if let detected = arguments.optional("class"), draft.map.supports(.detectedDeviceClasses) {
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
        try AccessCommands.registerKey(id, &draft, arguments)
        return result(id, "\(id) is registered on host \(Text.short(host))")
    }

    private static func result(_ id: OSDID, _ message: String) -> CommandResult {
        var result = CommandResult(message)
        // A plain number is valid JSON, and scripts expect it.
        result.output = Bytes("\(id.rawValue)")
        return result
    }

    /// The CRUSH weight: `weight` in TiB, or the usual weight for a disk of `size` bytes.
    private static func weight(_ arguments: CommandArguments) throws(CommandFailure) -> CRUSHWeight {
        if let size = try arguments.number("size", in: 0...UInt64.max) {
            return CRUSHWeight(capacity: ByteCount(size))
        }
        return try CRUSHCommands.parseWeight(arguments.required("weight"))
    }

    struct Remove: ClusterCommand {
        static let entry = CommandEntry(
            "osd rm", "Remove OSDs that are down from the map, if no PG may need them.", .change(remove))
        @OptionGroup var osds: OSDSelector
        @Flag(help: "Give up the data that only they have.") var yesIReallyMeanIt = false
        var arguments: [String: String] { osds.arguments.adding("yes-i-really-mean-it", if: yesIReallyMeanIt) }
    }

    struct Purge: ClusterCommand {
        static let entry = CommandEntry("osd purge", "The same as 'osd rm'.", .change(remove))
        @OptionGroup var osds: OSDSelector
        @Flag(help: "Give up the data that only they have.") var yesIReallyMeanIt = false
        @Flag(help: ArgumentHelp("Accepted for scripts, without effect.", visibility: .hidden))
        var force = false
        var arguments: [String: String] { osds.arguments.adding("yes-i-really-mean-it", if: yesIReallyMeanIt) }
    }

    /// Removes OSDs from the map and from the CRUSH map. Data that only they have is given up, as with `osd lost`.
    static func remove(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        var done: [String] = []
        var used: Set<OSDID> = []
        for id in try arguments.osds() {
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
        if !used.isEmpty, !arguments.flag("yes-i-really-mean-it") { try OSDSafety.checkRemoval(of: used, view) }
        return CommandResult(done.joined(separator: ", "))
    }

    struct In: ClusterCommand {
        static let entry = CommandEntry(
            "osd in", "Mark OSDs in, so that they get data again; `all` for all of them.",
            script: CephFormat(.allOfCeph), .change(markIn))
        @OptionGroup var osds: OSDSelector
        var arguments: [String: String] { osds.arguments }
    }

    static func markIn(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        try reweight(&draft, arguments, to: OSDRecord.fullReweight, "in")
    }

    struct Out: ClusterCommand {
        static let entry = CommandEntry(
            "osd out", "Mark OSDs out, so that their data moves to others.", script: CephFormat(.allOfCeph),
            .change(markOut))
        @OptionGroup var osds: OSDSelector
        var arguments: [String: String] { osds.arguments }
    }

    static func markOut(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        try reweight(&draft, arguments, to: 0, "out")
    }

    private static func reweight(
        _ draft: inout MapDraft, _ arguments: CommandArguments, to weight: UInt32, _ argument: String
    ) throws(CommandFailure) -> CommandResult {
        var done: [String] = []
        for id in try arguments.osds(in: weight > 0 ? draft.map : nil) {
            // A playbook that runs again may name an OSD that is already removed.
            if arguments.isOfCeph, draft.map.osds[id] == nil {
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

    struct ClearRepairs: ClusterCommand {
        static let entry = CommandEntry(
            "osd clear-repairs", "Forget the damaged copies that OSDs had, which ends OSD_TOO_MANY_REPAIRS.",
            .change(clearRepairs))
        @OptionGroup var osds: OSDSelector
        var arguments: [String: String] { osds.arguments }
    }

    static func clearRepairs(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        let osds = try arguments.osds(in: draft.map).sorted()
        for osd in osds {
            guard draft.map.osds[osd] != nil else { throw CommandFailure(ENOENT, "\(osd) does not exist") }
            var count = draft.records.repairs(of: osd)
            count.total = 0
            draft.setRepairs(of: osd, to: count)
        }
        return CommandResult("cleared the repairs of \(osds.map(\.description).joined(separator: ", "))")
    }

    struct Down: ClusterCommand {
        static let entry = CommandEntry(
            "osd down", "Mark OSDs down. One that is alive comes up again.", .change(markDown))
        @OptionGroup var osds: OSDSelector
        var arguments: [String: String] { osds.arguments }
    }

    /// Marks OSDs down. A daemon that is alive notices this, and comes up again in a later epoch.
    static func markDown(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        var done: [String] = []
        for id in try arguments.osds() {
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

    // MARK: Reports

    struct List: ClusterCommand {
        typealias Reply = [Int32]
        static let entry = CommandEntry("osd ls", "Show the numbers of all OSDs.", .read(list))
    }

    static func list(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure) -> CommandResult {
        CommandResult(view.map.osdsInOrder.map(\.id.rawValue))
    }

    struct Stat: ClusterCommand {
        typealias Reply = OSDCounts
        static let entry = CommandEntry(
            "osd stat", "Show how many OSDs there are.", script: CephFormat(.programs, CephStatusReports.osdStat),
            .read(stat))
        func text(_ counts: OSDCounts) -> String { "\(counts.text); epoch: e\(counts.epoch)" }
    }

    static func stat(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure) -> CommandResult {
        CommandResult(view.osdCounts)
    }

    struct Dump: ClusterCommand {
        typealias Reply = MapDump
        static let entry = CommandEntry(
            "osd dump", "Show the map.", script: CephFormat(.programs, CephMapReports.dump), .read(dump))
    }

    static func dump(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure) -> CommandResult {
        CommandResult(report(view))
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
            pools: view.map.poolsInOrder.map(PoolReport.init), osds: osds,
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

    struct Reweight: ClusterCommand {
        static let entry = CommandEntry(
            "osd reweight", "Set the share of its CRUSH weight that an OSD uses, from 0.0 (out) to 1.0.",
            .change(reweight))
        @OptionGroup var share: OSDWithFraction
        var arguments: [String: String] { share.arguments }
    }

    /// Sets the share of its CRUSH weight that an OSD uses: 0 is out, 1 is in.
    static func reweight(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        let (id, value) = try idAndShare(arguments)
        var record = try draft.map.existing(id)
        (record.reweight, record.keptReweight) = (value, nil)
        if record != draft.map.osds[id] { draft.set(id, record) }
        return CommandResult(
            "reweighted \(id) to \(CRUSHCommands.decimalFromFixedPoint(value)) (\(String(value, radix: 16)))")
    }

    struct PrimaryAffinity: ClusterCommand {
        static let entry = CommandEntry(
            "osd primary-affinity", "Set how many of its PGs an OSD leads as primary, from 0.0 (none) to 1.0.",
            .change(setPrimaryAffinity))
        @OptionGroup var share: OSDWithFraction
        var arguments: [String: String] { share.arguments }
    }

    /// Sets the primary affinity: the share of an OSD's PGs for which it is the primary.
    static func setPrimaryAffinity(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        let (id, value) = try idAndShare(arguments)
        var record = try draft.map.existing(id)
        record.primaryAffinity = value
        if record != draft.map.osds[id] { draft.set(id, record) }
        return CommandResult(
            "set \(id) primary-affinity to \(CRUSHCommands.decimalFromFixedPoint(value)) (\(String(value, radix: 16)))")
    }

    /// An OSD and a number from 0 to 1, truncated to 16.16 fixed point as Ceph's tools do.
    private static func idAndShare(_ arguments: CommandArguments) throws(CommandFailure) -> (OSDID, UInt32) {
        let id = try arguments.osd()
        let text = try arguments.required("weight")
        guard let share = Float(text), share >= 0, share <= 1 else {
            throw CommandFailure(EINVAL, "the weight is '\(Text.short(text))': give a number from 0.0 to 1.0")
        }
        return (id, UInt32(share * 65536))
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
