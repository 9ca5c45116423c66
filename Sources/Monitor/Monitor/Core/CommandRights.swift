import Authentication
import ClusterMap
import Glibc
import Protocol
import Sites
import Wire

/// Decides who may run a command. A peer that was admitted without authentication may run all.
struct CommandRights {
    let map: OSDMap
    let records: MonitorRecords

    /// The reason to deny a command to a peer; nil if the command is allowed.
    func denial(to request: CommandRequest, by peer: MonitorPeer) -> CommandFailure? {
        guard let authenticatedPeer = peer.authenticatedPeer, let function = CommandTable.find(request.words) else {
            return nil
        }
        let command = CommandTable.fullCommand(request.words)
        if command == NVMeRequest.keys, records.mayServeNVMe(authenticatedPeer.entity) { return nil }
        if command == UndoRequest.period { return nil }
        if let denial = denial(toUndoWith: request, by: authenticatedPeer) { return denial }
        var rights: MonitorRights = .read
        if case .change = function, !request.isReport, command != AuditedStep.command { rights.insert(.write) }
        // These commands show or set secrets. Keys give access to everything, including encrypted disks.
        if ["auth ", "config-key ", "disk key ", "nvme key ", "dashboard ", "webhook "].contains(
            where: command.hasPrefix)
            || HostKeys.commands.contains(command)
        {
            rights.insert(.execute)
        }
        if (FileSystemCommands.keyCommands + [MetadataBeacon.words, MetadataBeacon.callCommand]).contains(
            request.words)
        {
            rights.insert(.execute)
        }
        // Even queries reveal names and paths, so a key that is restricted to one path must not run them.
        let isAboutFiles = if case .metadataServer = function { true } else { command.hasPrefix("fs subvolume ") }
        if isAboutFiles {
            // That option would show any key.
            if mayManageFileSystems(authenticatedPeer), request.arguments["allow_existing_id"] == nil { return nil }
            rights.insert(.write)
        }
        let mirrorCommand = MirrorRequest.Command(rawValue: command)
        if mirrorCommand?.isPrivileged == true { rights.insert(.execute) }
        // Changing a backup target or reading its secrets gives access to all data. A report can raise or hide an
        // alarm.
        if command.hasPrefix("backup ") && !command.hasSuffix(" ls") || request.words == ServiceReport.words {
            rights.insert(.execute)
        }
        let capabilities = records.capabilities(of: authenticatedPeer)
        // A mirror's peer site has no write permission, but its key allows this command explicitly.
        let isNamed = capabilities.allowsCommand(command, request.arguments, needing: .all)
        if request.words == ScheduleReport.words || mirrorCommand == .voters && !isNamed,
            let pool = try? PoolReference(request).existing(in: map),
            !capabilities.rights(in: pool.name, for: pool.application).mayWriteAnyObject
        {
            return CommandFailure(EACCES, "\(authenticatedPeer.entity) may not write to pool '\(pool.name)'")
        }
        if capabilities.allowsCommand(command, request.arguments, needing: rights) { return nil }
        if command.hasPrefix("osd pool selfmanaged-snap ") {
            return denial(toSnapshotsWith: request, by: authenticatedPeer, capabilities)
        }
        let needed = "\(rights.contains(.write) ? "rw" : "r")\(rights.contains(.execute) ? "x" : "")"
        return CommandFailure(
            EACCES,
            "access denied: \(authenticatedPeer.entity) may not ask for '\(Text.short(command))', which needs mon 'allow \(needed)'"
        )
    }

    /// Only a key that could write to a pool brings it back. Reports on what is kept concern all pools.
    private func denial(toUndoWith request: CommandRequest, by peer: AuthenticatedPeer) -> CommandFailure? {
        guard request.words.first == "undo" else { return nil }
        let (command, capabilities) = (CommandTable.fullCommand(request.words), records.capabilities(of: peer))
        if request.isReport, !capabilities.rights(in: "").mayWriteAnyObject {
            return CommandFailure(EACCES, "\(peer.entity) may not write to all pools")
        }
        guard [UndoRequest.restorePool, UndoRequest.forgetPool].contains(command),
            let id = request.arguments["poolid"].flatMap({ Int64($0) }), let pool = map.pools[PoolID(id)],
            let kept = records.keptPools(in: map).first(where: { $0.poolId == id }),
            !capabilities.rights(in: kept.name, for: pool.application).mayWriteAnyObject
        else { return nil }
        return CommandFailure(EACCES, "\(peer.entity) may not write to pool '\(kept.name)'")
    }

    /// In Ceph, the manager executes these commands. So clients such as ceph-csi have a `mgr` capability for them.
    private func mayManageFileSystems(_ peer: AuthenticatedPeer) -> Bool {
        guard let text = EntityName(peer.entity).flatMap({ records.entity($0) })?.capabilities["mgr"] else {
            return false
        }
        return Capabilities([.monitor: text]).allowsMonitor([.read, .write])
    }

    /// A client that may write to a pool, or to one of its namespaces, may take snapshots there, and remove snapshots
    /// that were taken there.
    private func denial(
        toSnapshotsWith request: CommandRequest, by peer: AuthenticatedPeer, _ capabilities: Capabilities
    ) -> CommandFailure? {
        guard let subject = try? SnapshotCommands.Subject(request), let pool = try? subject.target.existing(in: map)
        else { return nil }
        var namespace = subject.namespace
        if request.words.last == "rm" {
            guard let id = subject.id else { return nil }
            let snapshots = pool.snapshots ?? PoolSnapshots()
            // An id that is not allocated yet may go to another client.
            guard id <= snapshots.sequence.rawValue else { return SnapshotCommands.noSuchSnapshot(id, in: pool) }
            // Removing a snapshot again has no effect: the sender may have missed the first reply.
            if snapshots.removed.contains(SnapID(id)) { return nil }
            namespace = records.namespace(of: SnapID(id), in: pool.id)
        }
        let rights = capabilities.rights(in: pool.name, for: pool.application)
        let mayWrite = namespace.map { rights.mayWrite(somewhereIn: $0) } ?? rights.mayWriteAnyObject
        if mayWrite, capabilities.allowsMonitor(.read) { return nil }
        let location = namespace.map { $0.isEmpty ? "" : " namespace=\($0)" } ?? ""
        return CommandFailure(
            EACCES,
            "\(peer.entity) may not take or remove this snapshot in pool '\(pool.name)': it needs osd "
                + "'allow rw pool=\(pool.name)\(location)'")
    }
}

extension CommandRequest {
    /// True for the reports of gateways, and those of crashes. They need no write permission, because gateways' keys are
    /// only for images, and they are not audited.
    var isReport: Bool {
        [["gateway", "report"], ScheduleReport.words, ["crash", "post"]].contains(words)
            || [UndoRequest.giveUp, UndoRequest.space].contains(words.joined(separator: " "))
    }
}
