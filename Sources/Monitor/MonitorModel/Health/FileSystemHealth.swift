import ClusterMap
import Wire

extension ClusterView {
    func checkFileSystems(_ add: AddCheck) {
        let all = records.fileSystems
        let down = all.filter { metadataServers.needsServer($0, now: nowMilliseconds) }
        add(
            "MDS_ALL_DOWN", .error, "\(down.count) file system(s) offline", down.count,
            down.map { "file system '\($0.name)' has no metadata server" })
        let degraded = all.filter { metadataServers.beacon(of: $0).map { $0.state != .active } ?? false }
        add(
            "FS_DEGRADED", .warning, "\(degraded.count) file system(s) in a takeover", degraded.count,
            degraded.map { "the server of '\($0.name)' reads its log, or waits for clients to reconnect" })
        let problems = metadataServers.servers.values.flatMap(\.beacon.problems)
        for (check, found) in Dictionary(grouping: problems, by: \.check) {
            let lines = Set(found.map { Text.clean($0.line) }).sorted()
            add(
                check.rawValue, check == .damage ? .error : .warning, "\(lines.count) \(check.summary)", lines.count,
                lines)
        }
    }

    /// True while no files may be created.
    package func isFull(_ fileSystem: FileSystemRecord) -> Bool {
        [fileSystem.metadataPool, fileSystem.dataPool].contains { map.pools[PoolID($0)]?.quota?.isReached == true }
            || watch.reports.contains { map.isUp($0.key) && $0.value.statistics.isFull }
    }
}

extension MetadataBeacon.Check {
    /// The words after the number of findings.
    fileprivate var summary: String {
        switch self {
        case .lateRelease: "file(s) not released by their clients"
        case .recall: "client(s) keep too many files cached"
        case .damage: "damaged place(s) in file systems"
        case .slowMetadata: "metadata server(s) wait for OSDs"
        }
    }
}
