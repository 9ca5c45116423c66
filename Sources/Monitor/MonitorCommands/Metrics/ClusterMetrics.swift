import ClusterMap
import ClusterState
import Protocol
import Wire

/// A metric that Prometheus reads from the monitors, with its values. Names, labels and units are those of Ceph, which
/// dashboards and alerts know. Names of metrics that Ceph does not have begin with `nacre_`.
struct ClusterMetric: Sendable {
    let name: String
    let kind: MetricsText.Kind
    let help: String
    /// Writes the metric's samples.
    let write: @Sendable (MetricInputs, inout MetricsText) -> Void

    init(
        _ name: String, _ kind: MetricsText.Kind, _ help: String,
        _ write: @escaping @Sendable (MetricInputs, inout MetricsText) -> Void
    ) {
        (self.name, self.kind, self.help, self.write) = (name, kind, help, write)
    }

    /// A metric with a single value and no labels.
    init(
        _ name: String, _ kind: MetricsText.Kind, _ help: String,
        of value: @escaping @Sendable (MetricInputs) -> Double
    ) {
        (self.name, self.kind, self.help) = (name, kind, help)
        write = { metrics, text in text.add([], value(metrics)) }
    }

    static let all = ofCluster + ofMonitors + ofOSDs + ofPools + ofGroups + ofServices + ofFileSystems
}

/// The state of the cluster at one moment, computed once for all metrics that use it.
struct MetricInputs {
    let view: ClusterView
    let health: HealthReport
    let space: SpaceReport
    let data: DataCounts
    /// The PGs of each pool.
    let pgs: [(pool: Pool, states: [PGState])]
    let osds: [(id: OSDID, record: OSDRecord, reported: OSDStatistics?)]

    init(_ view: ClusterView) {
        self.view = view
        health = view.health
        var space = SpaceCommands.report(view)
        // A gap in a series fires no alert, unlike a pool that seems to lose its data.
        if view.awaitsCounts { space.pools.removeAll { $0.unreportedPgs != nil } }
        self.space = space
        data = view.dataCounts
        pgs = view.map.namedPools.map { ($0, view.states(of: $0)) }
        osds = view.map.osdsInOrder.map { id, record in
            (id, record, record.isUp ? view.watch.reports[id]?.statistics : nil)
        }
    }
}

extension ClusterView {
    /// The text for Prometheus.
    package var metrics: Bytes {
        let inputs = MetricInputs(self)
        var text = MetricsText()
        for metric in ClusterMetric.all {
            text.begin(metric.name, metric.kind, metric.help)
            metric.write(inputs, &text)
        }
        return text.text
    }
}

// MARK: - The cluster and its monitors

