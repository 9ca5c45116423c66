import Protocol

/// The metrics that metadata servers report.
extension ClusterMetric {
    static let ofFileSystems: [ClusterMetric] = [
        perFileSystem("nacre_fs_clients", .gauge, "Clients that have mounted a file system") { UInt64($0.clients) },
        perFileSystem("nacre_fs_files", .gauge, "Files and directories of a file system") { $0.files },
        perFileSystem("nacre_fs_bytes", .gauge, "The sum of the sizes of all files") { $0.bytes },
        perFileSystem("nacre_fs_capabilities", .gauge, "Inodes that clients cache") { UInt64($0.capabilities) },
        perFileSystem("nacre_fs_cache_bytes", .gauge, "The size of the servers' caches") { UInt64($0.cacheBytes) },
        perFileSystem("nacre_fs_waiting_requests", .gauge, "Requests that wait for a client or for OSDs") {
            UInt64($0.waitingRequests)
        },
        perFileSystem("nacre_fs_requests_total", .counter, "Requests that the active servers have answered") {
            $0.requests
        },
    ]

    private static func perFileSystem(
        _ name: String, _ kind: MetricsText.Kind, _ help: String,
        _ value: @escaping @Sendable (MetadataBeacon.Statistics) -> UInt64
    ) -> ClusterMetric {
        ClusterMetric(name, kind, help) { metrics, text in
            for each in metrics.view.records.fileSystems {
                guard let statistics = metrics.view.metadataServers.statistics(of: each) else { continue }
                text.add([(name: "fs", value: each.name.text)], value(statistics))
            }
        }
    }
}
