import ClusterMap
import Protocol
import Wire

extension ClusterMetric {
    private typealias OSD = (id: OSDID, record: OSDRecord, reported: OSDStatistics?)

    /// A disk, named as node_exporter names it.
    private struct Disk: Hashable {
        let device: String
        let host: String

        /// Nil if the OSD has not reported a device.
        init?(of osd: OSD) {
            guard let location = osd.reported?.storeLocation, !location.device.isEmpty else { return nil }
            device = location.devicePath
            host = String((osd.record.machine ?? "").prefix { $0 != "." })
        }

        var labels: MetricsText.Labels { [("device", device), ("instance", host)] }
    }

    /// A metric with a value for each OSD that has one.
    private static func perOSD(
        _ name: String, _ kind: MetricsText.Kind, _ help: String, _ value: @escaping @Sendable (OSD) -> Double?
    ) -> ClusterMetric {
        ClusterMetric(name, kind, help) { metrics, text in
            for osd in metrics.osds {
                if let value = value(osd) { text.add([("ceph_daemon", "\(osd.id)")], value) }
            }
        }
    }

    /// The labels of an OSD and its device, which are also known while it is down.
    private static func labels(of osd: OSD, _ view: ClusterView) -> MetricsText.Labels {
        let device = view.records.storeLocation(of: osd.id).map { $0.device.isEmpty ? $0.directory : $0.devicePath }
        return [("ceph_daemon", "\(osd.id)"), ("hostname", osd.record.machine ?? ""), ("device", device ?? "")]
    }

    /// A metric with a value for each OSD whose drive provides one.
    private static func perDrive(_ name: String, _ help: String, _ value: @escaping @Sendable (DriveReport) -> UInt64?)
        -> ClusterMetric
    {
        ClusterMetric(name, .gauge, help) { metrics, text in
            for osd in metrics.osds {
                guard let drive = metrics.view.records.drive(of: osd.id), let value = value(drive) else { continue }
                let names: MetricsText.Labels = [("model", drive.model ?? ""), ("serial", drive.serial ?? "")]
                text.add(labels(of: osd, metrics.view) + names, value)
            }
        }
    }

