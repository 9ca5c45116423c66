import ArgumentParser
import CRUSH
import ClusterMap
import Glibc
import Protocol
import Wire

/// The machine-readable form of OSDs, pools and the CRUSH map, with the field names that Ceph's tools expect.
enum CephMapReports {
    static func dump(_ view: ClusterView, _ caller: Caller) -> CephReport { CephReport(fields(view, caller)) }

    /// The map. In the native format, the fields of earlier releases keep their meaning.
    static func fields(_ view: ClusterView, _ caller: Caller) -> JSONFields {
        let map = view.map, isForCeph = caller.isOfCeph, format = AddressFormat(view, caller)
        var fields = JSONFields(OSDCommands.report(view))
        let ids = map.osds.keys.map(\.rawValue)
        let osds = map.osdsInOrder.map { Self.fields(of: $0.id, $0.record, format) }
        let last = map.pools.keys.map(\.rawValue).max()
        var more: [(String, any JSONPart)] = [
            ("crush_version", map.epoch.rawValue), ("full_ratio", FullRatio.full),
            ("backfillfull_ratio", FullRatio.backfill), ("nearfull_ratio", FullRatio.near), ("pool_max", last ?? 0),
            ("max_osd", (ids.max() ?? -1) + 1), ("require_min_compat_client", CephRelease.clients),
            (
                "min_compat_client",
                map.exceptions.upmaps.isEmpty && map.exceptions.upmapItems.isEmpty ? "jewel" : "luminous"
            ),
            ("blocklist", blocklist(view, ofRanges: false, forCeph: isForCeph)),
            ("range_blocklist", blocklist(view, ofRanges: true, forCeph: isForCeph)),
            ("pools", map.namedPools.map { view.fields(of: $0, numberedAs: "pool") }),
            ("osds", osds), ("osd_xinfo", map.osdsInOrder.map { extendedInfo(of: $0.id, $0.record) }),
            ("last_up_change", CephFields.time(view.records.time(of: .up))),
            ("last_in_change", CephFields.time(view.records.time(of: .in))),
        ]
        more += noOutFields(view) + [("erasure_code_profiles", ErasureProfileCommands.fields(view))]
        if isForCeph {
            more += [
                ("flags", (map.flags.words + permanentFlags.map(\.name)).joined(separator: ",")),
                ("flags_set", (map.flags.words + permanentFlags.map(\.name)).sorted()),
                (
                    "flags_num",
                    permanentFlags.reduce(map.flags.subtracting(.stretched).rawValue & 0xff_ffff) { $0 | $1.bit }
                ),
                ("require_osd_release", CephRelease.name),
            ]
        }
        for (name, value) in more { fields[name] = value }
        fields["stretch_mode"] = stretchMode(of: map)
        return fields.with(CephFields.map)
    }

    private static func stretchMode(of map: OSDMap) -> JSONFields {
        let rooms = Rooms(map), both = rooms?.both ?? []
        return [
            "stretch_mode_enabled": rooms != nil, "stretch_bucket_count": both.count,
            "degraded_stretch_mode": both.count { $0.isDown(in: map) }, "recovering_stretch_mode": 0,
            "stretch_mode_bucket": Int(rooms?.type.rawValue ?? 0),
        ]
    }

    /// Flags that are set in every Ceph map. Ceph's clients find them in Nacre's maps too.
    private static let permanentFlags: [(name: String, bit: UInt32)] = [
        ("sortbitwise", 1 << 15), ("recovery_deletes", 1 << 19), ("purged_snapdirs", 1 << 20),
    ]

    /// The buckets and device classes that have `noout` set.
    private static func noOutFields(_ view: ClusterView) -> [(String, any JSONPart)] {
        func flags(_ names: [String]) -> JSONFields { JSONFields(names.map { ($0, ["noout"]) }) }
        let crush = view.map.crush, names = view.records.keptIn.filter { crush.item(named: $0)?.osd == nil }
        return [
            ("crush_node_flags", flags(names.filter { crush.item(named: $0) != nil })),
            ("device_class_flags", flags(names.filter { crush.item(named: $0) == nil })),
        ]
    }

