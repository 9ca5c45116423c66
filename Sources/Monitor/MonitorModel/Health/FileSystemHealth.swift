import ClusterMap
import Wire

extension ClusterView {
    func checkFileSystems(_ add: AddCheck) {
        let all = records.fileSystems
        let failed = all.map { (fileSystem: $0, ranks: metadataServers.failedRanks(of: $0, now: nowMilliseconds)) }
        let down = failed.filter { $0.ranks.first == 0 }.map(\.fileSystem)
        add(
            "MDS_ALL_DOWN", .error, "\(down.count) file system(s) offline", down.count,
            down.map { "file system '\($0.name)' has no metadata server" })
        let orphans = failed.flatMap { each in
            each.ranks.filter { $0 > 0 }.map { "rank \($0) of '\(each.fileSystem.name)' has no metadata server" }
        }
        add("FS_WITH_FAILED_MDS", .error, "\(orphans.count) rank(s) of file systems offline", orphans.count, orphans)
        let short = all.filter { $0.ranks.count < $0.wantedRanks }
        add(
            "MDS_UP_LESS_THAN_MAX", .warning, "\(short.count) file system(s) with fewer servers than max_mds",
            short.count,
            short.map { "file system '\($0.name)' has \($0.ranks.count) of \($0.wantedRanks) active servers" },
            for: short.map { ["NAME": "\($0.name)", "NUMBER": "\(max(1, $0.ranks.count))"] })
        let degraded = all.filter { $0.ranks.compactMap(metadataServers.beacon).contains { $0.state != .active } }
        add(
            "FS_DEGRADED", .warning, "\(degraded.count) file system(s) in a takeover", degraded.count,
            degraded.map { "a server of '\($0.name)' reads its log, or waits for clients to reconnect" })
        let problems = metadataServers.servers.values.flatMap(\.beacon.problems)
        for (check, found) in Dictionary(grouping: problems, by: \.check) {
            let lines = Set(found.map { Text.clean($0.line) }).sorted()
            let affected = all.filter {
                $0.ranks.compactMap(metadataServers.beacon).flatMap(\.problems).contains { $0.check == check }
            }
            add(
                check.rawValue, check == .damage ? .error : .warning, "\(lines.count) \(check.summary)", lines.count,
                lines, for: affected.map(\.name).filling("NAME"))
        }
    }

    /// True while no files may be created.
    package func isFull(_ fileSystem: FileSystemRecord) -> Bool {
        [fileSystem.metadataPool, fileSystem.dataPool].contains { map.pools[PoolID($0)]?.quota?.isReached == true }
            || hasFullOSD
    }

    package var hasFullOSD: Bool { watch.reports.contains { map.isUp($0.key) && $0.value.statistics.isFull } }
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
