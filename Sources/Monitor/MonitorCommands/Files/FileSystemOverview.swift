import Wire

/// The file systems and their servers, for the dashboard.
package struct FileSystemOverview: Report, Sendable {
    package static let command = "overview files"

    package struct FileSystem: Codable, Sendable {
        var name: Name
        /// These three are absent while a rank has no server.
        var clients: Int?
        var files: UInt64?
        var bytes: UInt64?
        package var pools: [Name]
        package var ranks: [Rank]
    }

    package struct Rank: Codable, Sendable {
        var rank: Int
        var server: String?
        var state: String
        /// Clients that are blocked by other clients.
        package var waits: [String]
    }

    package var fileSystems: [FileSystem]
    var standbys: [String]

    init(_ view: ClusterView) {
        let (records, servers) = (view.records.fileSystems, view.metadataServers)
        fileSystems = records.map { record in
            let ranks = record.ranks.enumerated().map { number, rank in
                Rank(
                    rank: number, server: rank.server?.name, state: view.state(ofRank: number, of: record) ?? "failed",
                    waits: servers.beacon(of: rank)?.statistics.waits ?? [])
            }
            let sums = record.ranks.allSatisfy { servers.beacon(of: $0) != nil } ? servers.statistics(of: record) : nil
            return FileSystem(
                name: record.name, clients: sums?.clients, files: sums?.files, bytes: sums?.bytes,
                pools: [record.dataPool, record.metadataPool].compactMap { view.map.pools[PoolID($0)]?.name },
                ranks: ranks)
        }
        standbys = servers.standbys(besides: records).map(\.name)
    }
}
