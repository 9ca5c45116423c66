/// A host in the reply to `host ls`.
package struct HostReport: Report, Hashable, Sendable {
    package enum State: String, Codable, CaseIterable, Sendable {
        /// All daemons of the host are up.
        case up
        case partlyDown = "partly down"
        case down
        /// The host's OSDs are out, but PGs still need them.
        case draining
        /// The host's OSDs are out, and no PG needs them.
        case drained
        /// The host is only an empty bucket in the CRUSH map.
        case empty
    }

    package var host: String
    package var state: State
    /// The IDs of the host's OSDs.
    package var osds: [Int32]
    package var osdsUp: Int
    /// The names of the host's monitors.
    package var monitors: [String]
    package var monitorsHere: Int
    /// The entity of the gateway that `nacre up` runs.
    package var gateway: String?
    /// The number of PGs that need the host's OSDs.
    package var pgs: Int
    /// The total size of the host's up OSDs, and how much of it is used.
    package var bytes: UInt64
    package var bytesUsed: UInt64
}

extension [HostReport] {
    package var table: String {
        TextFormat.table(
            [
                ("HOST", .left), ("STATE", .left), ("OSDS", .left), ("MONITOR", .left), ("GATEWAY", .left),
                ("PGS", .right), ("USED", .right), ("SIZE", .right),
            ],
            map { host in
                [
                    host.host, host.state.rawValue, host.osds.isEmpty ? "-" : host.osdsText,
                    host.monitors.isEmpty ? "-" : host.monitors.joined(separator: ","), host.gateway ?? "-",
                    "\(host.pgs)", TextFormat.bytes(host.bytesUsed), TextFormat.bytes(host.bytes),
                ]
            })
    }
}

extension HostReport {
    /// The host's OSD IDs as ranges, and how many are up if not all are.
    fileprivate var osdsText: String {
        var runs: [ClosedRange<Int32>] = []
        for osd in osds {
            if let last = runs.last, last.upperBound + 1 == osd {
                runs[runs.count - 1] = last.lowerBound...osd
            } else {
                runs.append(osd...osd)
            }
        }
        let text = runs.map { $0.count == 1 ? "\($0.lowerBound)" : "\($0.lowerBound)-\($0.upperBound)" }
        return text.joined(separator: ",") + (osdsUp == osds.count ? "" : " (\(osdsUp) up)")
    }
}
