import ClusterMap
import ClusterState
import Protocol
import Storage
import Wire

/// The JSON of `pg dump` for PGs, pools and OSDs, with all the fields that Ceph has.
extension CephPGReports {
    /// With more PGs than this, fields with a constant value are left out, because the size of a reply is limited.
    private static let maxPGsWithAllFields = 15_000

    // MARK: PGs

    static func fields(of states: [PGState], _ view: ClusterView) -> [JSONFields] {
        let now = CephFields.time(view.wallSeconds), isWhole = states.count <= maxPGsWithAllFields
        return states.map { state in
            let fields = fields(of: state, view, now: now, isWhole: isWhole)
            return isWhole ? fields.with(CephFields.pg) : fields
        }
    }

    /// Primaries report every few seconds, so their last report counts as current.
    private static func fields(
        of state: PGState, _ view: ClusterView, now: String, isWhole: Bool
    ) -> JSONFields {
        let placement = state.pg.placement, reported = state.reported ?? []
        func time(if holds: Bool) -> String { holds && state.reported != nil ? now : CephFields.never }
        let isActive = reported.contains(.active), isClean = reported.contains(.clean)
        let epoch = placement.primary.flatMap { view.watch.reports[$0]?.statistics.epoch.rawValue } ?? 0
        let scrub = state.statistics?.lastScrub ?? 0, deepScrub = state.statistics?.lastDeepScrub ?? 0
        return [
            "pgid": state.id.description, "version": state.lastUpdate?.description ?? "0'0", "reported_epoch": epoch,
            "state": state.name, "last_fresh": time(if: true), "last_active": time(if: isActive),
            "last_peered": time(if: isActive || reported.contains(.peered)), "last_clean": time(if: isClean),
            "last_unstale": time(if: true), "last_undegraded": time(if: !state.isDegraded),
            "last_fullsized": time(if: !reported.contains(.undersized)),
            "mapping_epoch": state.statistics?.interval.rawValue ?? 0,
            "created": view.map.pools[state.id.pool]?.created.rawValue ?? 0, "last_epoch_clean": isClean ? epoch : 0,
            "last_scrub_stamp": CephFields.time(scrub), "last_deep_scrub_stamp": CephFields.time(deepScrub),
            "last_clean_scrub_stamp": CephFields.time(state.statistics?.scrubErrors == 0 ? scrub : 0),
            "stat_sum": state.statistics.map { contents(of: $0, isWhole: isWhole) } ?? [:],
            "up": placement.up.map(\.rawValue), "acting": placement.acting.map(\.rawValue),
            "blocked_by": state.waitingFor.map(\.rawValue), "up_primary": placement.upPrimary?.rawValue ?? -1,
            "acting_primary": placement.primary?.rawValue ?? -1, "waiting_for": state.waitingFor.map(\.rawValue),
            "reason": state.reason,
        ]
    }

    private static func contents(of reported: PGStatistics, isWhole: Bool) -> JSONFields {
        let own: JSONFields = [
            "num_objects_inconsistent": reported.inconsistent, "num_scrub_errors": reported.scrubErrors,
            "last_scrub_stamp": reported.lastScrub, "last_deep_scrub_stamp": reported.lastDeepScrub,
        ]
        let all = statSumFields(reported.counts).with(own)
        return isWhole ? all.with(CephFields.contentsOfGroup) : all
    }

    private static func statSumFields(_ counts: PGStatistics.Counts) -> JSONFields {
        [
            "num_bytes": counts.bytes, "num_objects": counts.objects, "num_object_copies": counts.copies,
            "num_objects_degraded": counts.degraded, "num_objects_misplaced": counts.misplaced,
            "num_objects_unfound": counts.unfound,
        ]
    }

    /// The client requests since the OSDs started.
    private static func trafficFields(_ traffic: OSDPerformance.ClientTraffic) -> JSONFields {
        [
            "num_read": traffic.reads, "num_read_kb": traffic.readBytes >> 10, "num_write": traffic.writes,
            "num_write_kb": traffic.writtenBytes >> 10,
        ]
    }

    // MARK: Pools

    static func pools(_ view: ClusterView) -> [JSONFields] {
        view.map.poolsInOrder.map { pool in
            let states = view.states(of: pool)
            let data = DataCounts(states)
            let errors: JSONFields = ["num_scrub_errors": data.scrubErrors]
            return [
                "poolid": pool.id.rawValue, "num_pg": pool.groupCount,
                "stat_sum": statSumFields(data.counts).with(trafficFields(view.traffic(of: pool.id))).with(errors)
                    .with(CephFields.contentsOfOne),
                "store_stats": rawSpaceFields(data.counts, in: pool, view), "log_size": 0,
                "ondisk_log_size": 0, "up": states.reduce(0) { $0 + $1.pg.placement.up.count },
                "acting": states.reduce(0) { $0 + $1.pg.placement.acting.count }, "num_store_stats": 0,
            ]
        }
    }