    static let ofOSDs: [ClusterMetric] = [
        perDrive("nacre_disk_smart_passed", "0 for a disk that predicts its failure") { $0.passed.map { $0 ? 1 : 0 } },
        perDrive("nacre_disk_wear_percent", "The used part of a disk's rated endurance") { $0.wear },
        perDrive("nacre_disk_media_errors", "Uncorrected errors and bad sectors of a disk") { $0.errors },
        ClusterMetric("nacre_osd_repairs_total", .counter, "Damaged copies on the disk of an OSD") { metrics, text in
            for osd in metrics.osds {
                text.add(labels(of: osd, metrics.view), metrics.view.records.repairs(of: osd.id).total)
            }
        },
        ClusterMetric("nacre_osd_disk_fault", .gauge, "1 for an OSD whose disk has failed or hangs") { metrics, text in
            for osd in metrics.osds {
                guard let fault = metrics.view.records.diskFault(of: osd.id) else { continue }
                text.add(labels(of: osd, metrics.view) + [("cause", fault.text)], UInt64(1))
            }
        },
        perOSD("ceph_osd_up", .untyped, "1 for an OSD that is up") { $0.record.isUp ? 1 : 0 },
        perOSD("ceph_osd_in", .untyped, "1 for an OSD that is in") { $0.record.isIn ? 1 : 0 },
        perOSD("ceph_osd_weight", .untyped, "The share of its weight that is used") {
            Double($0.record.reweight) / Double(OSDRecord.fullReweight)
        },
        ClusterMetric("ceph_osd_metadata", .untyped, "OSD metadata") { metrics, text in
            for osd in metrics.osds {
                guard let known = try? InventoryCommands.metadata(of: osd.id, metrics.view) else { continue }
                func host(_ address: String) -> String {
                    String(address.prefix(upTo: address.lastIndex(of: ":") ?? address.endIndex))
                }
                text.add(
                    [
                        ("ceph_daemon", "\(osd.id)"), ("hostname", known.hostname), ("device_class", known.deviceClass),
                        ("public_addr", host(known.frontAddr)), ("cluster_addr", host(known.backAddr ?? "")),
                        ("front_iface", ""), ("back_iface", ""), ("objectstore", "nacre"),
                        ("ceph_version", CephRelease.line(known.version)),
                    ], UInt64(1))
            }
        },
        ClusterMetric("ceph_disk_occupation", .untyped, "The disk of an OSD") { metrics, text in
            for osd in metrics.osds {
                if let disk = Disk(of: osd) { text.add([("ceph_daemon", "\(osd.id)")] + disk.labels, UInt64(1)) }
            }
        },
        // Dashboards join this with node_exporter's metrics by disk, which fails if a disk has two lines.
        ClusterMetric("ceph_disk_occupation_human", .untyped, "The OSDs of a disk, joined by +") { metrics, text in
            var users = Dictionary(grouping: metrics.osds, by: Disk.init(of:))
            for osd in metrics.osds {
                guard let disk = Disk(of: osd), let osds = users.removeValue(forKey: disk) else { continue }
                let names = osds.map { "\($0.id)" }.joined(separator: "+")
                text.add([("ceph_daemon", names)] + disk.labels, UInt64(1))
            }
        },
        perOSD("ceph_osd_commit_latency_ms", .gauge, "Milliseconds until a write is on its disk") {
            $0.reported?.performance.map { Double($0.commitMilliseconds) }
        },
        perOSD("ceph_osd_apply_latency_ms", .gauge, "The same") {
            $0.reported?.performance.map { Double($0.commitMilliseconds) }
        },
        perOSD("ceph_osd_op", .counter, "Requests of clients that read or write data") {
            $0.reported?.performance.map { Double($0.traffic.reads &+ $0.traffic.writes) }
        },
        perOSD("ceph_osd_op_r", .counter, "Reads of clients") {
            $0.reported?.performance.map { Double($0.traffic.reads) }
        },
        perOSD("ceph_osd_op_w", .counter, "Writes of clients") {
            $0.reported?.performance.map { Double($0.traffic.writes) }
        },
        perOSD("ceph_osd_op_r_out_bytes", .counter, "Bytes that clients have read") {
            $0.reported?.performance.map { Double($0.traffic.readBytes) }
        },
        perOSD("ceph_osd_op_w_in_bytes", .counter, "Bytes that clients have written") {
            $0.reported?.performance.map { Double($0.traffic.writtenBytes) }
        },
        perOSD("ceph_osd_op_r_latency_sum", .counter, "Seconds that reads of clients took") {
            $0.reported.map { Double($0.reads.sum) / 1e6 }
        },
        perOSD("ceph_osd_op_r_latency_count", .counter, "Reads of clients that were measured") {
            $0.reported.map { Double($0.reads.count) }
        },
        perOSD("ceph_osd_op_w_latency_sum", .counter, "Seconds that writes of clients took") {
            $0.reported.map { Double($0.writes.sum) / 1e6 }
        },
        perOSD("ceph_osd_op_w_latency_count", .counter, "Writes of clients that were measured") {
            $0.reported.map { Double($0.writes.count) }
        },
        ClusterMetric("nacre_osd_op_seconds", .histogram, "How long requests of clients take") { metrics, text in
            for osd in metrics.osds {
                guard let reported = osd.reported else { continue }
                text.add([("ceph_daemon", "\(osd.id)"), ("type", "read")], reported.reads)
                text.add([("ceph_daemon", "\(osd.id)"), ("type", "write")], reported.writes)
            }
        },
        perOSD("ceph_osd_recovery_ops", .counter, "Copies of objects that its PGs have recovered") {
            $0.reported.map { Double($0.recoveredObjects) }
        },
        perOSD("ceph_osd_recovery_bytes", .counter, "Their bytes") { $0.reported.map { Double($0.recoveredBytes) } },
        perOSD("ceph_osd_stat_bytes", .gauge, "The size of an OSD") { $0.reported.map { Double($0.capacity) } },
        perOSD("ceph_osd_stat_bytes_used", .gauge, "Bytes in use on it") { $0.reported.map { Double($0.used) } },
        ClusterMetric("ceph_osd_numpg", .gauge, "Copies of PGs that an OSD serves") { metrics, text in
            var counts: [OSDID: UInt64] = [:]
            for (_, states) in metrics.pgs {
                for state in states { for osd in state.pg.placement.members { counts[osd, default: 0] += 1 } }
            }
            for osd in metrics.osds { text.add([("ceph_daemon", "\(osd.id)")], counts[osd.id] ?? 0) }
        },
    ]
}
