import ArgumentParser
import CephWire
import ClusterMap
import Glibc
import Protocol
import Wire

/// The queries about file systems and their servers, with Ceph's JSON fields.
enum FileSystemReports {
    static let all: [any ClusterCommand.Type] = [
        List.self, Volumes.self, VolumeInfo.self, Status.self, Dump.self, Get.self, Stat.self, Metadata.self,
        Versions.self,
        OkToStop.self,
    ]

    struct List: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("fs ls", "Show the file systems and their pools.")

        func reply(_ view: ClusterView) -> CephReport {
            let all = view.records.fileSystems
            let lines = all.map {
                "name: \($0.name), metadata pool: \($0.pool(.metadata)), data pools: [\($0.pool(.data)) ]"
            }
            let fields = all.map { each -> JSONFields in
                [
                    "name": each.name, "metadata_pool": each.pool(.metadata), "metadata_pool_id": each.metadataPool,
                    "data_pool_ids": [each.dataPool], "data_pools": [each.pool(.data)],
                ]
            }
            return CephReport(fields, text: all.isEmpty ? "No filesystems enabled" : lines.joined(separator: "\n"))
        }
    }

    struct Volumes: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("fs volume ls", "Show the names of the file systems.")

        func reply(_ view: ClusterView) -> CephReport {
            CephReport(view.records.fileSystems.map { ["name": $0.name] as JSONFields })
        }
    }

    struct VolumeInfo: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("fs volume info", "Show the size and the pools of a file system.")
        @Argument(help: FileSystemArgument.help) var volName: Name

        func reply(_ view: ClusterView) throws(CommandFailure) -> CephReport {
            let fileSystem = try view.records.existingFileSystem(volName)
            let metrics = view.metadataServers.statistics(of: fileSystem)
            let pools: JSONFields = [
                "data": [space(of: fileSystem.dataPool, view)], "metadata": [space(of: fileSystem.metadataPool, view)],
            ]
            let fields: JSONFields = [
                "mon_addrs": view.monitors.mons.map(\.addr), "pending_subvolume_deletions": metrics?.removals,
                "pools": pools, "used_size": metrics?.bytes,
            ]
            return CephReport(fields)
        }
    }

    private static func space(of id: Int64, _ view: ClusterView) -> JSONFields {
        let pool = SpaceCommands.report(view).pools.first { $0.id == id }
        return ["name": pool?.name, "used": pool?.stats.bytesUsed, "avail": pool?.stats.maxAvail]
    }

    struct Status: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("fs status", "Show the servers, the clients, and who waits for whom.")
        @Argument(help: ArgumentHelp("The file system. Default: all.", valueName: "fs")) var volName: Name?
        static let wire: WireFields = ["volName": .nonEmpty]

        func reply(_ view: ClusterView) throws(CommandFailure) -> CephReport {
            let all = view.records.fileSystems
            let selected = if let volName { [try view.records.existingFileSystem(volName)] } else { all }
            var (servers, clients, pools) = ([JSONFields](), [JSONFields](), [JSONFields]())
            var (rows, waits) = ([[String]](), [String]())
            for each in selected {
                for (number, rank) in each.ranks.enumerated() {
                    let metrics = view.metadataServers.beacon(of: rank)?.statistics ?? MetadataBeacon.Statistics()
                    let (name, state) = (rank.server?.name ?? "", view.state(ofRank: number, of: each) ?? "failed")
                    servers.append([
                        "name": name, "rank": number, "state": state, "caps": metrics.capabilities,
                        "inos": metrics.files,
                        "requests": metrics.requests, "waits": metrics.waits,
                    ])
                    rows.append([
                        each.name.text, "\(number)", name, state, "\(metrics.clients)", "\(metrics.files)",
                        TextFormat.bytes(metrics.bytes), "\(metrics.waitingRequests)",
                    ])
                    waits += metrics.waits.map(Text.clean)
                }
                clients.append(["fs": each.name, "clients": view.metadataServers.statistics(of: each)?.clients ?? 0])
                for (id, type) in [(each.metadataPool, "metadata"), (each.dataPool, "data")] {
                    pools.append(space(of: id, view).with(["id": id, "type": type]))
                }
            }
            let standbys = view.metadataServers.standbys(besides: all)
            servers += standbys.map { ["name": $0.name, "state": "standby"] }
            rows += standbys.map { ["-", "-", $0.name, "standby", "", "", "", ""] }
            let titles: [(String, Alignment)] = [
                ("FS", .left), ("RANK", .right), ("MDS", .left), ("STATE", .left), ("CLIENTS", .right),
                ("FILES", .right),
                ("SIZE", .right),
                ("WAITING", .right),
            ]
            let fields: JSONFields = [
                "clients": clients, "mdsmap": servers, "pools": pools,
                "filesystems": selected.map { describe($0, view) },
                "mds_version": CephRelease.line("nacre"),
            ]
            let text = (TextFormat.table(titles, rows).split(separator: "\n").map(String.init) + waits).joined(
                separator: "\n")
            return CephReport(fields, text: text)
        }
    }

    struct Dump: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("fs dump", "Show all that the monitors know of file systems and their servers.")

        func reply(_ view: ClusterView) -> CephReport { CephReport(dump(view)) }
    }

    struct Get: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("fs get", "Show all that the monitors know of one file system.")
        @Argument(help: FileSystemArgument.help) var volName: Name

        func reply(_ view: ClusterView) throws(CommandFailure) -> CephReport {
            CephReport(describe(try view.records.existingFileSystem(volName), view))
        }
    }

    private static func dump(_ view: ClusterView) -> JSONFields {
        let all = view.records.fileSystems
        return [
            "epoch": view.map.epoch.rawValue, "default_fscid": all.first?.id ?? -1,
            "standbys": view.metadataServers.standbys(besides: all).map { describe($0, rank: -1, "standby") },
            "filesystems": all.map { describe($0, view) },
        ]
    }

    private static func describe(_ fileSystem: FileSystemRecord, _ view: ClusterView) -> JSONFields {
        let (ranks, live) = (Array(fileSystem.ranks.indices), view.liveRanks(of: fileSystem))
        let map: JSONFields = [
            "epoch": fileSystem.epoch, "fs_name": fileSystem.name, "enabled": true, "max_mds": fileSystem.wantedRanks,
            "in": ranks,
            "session_timeout": fileSystem.sessionTimeout, "max_file_size": CephMetadataMap.fileSizeLimit,
            "metadata_pool": fileSystem.metadataPool, "data_pools": [fileSystem.dataPool],
            "failed": ranks.filter { rank in !live.contains { $0.rank == rank } },
            "up": JSONFields(live.map { ("mds_\($0.rank)", $0.server.instance) }),
            "info": JSONFields(
                live.map { ("gid_\($0.server.instance)", describe($0.server, rank: $0.rank, $0.state)) }),
        ]
        return ["id": fileSystem.id, "mdsmap": map]
    }

    private static func describe(_ server: FileSystemRecord.Server, rank: Int, _ state: String) -> JSONFields {
        ["gid": server.instance, "name": server.name, "rank": rank, "state": "up:\(state)", "addr": server.address]
    }

    /// The field `fsmap` of `ceph status`.
    static func summary(_ view: ClusterView) -> JSONFields {
        let all = view.records.fileSystems
        let ranks = all.flatMap { each in
            view.liveRanks(of: each).map { live -> JSONFields in
                [
                    "filesystem_id": each.id, "rank": live.rank, "name": live.server.name,
                    "status": "up:\(live.state)", "gid": live.server.instance,
                ]
            }
        }
        return [
            "epoch": all.map(\.epoch).max() ?? 1, "by_rank": ranks,
            "up:standby": view.metadataServers.standbys(besides: all).count,
        ]
    }

    // MARK: Servers

    struct Stat: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("mds stat", "Show the metadata servers in one line.")

        func reply(_ view: ClusterView) -> CephReport {
            let all = view.records.fileSystems, standbys = view.metadataServers.standbys(besides: all).count
            let active = all.map { each in
                let (live, count) = (view.liveRanks(of: each), each.ranks.count)
                let servers = live.map { "\($0.rank)=\($0.server.name)=up:\($0.state)" }.joined(separator: ",")
                let listed = live.isEmpty ? "" : " {\(servers)}"
                return live.count == count
                    ? "\(each.name):\(count)\(listed)"
                    : "\(each.name):\(live.count)/\(count)\(listed) \(count - live.count) failed"
            }
            let text = (active + (standbys > 0 ? ["\(standbys) up:standby"] : [])).joined(separator: " ")
            return CephReport(["fsmap": dump(view)] as JSONFields, text: text)
        }
    }

    struct Metadata: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "mds metadata", "Show the names and addresses of the metadata servers.", isShown: false)

        func reply(_ view: ClusterView) -> CephReport {
            let servers = view.metadataServers.servers.values.map(\.beacon.server).sorted { $0.name < $1.name }
            return CephReport(servers.map { ["name": $0.name, "addr": $0.address] as JSONFields })
        }
    }

    struct Versions: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("mds versions", "Count the metadata servers.", isShown: false)

        func reply(_ view: ClusterView) -> CephReport {
            let count = view.metadataServers.servers.count
            return CephReport(JSONFields(count == 0 ? [] : [(CephRelease.line("nacre"), count)]))
        }
    }

    struct OkToStop: ClusterCommand, QueryHandler {
        static let entry = CommandEntry("mds ok-to-stop", "Check that standbys can replace these servers.")
        @Argument(help: "Their names.") var ids: [String] = []
        static let wire: WireFields = ["ids": .mayBeEmpty]

        func answer(_ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let names = ids.map { String($0.trimmingPrefix("mds.")) }
            let all = view.records.fileSystems
            let stopped = all.flatMap(view.liveRanks).count { names.contains($0.server.name) }
            guard stopped <= view.metadataServers.standbys(besides: all).count(where: { !names.contains($0.name) })
            else {
                throw CommandFailure(EBUSY, "a rank would have no server: start a standby first")
            }
            return "should be safe to stop"
        }
    }
}

extension FileSystemRecord {
    fileprivate func pool(_ role: FileSystemPool.Role) -> Name { FileSystemPool(of: name, role).name }
}

extension ClusterView {
    /// Nil if the rank has no server now.
    func state(ofRank number: Int, of fileSystem: FileSystemRecord) -> String? {
        let rank = fileSystem.ranks[number]
        guard let state = metadataServers.beacon(of: rank)?.state else { return nil }
        guard rank.isFormatted else { return "creating" }
        return state == .active && number >= fileSystem.wantedRanks ? "stopping" : state.rawValue
    }

    /// The ranks that have a server now.
    fileprivate func liveRanks(of fileSystem: FileSystemRecord) -> [(
        rank: Int, server: FileSystemRecord.Server, state: String
    )] {
        fileSystem.ranks.enumerated().compactMap { number, rank in
            guard let server = rank.server, let state = state(ofRank: number, of: fileSystem) else { return nil }
            return (number, server, state)
        }
    }
}