    /// The extended information that Ceph reports for an OSD (`osd_xinfo`).
    private static func extendedInfo(of id: OSDID, _ record: OSDRecord) -> JSONFields {
        [
            "osd": id.rawValue, "down_stamp": CephFields.never, "laggy_probability": 0, "laggy_interval": 0,
            "features": CephFields.features, "old_weight": record.keptReweight ?? 0,
            "last_purged_snaps_scrub": CephFields.never, "dead_epoch": record.deadAt.rawValue,
        ]
    }

    private static func blocklist(_ view: ClusterView, ofRanges: Bool, forCeph isForCeph: Bool) -> JSONFields {
        var fields: [(String, any JSONPart)] = []
        for (entry, end) in BlocklistEntry.all(in: view.map) where entry.isRange == ofRanges {
            let name = isForCeph ? entry.markedAddress(view.records) : entry.name
            fields.append((name, isForCeph ? CephFields.time(end) : Text.time(end)))
        }
        return JSONFields(fields)
    }

    // MARK: OSDs

    struct Info: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "osd info", "Show the entries of OSDs in the map.", isShown: false, script: CephFormat(.allOfCeph))
        @Argument(help: "A number, or osd.N. Default: all.") var osd: String?
        var caller = Caller()
        static let wire: WireFields = ["osd": .nonEmpty("ids")]

        func reply(_ view: ClusterView) throws(CommandFailure) -> CephReport {
            let format = AddressFormat(view, caller)
            guard let osd else {
                let all = view.map.osdsInOrder
                return CephReport(
                    all.map { fields(of: $0.id, $0.record, format) },
                    text: all.map { line(of: $0.id, $0.record, format) }.joined())
            }
            let id = try OSDID(only: osd), record = try view.map.existing(id)
            return CephReport(fields(of: id, record, format), text: line(of: id, record, format))
        }
    }

    private static func fields(of id: OSDID, _ record: OSDRecord, _ format: AddressFormat) -> JSONFields {
        let address = record.endpoint?.description ?? ""
        let back = (record.clusterEndpoint ?? record.endpoint)?.description ?? ""
        let nonce = record.nonce
        let (formatted, formattedBack) = (
            format.plainAddress(address, nonce: nonce), format.plainAddress(back, nonce: nonce)
        )
        let (front, behind) = (
            CephStatusReports.addresses(address, nonce: nonce), CephStatusReports.addresses(back, nonce: nonce)
        )
        var fields: JSONFields = [
            "osd": id.rawValue, "uuid": record.uuid.description, "up": record.isUp ? 1 : 0, "in": record.isIn ? 1 : 0,
            "weight": CRUSHCommands.decimalFromFixedPoint(record.reweight),
            "primary_affinity": CRUSHCommands.decimalFromFixedPoint(record.primaryAffinity),
            "up_from": record.upFrom.rawValue,
            "up_thru": record.upThru.rawValue, "down_at": record.downAt.rawValue, "lost_at": record.lostAt.rawValue,
            "last_clean_begin": 0, "last_clean_end": 0, "public_addrs": front, "cluster_addrs": behind,
            "heartbeat_back_addrs": behind, "heartbeat_front_addrs": front, "public_addr": formatted,
            "cluster_addr": formattedBack, "heartbeat_back_addr": formattedBack, "heartbeat_front_addr": formatted,
            "state": ["exists"] + (record.isUp ? ["up"] : []),
        ]
        if let stage = record.slowStage { fields["slow"] = stage.name }
        return fields
    }

    private static func line(of id: OSDID, _ record: OSDRecord, _ format: AddressFormat) -> String {
        let address = record.endpoint.map { format.withProtocol($0.description, nonce: record.nonce) } ?? "-"
        return "\(id) \(record.isUp ? "up  " : "down") \(record.isIn ? "in " : "out") weight "
            + "\(TextFormat.short(CRUSHCommands.decimalFromFixedPoint(record.reweight))) up_from \(record.upFrom) up_thru \(record.upThru) down_at "
            + "\(record.downAt) \(address) exists\(record.isUp ? ",up" : "") "
            + "\(record.uuid)\n"
    }

    /// The metadata of one OSD, or a list for all OSDs.
    static func metadata(_ view: ClusterView, _ command: InventoryCommands.Metadata) throws(CommandFailure)
        -> CephReport
    {
        let format = AddressFormat(view, command.caller)
        var found: [JSONFields] = []
        for metadata in try command.reply(view) {
            let nonce = view.map.osds[OSDID(metadata.id)]?.nonce ?? 0
            let front = format.withProtocol(metadata.frontAddr, nonce: nonce)
            let back = metadata.backAddr.map { format.withProtocol($0, nonce: nonce) }
            var fields = JSONFields(metadata)
            let more: [(String, any JSONPart)] = [
                ("ceph_release", CephRelease.name), ("ceph_version", CephRelease.line(metadata.version)),
                ("ceph_version_short", CephRelease.number), ("default_device_class", metadata.deviceClass),
                ("front_addr", front), ("back_addr", back), ("hb_back_addr", back ?? ""), ("hb_front_addr", front),
                ("osd_objectstore", "nacre"), ("os", "Linux"), ("back_iface", ""), ("front_iface", ""),
                ("device_ids", ""), ("device_paths", ""), ("osdspec_affinity", ""),
            ]
            for (name, value) in more { fields[name] = value }
            found.append(fields)
        }
        return found.count == 1 && !command.osds.isEmpty ? CephReport(found[0]) : CephReport(found)
    }

    static func findOSD(_ view: ClusterView, _ command: InventoryCommands.Find) throws(CommandFailure) -> CephReport {
        let address = try command.reply(view)
        var fields = JSONFields(address)
        let nonce = view.map.osds[OSDID(address.osd)]?.nonce ?? 0
        fields["addrs"] = CephStatusReports.addresses(address.addr, nonce: nonce)
        return CephReport(fields)
    }

    // MARK: The CRUSH map

    static func tunables(_ view: ClusterView, _: Caller) -> CephReport { CephReport(tunables(of: view.map.crush)) }

    /// The tunables, with the features that a client needs for them.
    private static func tunables(of crush: CRUSHMap) -> JSONFields {
        let report = TunablesReport(crush.tunables)
        var fields = JSONFields(report)
        func flag(_ isSet: Bool) -> Int { isSet ? 1 : 0 }
        let needs: [(String, any JSONPart)] = [
            ("optimal_tunables", flag(report.profile == "jewel")),
            ("legacy_tunables", flag(report.profile == "argonaut")),
            ("minimum_required_version", report.profile == "unknown" ? "jewel" : report.profile),
            ("require_feature_tunables", flag(report.profile != "argonaut")),
            ("require_feature_tunables2", flag(report.chooseleafDescendOnce > 0)),
            ("require_feature_tunables3", flag(report.chooseleafVaryR > 0)),
            ("require_feature_tunables5", flag(report.chooseleafStable > 0)),
            ("has_v2_rules", flag(crush.rules.contains { $0.kind == .erasure })), ("has_v3_rules", 0),
            ("has_v4_buckets", flag(crush.buckets.contains { $0.kind == .straw2 })), ("has_v5_rules", 0),
        ]
        for (name, value) in needs { fields[name] = value }
        return fields
    }

    struct CRUSHDump: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("osd crush dump", "Show the whole CRUSH map as JSON.")

        func reply(_ view: ClusterView) -> CephReport {
            let crush = view.map.crush
            let devices = crush.devices.map {
                ["id": $0.id.rawValue, "name": $0.name, "class": $0.deviceClass] as JSONFields
            }
            let types = crush.types.sorted { $0.key < $1.key }.map {
                ["type_id": Int($0.key.rawValue), "name": $0.value] as JSONFields
            }
            let buckets = (crush.buckets + crush.shadowBuckets).map { bucket in
                let items = bucket.items.enumerated().map { address, item in
                    ["id": item.id.rawValue, "weight": item.weight.rawValue, "pos": address] as JSONFields
                }
                return [
                    "id": bucket.id.rawValue, "name": crush.fullName(of: bucket),
                    "type_id": Int(bucket.type.rawValue), "type_name": crush.types[bucket.type] ?? "\(bucket.type)",
                    "weight": bucket.weight.rawValue, "alg": "\(bucket.kind)", "hash": "rjenkins1", "items": items,
                ] as JSONFields
            }
            return CephReport(
                [
                    "devices": devices, "types": types, "buckets": buckets,
                    "rules": JSONText(crush.rules.map { RuleCommands.report($0, crush) }),
                    "tunables": tunables(of: crush), "choose_args": [:] as JSONFields,
                ] as JSONFields)
        }
    }
}

