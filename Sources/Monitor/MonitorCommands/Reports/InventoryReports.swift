/// The answer to `osd find`.
package struct OSDLocation: ReadableReport {
    /// Its number.
    var osd: Int32
    /// The address where it serves; empty before its first boot.
    var addr: String
    /// The identity of its disk.
    var osdFsid: String
    /// The machine that it runs on.
    var host: String
    /// The buckets above it, by type.
    var crushLocation: [String: String]

    /// Always JSON, as administrators know it from Ceph.
    package var text: String { String(json(pretty: true)) }
}

/// An OSD in the answer to `osd metadata`.
package struct OSDMetadata: Report {
    /// Its number.
    var id: Int32
    /// The machine that it runs on.
    var hostname: String
    /// The address where it serves.
    var frontAddr: String
    /// The address for its peers; absent from monitors of earlier releases.
    var backAddr: String?
    /// The identity of its disk.
    var osdFsid: String
    /// Its version.
    var version: String
    /// Its device class; empty without one.
    var deviceClass: String
    /// The directory of its store on that machine; absent from earlier releases of OSDs and monitors.
    var osdData: String?
    /// The block device of that directory.
    var devices: String?
}

/// The answer to `versions`: how many daemons run each version.
package struct VersionCounts: ReadableReport {
    /// Monitors.
    var mon: [String: Int]
    /// OSDs that are up.
    var osd: [String: Int]
    /// Both.
    var overall: [String: Int]
    /// While versions differ: the monitors, and the hosts with OSDs, that run each.
    var runBy: [String: [String]]?
    /// While stores are converted to the newest format: the progress of each OSD that is up and not done.
    var converting: [String: String]?

    /// Always JSON, as administrators know it from Ceph.
    package var text: String { String(json(pretty: true)) }
}

/// The answer to `fsid`.
package struct ClusterName: ReadableReport {
    /// The cluster's id.
    var fsid: String

    package var text: String { fsid }
}

/// The minimal configuration file for Ceph's clients.
package struct ClientConfigurationReport: ReadableReport {
    var fsid: String
    var monHost: [String]
    var needsKeys: Bool

    package var text: String {
        var lines = ["[global]", "fsid = \(fsid)", "mon_host = \(monHost.joined(separator: ","))"]
        if !needsKeys { lines += ["client", "cluster", "service"].map { "auth_\($0)_required = none" } }
        // The kernel module uses msgr1 by default.
        lines += ["[client]", "rbd_default_map_options = ms_mode=prefer-crc"]
        return lines.joined(separator: "\n")
    }
}