extension ClusterMetric {
    /// Checks that must have a value even when they find nothing. Without a value of 0, some alerts would never fire.
    static let checks: [(name: String, severity: HealthReport.Severity)] =
        [
            ("DAEMON_OLD_VERSION", .warning), ("GATEWAY_DOWN", .warning), ("GATEWAY_REFUSED", .warning),
            ("HOST_NAME_SHARED", .warning), ("NVME_NO_GATEWAY", .warning), ("NVME_HOST_SHARED", .warning),
            ("ROLLBACK_INTERRUPTED", .warning),
            ("MON_CLOCK_SKEW", .warning), ("MON_COPY", .warning), ("MON_DISK_LOW", .warning), ("MON_DOWN", .warning),
            ("MON_EVEN", .warning),
            ("OBJECT_UNFOUND", .warning), ("OSDMAP_FLAGS", .warning), ("OSD_DISK_DOWN", .warning),
            ("OSD_DOWN", .warning), ("OSD_FLAGS", .warning),
            ("OSD_FULL", .error), ("OSD_NEARFULL", .warning), ("OSD_SCRUB_ERRORS", .error),
            ("OSD_SHARED_MACHINE", .warning), ("OSD_SLOW", .warning), ("OSD_SLOW_LINK", .warning),
            ("OSD_SLOW_PING_TIME_BACK", .warning), ("PG_AVAILABILITY", .warning), ("PG_DAMAGED", .error),
            ("PG_DEGRADED", .warning), ("POOL_FULL", .warning), ("SLOW_OPS", .warning), ("TOO_FEW_DISKS", .warning),
            ("TOO_FEW_HOSTS", .warning),
            ("TOO_FEW_OSDS", .warning), ("OSD_DISK_FAILED", .warning), ("OSD_TOO_MANY_REPAIRS", .warning),
            ("POOL_NEAR_FULL", .warning), ("S3_SHORT_DAY", .warning), ("S3_GATEWAY_FAULT", .warning),
            ("S3_INVALID_RULE", .warning), ("SNAP_SCHEDULE_FAILED", .warning),
            ("SNAP_SCHEDULE_LATE", .warning),
            ("OSD_CLASSES_DIFFER", .warning), ("PG_FOLDS_STOPPED", .warning), ("POOL_SHARDS_SHARE_HOST", .warning),
            ("BACKUP_IDLE", .warning), ("MIRROR_IDLE", .warning), ("PG_BACKFILL_FULL", .warning),
            ("PG_RECOVERY_FULL", .error),
            ("PG_NOT_DEEP_SCRUBBED", .warning), ("SPARE_SPACE_LOW", .warning), ("CLIENT_DISPLACED", .warning),
            ("CLIENT_AWAITS_SPACE", .warning), ("CLIENT_REQUESTS_WAIT", .warning), ("CLIENT_REQUESTS_FAIL", .warning),
            ("JOB_FAILING", .warning), ("OSD_NETWORK_FAULT", .warning), ("RECENT_CRASH", .warning),
            ("POOL_NO_REDUNDANCY", .warning), ("OSD_OVERCOMMITTED", .warning), ("OSD_CANNOT_GROW", .warning),
            ("OSD_WRITES_THROTTLED", .warning), ("BACKLOG_GROWING", .warning),
            ("DASHBOARD_CERTIFICATE", .warning), ("WEBHOOK_FAILING", .warning), ("POOL_MIN_SIZE_ONE", .warning),
        ] + ServiceReport.Check.allCases.map { ($0.rawValue, $0.severity) }

    private static func gaugeValue(_ severity: HealthReport.Severity) -> Double {
        switch severity {
        case .ok: 0
        case .warning: 1
        case .error: 2
        }
    }