    /// The space that all copies take.
    private static func rawSpaceFields(_ counts: PGStatistics.Counts, in pool: Pool, _ view: ClusterView) -> JSONFields
    {
        let bytes = pool.rawBytes(of: counts), savings = PoolSavings(of: pool, view)
        let own: JSONFields = ["allocated": view.usedBytes(of: pool), "data_stored": bytes]
        return setting(savings.total, in: CephFields.poolSpace.with(own))
    }

    private static func setting(_ usage: CompressionUsage, in space: JSONFields) -> JSONFields {
        var fields = space
        fields["data_compressed"] = usage.storedBytes
        fields["data_compressed_allocated"] = usage.storedBytes
        fields["data_compressed_original"] = usage.plainBytes
        return fields
    }

    // MARK: OSDs

    static func osds(_ view: ClusterView) -> [JSONFields] {
        let held = view.heldPGs
        return view.map.osdsInOrder.compactMap { id, record in
            guard let reported = view.watch.reports[id]?.statistics else { return nil }
            let late = UInt64(reported.performance?.commitMilliseconds ?? 0)
            let own: JSONFields = [
                "osd": id.rawValue, "up_from": record.upFrom.rawValue, "num_pgs": held[id, default: 0], "num_osds": 1,
                "num_per_pool_osds": 1, "num_per_pool_omap_osds": 1,
                "perf_stat": [
                    "commit_latency_ms": late, "apply_latency_ms": late, "commit_latency_ns": late * 1_000_000,
                    "apply_latency_ns": late * 1_000_000,
                ] as JSONFields,
            ]
            let space = spaceFields(reported.capacity, reported.used, reported.compression.values.sum)
            var fields = own.with(space).with(CephFields.statistics)
            fields["num_shards_repaired"] = view.records.repairs(of: id).total
            return fields
        }
    }

    private static func spaceFields(_ size: UInt64, _ reported: UInt64, _ compression: CompressionUsage) -> JSONFields {
        let used = min(reported, size)
        let store: JSONFields = [
            "total": size, "available": size - used, "allocated": used, "data_stored": used &+ compression.savedBytes,
        ]
        return [
            "kb": size >> 10, "kb_used": used >> 10, "kb_used_data": used >> 10, "kb_avail": (size - used) >> 10,
            "statfs": setting(compression, in: store.with(CephFields.space)),
        ]
    }

    // MARK: Sums

    static func clusterTotalFields(_ view: ClusterView) -> [(String, any JSONPart)] {
        let (states, data, space) = (view.allStates, view.dataCounts, view.pgCounts)
        let reports = view.watch.reports.values.map(\.statistics)
        let traffic = reports.reduce(into: OSDPerformance.ClientTraffic()) {
            if let more = $1.performance?.traffic { $0.add(more) }
        }
        let others: JSONFields = [
            "num_scrub_errors": data.scrubErrors,
            "num_objects_recovered": reports.reduce(0) { $0 &+ $1.recoveredObjects },
            "num_bytes_recovered": reports.reduce(0) { $0 &+ $1.recoveredBytes },
        ]
        let acting = states.reduce(0) { $0 + $1.pg.placement.acting.count }
        let ofGroups: JSONFields = [
            "stat_sum": statSumFields(data.counts).with(trafficFields(traffic)).with(others).with(CephFields.contents),
            "store_stats": CephFields.poolSpace.with(["allocated": 0, "data_stored": 0]), "log_size": 0,
            "ondisk_log_size": 0, "up": states.reduce(0) { $0 + $1.pg.placement.up.count }, "acting": acting,
            "num_store_stats": 0,
        ]
        let compression = reports.flatMap(\.compression.values).sum
        let ofOSDs: JSONFields = [
            "up_from": 0, "num_pgs": acting, "num_osds": reports.count, "num_per_pool_osds": reports.count,
            "num_per_pool_omap_osds": reports.count,
            "perf_stat": [
                "commit_latency_ms": 0, "apply_latency_ms": 0, "commit_latency_ns": 0, "apply_latency_ns": 0,
            ] as JSONFields,
        ]
        return [
            ("pg_stats_sum", ofGroups),
            (
                "osd_stats_sum",
                ofOSDs.with(Self.spaceFields(space.bytesTotal, space.bytesUsed, compression)).with(
                    CephFields.statistics)
            ),
        ]
    }
}
