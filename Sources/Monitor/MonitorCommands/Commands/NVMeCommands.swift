import ArgumentParser
import Authentication
import Glibc
import Wire

/// `nvme …`: the hosts that use images over NVMe, and the gateways that serve them.
///
/// The monitors list the disks of each host, so that no gateway has to search the pools. Only administrators may change
/// the list: a client that can write to one pool must not be able to show its images to any host.
enum NVMeCommands {
    static let all: [any ClusterCommand.Type] = [
        List.self, NVMeKeyCommands.Create.self, NVMeKeyCommands.Rotate.self, NVMeKeyCommands.Retire.self,
        NVMeKeyCommands.Remove.self,
    ]

    struct List: ClusterCommand, ReportHandler {
        struct Path: Codable {
            var gateway: String
            var state: String
        }

        struct Disk: Codable {
            var uuid: String
            /// Nil while the disk has no path.
            var image: String?
            var paths: [Path]
        }

        struct Line: Codable {
            var host: String
            var numKeys: Int
            /// Nil in the reply of an older monitor.
            var disks: [Disk]?
        }

        static let entry = CommandEntry(
            "nvme ls", "Show the hosts that were admitted or have a key, with their disks and paths.", aliases: ["list"]
        )

        func reply(_ view: ClusterView) -> [Line] {
            let reported = view.daemonReports.flatMap { report in
                (report.paths ?? []).map { (path: $0, gateway: report.name) }
            }
            let paths = Dictionary(grouping: reported) { [$0.path.host, $0.path.uuid] }
            return view.records.nvmeHosts.map { host in
                let disks = host.disks.map { disk in
                    let own = paths[[host.nqn, disk.uuid]] ?? []
                    return Disk(
                        uuid: disk.uuid, image: own.first?.path.image,
                        paths: own.map { Path(gateway: $0.gateway, state: $0.path.state) })
                }
                return Line(host: host.nqn, numKeys: host.numKeys, disks: disks)
            }
        }

        func text(_ lines: [Line]) -> String {
            let rows = lines.flatMap { line -> [[String]] in
                let host = [line.host, line.numKeys == 0 ? "no" : line.numKeys == 1 ? "yes" : "being replaced"]
                let disks = (line.disks ?? []).map { disk in
                    let paths = disk.paths.map { "\($0.gateway) (\($0.state))" }
                    return host + [disk.image ?? disk.uuid, paths.isEmpty ? "none" : paths.joined(separator: ", ")]
                }
                return disks.isEmpty ? [host + ["-", "-"]] : disks
            }
            return TextFormat.table([("HOST", .left), ("KEY", .left), ("DISK", .left), ("PATHS", .left)], rows)
        }
    }

    struct ListGateways: ReportHandler {
        func reply(_ view: ClusterView) -> [NVMeGateway] { view.records.nvmeGateways }
    }

    struct GetHost: QueryHandler {
        var host: String

        func answer(_ view: ClusterView) -> CommandResult {
            CommandResult(output: view.records[MonitorRecords.nvmeHostKey(host)] ?? NVMeHost(nqn: host).json())
        }
    }

    struct Admit: ChangeHandler {
        var host: String
        var input = CommandInput()

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            var host = try draft.nvmeHost(host)
            try draft.requireRoom(for: host)
            guard !input.bytes.isEmpty else { return "" }
            guard input.bytes.count <= maxDiskBytes, let disk = try? NVMeDisk(json: input.bytes),
                UniqueID(disk.uuid) != nil
            else { throw CommandFailure(EINVAL, "the input is not a disk of at most \(maxDiskBytes) bytes") }
            // A delayed request must not replace a newer attachment.
            host.disks.removeAll { $0.uuid == disk.uuid && $0.attachment <= disk.attachment }
            if !host.disks.contains(where: { $0.uuid == disk.uuid }) { host.disks.append(disk) }
            guard host.disks.count <= NVMeHost.maxDisks else {
                throw CommandFailure(
                    EDQUOT, "\(host.nqn) has \(NVMeHost.maxDisks) disks, which is the limit: remove some")
            }
            host.disks.sort { $0.uuid < $1.uuid }
            draft.set(host)
            return ""
        }
    }

    /// With this limit for each disk, all disks of a host fit into its record.
    private static let maxDiskBytes = 1000

    struct Forget: ChangeHandler {
        var host: String
        var input = CommandInput()

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            var host = try draft.nvmeHost(host)
            guard let disks = try? [NVMeDisk](json: input.bytes), disks.count <= NVMeHost.maxDisks else {
                throw CommandFailure(EINVAL, "the input is not a list of at most \(NVMeHost.maxDisks) disks")
            }
            let ended = Dictionary(disks.map { ($0.uuid, $0.attachment) }, uniquingKeysWith: max)
            host.disks.removeAll { $0.attachment <= ended[$0.uuid] ?? 0 }
            draft.set(host)
            return ""
        }
    }
}

extension MonitorRecords {
    /// Any client can report as a gateway, so this lists only those whose key may serve NVMe.
    package var nvmeGateways: [NVMeGateway] {
        var found: [NVMeGateway] = []
        for (_, record) in gateways {
            for var gateway in record.addresses.compactMap(NVMeGateway.init(uri:))
            where record.entity.isEmpty || mayServeNVMe(record.entity) {
                gateway.isSilent = record.silentSince != 0
                found.append(gateway)
            }
        }
        return found
    }

    /// Whether an entity may read the keys of all NVMe hosts. The gateway of `nacre up` may, since it can also fetch the
    /// administrator's key.
    package func mayServeNVMe(_ name: String) -> Bool {
        guard let name = EntityName(name), let entry = entity(name) else { return false }
        return acceptsRotatedKeys(name)
            || Capabilities(words: entry.capabilities).allowsCommand(NVMeRequest.keys, [:], needing: [.read, .execute])
    }
}

extension MapDraft {
    /// The host that a command is about to change.
    func nvmeHost(_ name: String) throws(CommandFailure) -> NVMeHost {
        if let refusal = NVMeHost.refusal(ofName: name) { throw CommandFailure(EINVAL, refusal) }
        try require(.attachments, for: "an NVMe host")
        return records[MonitorRecords.nvmeHostKey(name)].flatMap { try? NVMeHost(json: $0) } ?? NVMeHost(nqn: name)
    }

    func requireRoom(for host: NVMeHost) throws(CommandFailure) {
        let key = MonitorRecords.nvmeHostKey(host.nqn)
        guard records[key] == nil else { return }
        try requireRoomForRecord(for: key, "")
        guard records.withPrefix(MonitorRecords.nvmeHostKey("")).count < MonitorBounds.nvmeHosts else {
            throw CommandFailure(
                EDQUOT,
                "there are \(MonitorBounds.nvmeHosts) NVMe hosts, which is the limit: remove the disks and keys of some"
            )
        }
    }

    /// Stores a host, or forgets it if it has neither disks nor keys.
    mutating func set(_ host: NVMeHost) {
        let key = MonitorRecords.nvmeHostKey(host.nqn), value = host == NVMeHost(nqn: host.nqn) ? nil : host.json()
        if records[key] != value { setRecord(key, to: value) }
    }
}
