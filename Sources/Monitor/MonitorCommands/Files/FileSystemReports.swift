import ArgumentParser
import CephWire
import ClusterMap
import Glibc
import Protocol
import Wire

/// The queries about file systems and their servers, with Ceph's JSON fields.
enum FileSystemReports {
    static let all: [any ClusterCommand.Type] = [
        List.self, Volumes.self, Status.self, Dump.self, Get.self, Stat.self, Metadata.self, Versions.self,
        OkToStop.self,
    ]

    private static func report(_ make: @escaping @Sendable (ClusterView) -> CephReport) -> CommandTable.Function {
        .read { view, _ in CommandResult(make(view)) }
    }

    struct List: ClusterCommand {
        typealias Answer = CephReport
        static let entry = CommandEntry("fs ls", "Show the file systems and their pools.", report(list))
    }

    private static func list(_ view: ClusterView) -> CephReport {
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

    struct Volumes: ClusterCommand {
        typealias Answer = CephReport
        static let entry = CommandEntry(
            "fs volume ls", "Show the names of the file systems.",
            report { CephReport($0.records.fileSystems.map { ["name": $0.name] as JSONFields }) })
    }

    struct Status: ClusterCommand {
        typealias Answer = CephReport
        static let entry = CommandEntry(
            "fs status", "Show the servers, the clients, and who waits for whom.", .read(status))
        @Argument(help: ArgumentHelp("The file system. Default: all.", valueName: "fs")) var volName: String?
        var arguments: [String: String] { volName.map { ["vol_name": $0] } ?? [:] }
    }

    private static func status(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure)
        -> CommandResult
    {
        let all = view.records.fileSystems
        let shown = arguments.optional("vol_name") == nil ? all : [try arguments.fileSystem(in: view.records)]
        var (servers, clients, pools) = ([JSONFields](), [JSONFields](), [JSONFields]())
        var (rows, waits) = ([[String]](), [String]())
        for each in shown {
            let beacon = view.metadataServers.beacon(of: each),
                figures = beacon?.statistics ?? MetadataBeacon.Statistics()
            let (name, state) = (each.server?.name ?? "", beacon?.state.rawValue ?? "failed")
            servers.append([
                "name": name, "rank": 0, "state": state, "caps": figures.capabilities, "inos": figures.files,
                "requests": figures.requests, "waits": figures.waits,
            ])
            clients.append(["fs": each.name, "clients": figures.clients])
            for (id, type) in [(each.metadataPool, "metadata"), (each.dataPool, "data")] {
                guard let pool = view.map.pools[PoolID(id)] else { continue }
                pools.append(["id": id, "name": pool.name, "type": type, "used": view.contents(of: pool).rawBytes])
            }
            rows.append([
                each.name.text, name, state, "\(figures.clients)", "\(figures.files)", Layout.bytes(figures.bytes),
                "\(figures.waitingRequests)",
            ])
            waits += figures.waits.map(Text.clean)
        }
        let standbys = view.metadataServers.standbys(besides: all)
        servers += standbys.map { ["name": $0.name, "state": "standby"] }
        rows += standbys.map { ["-", $0.name, "standby", "", "", "", ""] }
        let titles: [(String, Alignment)] = [
            ("FS", .left), ("MDS", .left), ("STATE", .left), ("CLIENTS", .right), ("FILES", .right), ("SIZE", .right),
            ("WAITING", .right),
        ]
        let fields: JSONFields = [
            "clients": clients, "mdsmap": servers, "pools": pools, "filesystems": shown.map { describe($0, view) },
        ]
        let text = (Layout.table(titles, rows).split(separator: "\n").map(String.init) + waits).joined(separator: "\n")
        return CommandResult(CephReport(fields, text: text))
    }

    struct Dump: ClusterCommand {
        typealias Answer = CephReport
        static let entry = CommandEntry(
            "fs dump", "Show all that the monitors know of file systems and their servers.",
            report { CephReport(dump($0)) })
    }

    struct Get: ClusterCommand {
        typealias Answer = CephReport
        static let entry = CommandEntry(
            "fs get", "Show all that the monitors know of one file system.",
            .read { view, arguments throws(CommandFailure) in
                CommandResult(CephReport(describe(try arguments.fileSystem(in: view.records), view)))
            })
        @Argument(help: FileSystemArgument.help) var volName: String
        var arguments: [String: String] { ["vol_name": volName] }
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
        let live = view.metadataServers.beacon(of: fileSystem).map { [$0] } ?? []
        let map: JSONFields = [
            "epoch": fileSystem.epoch, "fs_name": fileSystem.name, "enabled": true, "max_mds": 1, "in": [0],
            "session_timeout": fileSystem.sessionTimeout, "max_file_size": CephMetadataMap.fileSizeLimit,
            "metadata_pool": fileSystem.metadataPool, "data_pools": [fileSystem.dataPool],
            "failed": live.isEmpty ? [0] : [Int](), "up": JSONFields(live.map { ("mds_0", $0.server.instance) }),
            "info": JSONFields(
                live.map { ("gid_\($0.server.instance)", describe($0.server, rank: 0, $0.state.rawValue)) }),
        ]
        return ["id": fileSystem.id, "mdsmap": map]
    }

    private static func describe(_ server: FileSystemRecord.Server, rank: Int, _ state: String) -> JSONFields {
        ["gid": server.instance, "name": server.name, "rank": rank, "state": "up:\(state)", "addr": server.address]
    }

    /// The field `fsmap` of `ceph status`.
    static func summary(_ view: ClusterView) -> JSONFields {
        let all = view.records.fileSystems
        let ranks = all.compactMap { each in
            view.metadataServers.beacon(of: each).map { beacon -> JSONFields in
                [
                    "filesystem_id": each.id, "rank": 0, "name": beacon.server.name,
                    "status": "up:\(beacon.state.rawValue)", "gid": beacon.server.instance,
                ]
            }
        }
        return [
            "epoch": all.map(\.epoch).max() ?? 1, "by_rank": ranks,
            "up:standby": view.metadataServers.standbys(besides: all).count,
        ]
    }

    // MARK: Servers

    struct Stat: ClusterCommand {
        typealias Answer = CephReport
        static let entry = CommandEntry("mds stat", "Show the metadata servers in one line.", report(stat))
    }

    private static func stat(_ view: ClusterView) -> CephReport {
        let all = view.records.fileSystems, standbys = view.metadataServers.standbys(besides: all).count
        let active = all.map { each in
            view.metadataServers.beacon(of: each).map { "\(each.name):1 {0=\($0.server.name)=up:\($0.state.rawValue)}" }
                ?? "\(each.name):0/1 1 failed"
        }
        let text = (active + (standbys > 0 ? ["\(standbys) up:standby"] : [])).joined(separator: " ")
        return CephReport(["fsmap": dump(view)] as JSONFields, text: text)
    }

    struct Metadata: ClusterCommand {
        typealias Answer = CephReport
        static let entry = CommandEntry(
            "mds metadata", "Show the names and addresses of the metadata servers.", isShown: false,
            report { view in
                let servers = view.metadataServers.servers.values.map(\.beacon.server).sorted { $0.name < $1.name }
                return CephReport(servers.map { ["name": $0.name, "addr": $0.address] as JSONFields })
            })
    }

    struct Versions: ClusterCommand {
        typealias Answer = CephReport
        static let entry = CommandEntry(
            "mds versions", "Count the metadata servers.", isShown: false,
            report { view in
                let count = view.metadataServers.servers.count
                return CephReport(JSONFields(count == 0 ? [] : [(CephRelease.line("nacre"), count)]))
            })
    }

    struct OkToStop: ClusterCommand {
        static let entry = CommandEntry(
            "mds ok-to-stop", "Check that standbys can replace these servers.", .read(okToStop))
        @Argument(help: "Their names.") var ids: [String] = []
        var arguments: [String: String] { ["ids": ids.joined(separator: " ")] }
    }

    private static func okToStop(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure)
        -> CommandResult
    {
        let names = (arguments.optional("ids") ?? "").split(separator: " ").map { String($0.trimmingPrefix("mds.")) }
        let all = view.records.fileSystems
        let stopped = all.compactMap(view.metadataServers.beacon).count { names.contains($0.server.name) }
        guard stopped <= view.metadataServers.standbys(besides: all).count(where: { !names.contains($0.name) }) else {
            throw CommandFailure(EBUSY, "a file system would have no server: start a standby first")
        }
        return CommandResult("should be safe to stop")
    }
}

extension FileSystemRecord {
    fileprivate func pool(_ role: FileSystemPool.Role) -> Name { FileSystemPool(of: name, role).name }
}