extension CRUSHMap {
    /// The name of a bucket. A shadow bucket has its class in the name, such as `default~ssd`.
    func fullName(of bucket: Bucket) -> String {
        guard let original = original(ofShadow: bucket.id) else { return bucket.name }
        return "\(original.bucket.name)~\(original.deviceClass)"
    }
}

extension ClusterView {
    /// The machine-readable form of a pool. `number` names the pool ID field, which differs between reports.
    func fields(of pool: Pool, numberedAs number: String) -> JSONFields {
        let report = PoolReport(pool)
        let flags = flags(of: pool)
        let fields: JSONFields = [
            number: report.pool, "pool_name": report.poolName, "type": Int(pool.kind.rawValue), "size": report.size,
            "min_size": report.minSize, "crush_rule": report.crushRule, "object_hash": Int(pool.objectHash.rawValue),
            "flags": flags.reduce(0) { $0 | $1.bit }, "flags_names": flags.map(\.name).joined(separator: ","),
            "pg_autoscale_mode": Autoscaler.mode(of: pool.id, records, map.flags).rawValue, "pg_num": report.pgNum,
            "pg_placement_num": report.pgPlacementNum, "pg_placement_num_target": report.pgNumTarget,
            "pg_num_target": report.pgNumTarget, "pg_num_pending": report.pgNumPending, "created": report.created,
            "snap_mode": "selfmanaged", "snap_seq": pool.snapshots?.sequence.rawValue ?? 0,
            "quota_max_bytes": report.quotaMaxBytes, "quota_max_objects": report.quotaMaxObjects,
            "tiers": [Int](), "tier_of": -1, "read_tier": -1, "write_tier": -1, "cache_mode": "none",
            "erasure_code_profile": report.erasureCodeProfile ?? "", "stripe_width": report.stripeWidth ?? 0,
            "fast_read": false, "application": report.application,
            "options": options(of: pool),
            "application_metadata": PoolApplicationCommands.applicationFields(of: pool, records),
        ]
        return fields.with(CephFields.pool)
    }