    static let ofCluster: [ClusterMetric] =
        [
            ClusterMetric("ceph_health_status", .untyped, "0 for HEALTH_OK, 1 for HEALTH_WARN, 2 for HEALTH_ERR") {
                gaugeValue($0.health.status)
            },
            ClusterMetric("ceph_health_detail", .gauge, "1 while this health check finds a problem") {
                metrics, text in
                let found = metrics.health.checks
                let others = found.keys.filter { name in !checks.contains { $0.name == name } }.sorted()
                for (name, usual) in checks + others.map({ ($0, .warning) }) {
                    text.add(
                        [("name", name), ("severity", (found[name]?.severity ?? usual).rawValue), ("message", "")],
                        UInt64(found[name].map { $0.muted == true ? 0 : 1 } ?? 0))
                }
            },
            ClusterMetric("ceph_healthcheck_slow_ops", .gauge, "Slow requests") { metrics in
                metrics.osds.reduce(0) { $0 + Double($1.reported?.slowWrites ?? 0) }
            },
            ClusterMetric("ceph_daemon_health_metrics", .gauge, "Slow requests of each OSD") { metrics, text in
                for osd in metrics.osds {
                    text.add(
                        [("type", "SLOW_OPS"), ("ceph_daemon", "\(osd.id)")], UInt64(osd.reported?.slowWrites ?? 0))
                }
            },
            ClusterMetric("ceph_num_objects_degraded", .gauge, "Missing copies of objects") {
                Double($0.data.counts.degraded)
            },
            ClusterMetric("ceph_num_objects_misplaced", .gauge, "Copies of objects on the wrong OSDs") {
                Double($0.data.counts.misplaced)
            },
            ClusterMetric("ceph_num_objects_unfound", .gauge, "Objects without their newest version") {
                Double($0.data.counts.unfound)
            },
            ClusterMetric("ceph_cluster_total_bytes", .gauge, "The size of all OSDs") {
                Double($0.space.stats.totalBytes)
            },
            ClusterMetric("ceph_cluster_total_used_bytes", .gauge, "Bytes in use on all OSDs") {
                Double($0.space.stats.totalUsedBytes)
            },
            ClusterMetric("ceph_cluster_total_used_raw_bytes", .gauge, "The same") {
                Double($0.space.stats.totalUsedRawBytes)
            },
            perDeviceClass("ceph_cluster_by_class_total_bytes", "The size of the OSDs of a class", \.totalBytes),
            perDeviceClass("ceph_cluster_by_class_total_used_bytes", "Bytes in use on them", \.totalUsedBytes),
            perDeviceClass("ceph_cluster_by_class_total_used_raw_bytes", "The same", \.totalUsedRawBytes),
            ClusterMetric("ceph_cluster_osd_blocklist_count", .gauge, "Clients on the blocklist") {
                Double($0.view.map.blocklist.count + $0.view.map.blockedAddresses.count)
            },
            ClusterMetric("ceph_osd_full_ratio", .gauge, "The used share at which an OSD is full") { _ in
                FullRatio.full
            },
            ClusterMetric("ceph_osd_nearfull_ratio", .gauge, "The used share at which an OSD is nearly full") { _ in
                FullRatio.near
            },
            ClusterMetric("nacre_schedule_last_run_seconds", .gauge, "The time of a schedule's last complete run") {
                metrics, text in
                // A trash may have several schedules.
                let runs = Dictionary(grouping: metrics.view.scheduleStates) { ["\($0.kind)", $0.name] }
                for (key, states) in runs.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
                    text.add([("kind", key[0]), ("target", key[1])], states.map(\.done).max() ?? 0)
                }
            },
            ClusterMetric("nacre_gateways", .gauge, "Gateways by state") { metrics, text in
                let counts = metrics.view.gatewayCounts
                let missed = counts.numRefused + counts.numSilent
                for (state, count) in [
                    ("serves", counts.numGateways - missed), ("refused", counts.numRefused),
                    ("silent", counts.numSilent),
                ] {
                    text.add([("state", state)], UInt64(max(0, count)))
                }
            },
        ]
        + MapFlags.settable.filter { $0.word != "pause" }.map { word, flag in
            ClusterMetric(
                "ceph_osd_flag_" + word.replacing("-", with: "_"), .untyped, "1 while the flag \(word) is set"
            ) { $0.view.map.flags.contains(flag) ? 1 : 0 }
        }

    private static func perDeviceClass(
        _ name: String, _ help: String, _ value: KeyPath<SpaceReport.Raw, UInt64> & Sendable
    ) -> ClusterMetric {
        ClusterMetric(name, .gauge, help) { metrics, text in
            for (name, raw) in metrics.space.statsByClass.sorted(by: { $0.key < $1.key }) {
                text.add([("device_class", name)], raw[keyPath: value])
            }
        }
    }

    static let ofMonitors: [ClusterMetric] = [
        ClusterMetric("ceph_mon_quorum_status", .gauge, "1 for a voting monitor that is connected") {
            metrics, text in
            for monitor in metrics.view.monitors.mons {
                text.add([("ceph_daemon", "mon.\(monitor.name)")], UInt64(monitor.isHere == false ? 0 : 1))
            }
        },
        ClusterMetric("ceph_mon_metadata", .untyped, "Monitor metadata") { metrics, text in
            let releases = Dictionary(
                metrics.view.quorum.map { ($0.monitor.name, $0.release ?? "unknown") }, uniquingKeysWith: { $1 })
            for monitor in metrics.view.monitors.mons {
                let host = monitor.addr.prefix(upTo: monitor.addr.lastIndex(of: ":") ?? monitor.addr.endIndex)
                text.add(
                    [
                        ("ceph_daemon", "mon.\(monitor.name)"), ("hostname", String(host)),
                        ("public_addr", String(host)), ("rank", "\(monitor.rank ?? 0)"),
                        ("ceph_version", CephRelease.line(releases[monitor.name] ?? Release.name)),
                    ], UInt64(1))
            }
        },
    ]
}