    /// The flags of a pool, with Ceph's names and bits.
    private func flags(of pool: Pool) -> [(name: String, bit: Int)] {
        let all: [(name: String, bit: Int, isSet: Bool)] = [
            ("hashpspool", 1 << 0, pool.hashesPoolNumber), ("full", 1 << 1, pool.quota?.isReached == true),
            ("ec_overwrites", 1 << 2, pool.erasure != nil),
            ("nodelete", 1 << 4, records.option("nodelete", of: pool.id) == "true"),
            ("nopgchange", 1 << 5, records.option("nopgchange", of: pool.id) == "true"),
            ("nosizechange", 1 << 6, records.option("nosizechange", of: pool.id) == "true"),
            ("full_quota", 1 << 10, pool.quota?.isReached == true),
            ("selfmanaged_snaps", 1 << 13, pool.snapshots != nil),
        ]
        return all.filter(\.isSet).map { ($0.name, $0.bit) }
    }

    private func options(of pool: Pool) -> JSONFields {
        var fields: JSONFields = [:]
        for (name, value) in records.options(of: pool.id) {
            if case .hint = PoolOptions.kind(name) { fields[name] = value }
        }
        for option in CompressionOption.allCases where !pool.compression.isDefault {
            fields[option.rawValue] = option.json(in: pool.compression)
        }
        return fields
    }
}
