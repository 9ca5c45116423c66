import ArgumentParser
import Authentication
import ClusterMap
import Consensus
import Glibc
import Protocol
import Wire

/// `mon dump`, `mon add`, `mon rm`, `quorum_status`: the voting monitors.
enum MonCommands {
    struct Dump: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "mon dump", "Show the voting monitors, and those that could get a vote.",
            script: CephFormat(.programsAndCeph, CephStatusReports.monitorDump))
        @Argument(help: "The epoch to show. Only the newest is available.") var epoch: NumberArgument<UInt64>?
        var caller = Caller()

        /// Refuses a future epoch. For an earlier one, the current monitors are shown, which are nearly always the same.
        func reply(_ view: ClusterView) throws(CommandFailure) -> QuorumReport {
            let newest = UInt64(view.map.epoch.rawValue)
            guard try epoch?.value(in: 0...UInt64.max) ?? newest <= newest else {
                throw CommandFailure(ENOENT, "the newest epoch is \(newest)")
            }
            return view.quorumReport
        }
    }

    struct ShowQuorum: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "quorum_status", "Show the monitors of the quorum, and the leader.",
            script: CephFormat(.all, CephStatusReports.quorum))

        func reply(_ view: ClusterView) -> QuorumStatus {
            let all = view.quorumReport
            return QuorumStatus(
                quorum: all.quorum, quorumNames: all.quorumNames, quorumLeaderName: all.quorumLeaderName, monmap: all)
        }
    }

    /// Returns what a monitor needs to join the others.
    struct Bootstrap: ChangeHandler {
        var name: String

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            guard let entity = EntityName.monitor(name), name.utf8.count <= MonitorBounds.name else {
                throw CommandFailure(
                    EINVAL, "'\(Text.short(name))' is not a name of a monitor: give 1 to \(MonitorBounds.name) letters")
            }
            var key: Keyring.Entry?
            if draft.records.serviceKeys != nil {
                key =
                    draft.records.entity(entity)
                    ?? Keyring.Entry(
                        name: entity, secret: view.newSecret(), capabilities: AccessCommands.monitorCapabilities)
                if let key, draft.records.entity(entity) == nil { try draft.createEntity(key) }
            }
            let first: OSDMap
            do throws(WireError) { first = try OSDMap(decoding: view.firstMap()) } catch {
                throw CommandFailure(EIO, "the first map cannot be read: \(error)")
            }
            return CommandResult(output: BootstrapState(firstMap: first, key: key).encoded)
        }
    }

    struct Add: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "mon add", "Give monitors a vote. All that are named get it in one step.",
            discussion: "Start them with `nacre mon --join` first. A monitor with a known name replaces the old one.")
        @Argument(help: "Their names.") var names: [String]

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let names = try monitorNames(names)
            var deciding = view.quorum.filter(\.isMember)
            for name in names {
                let new = view.quorum.last { $0.monitor.name == name && !$0.isMember && $0.isReady }
                if deciding.contains(where: { $0.monitor.name == name && $0.isReady }) {
                    guard new == nil else {
                        throw CommandFailure(
                            EEXIST,
                            "a monitor '\(Text.short(name))' decides already: start the new one with another --name"
                        )
                    }
                    continue
                }
                guard let new else {
                    let others = view.quorum.filter { !$0.isMember && $0.isReady }.map(\.monitor.name)
                    throw CommandFailure(
                        ENOENT,
                        "no monitor '\(Text.short(name))' is connected and up to date: "
                            + (others.isEmpty
                                ? "start it with `nacre mon --name \(Text.short(name)) --data DIR --join HOST:PORT` first"
                                : "there are \(others.joined(separator: ", "))"))
                }
                deciding.removeAll { $0.monitor.name == name }
                deciding.append(new)
            }
            let isChange = try setVoters(deciding, &draft)
            return CommandResult(voterChangeMessage(names, isChange ? "added" : "decide already:", deciding))
        }
    }

    struct Remove: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "mon rm", "Remove the votes of monitors. All that are named lose them in one step.", aliases: ["remove"])
        @Argument(help: "Their names.") var names: [String]

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let names = try monitorNames(names)
            var deciding = view.quorum.filter(\.isMember)
            for name in names {
                // A leader that removes itself may lose its reply, and its successor then gets the command again.
                let isConnected = view.quorum.contains {
                    $0.monitor.name == name && !draft.records.isJoiningMonitor($0.monitor)
                }
                guard isConnected || deciding.contains(where: { $0.monitor.name == name }) else {
                    throw CommandFailure(ENOENT, "there is no voting monitor '\(Text.short(name))': see `mon dump`")
                }
                deciding.removeAll { $0.monitor.name == name }
            }
            guard !deciding.isEmpty else {
                throw CommandFailure(EBUSY, "no voting monitor would be left: `mon add` another first")
            }
            let isChange = try setVoters(deciding, &draft)
            return CommandResult(voterChangeMessage(names, isChange ? "removed" : "removed already:", deciding))
        }
    }

    private static func voterChangeMessage(_ names: [String], _ what: String, _ deciding: [QuorumMember]) -> String {
        let now = deciding.count == 1 ? "one monitor decides" : "\(deciding.count) monitors decide"
        return "\(what) \(names.map { "mon.\($0)" }.joined(separator: ", ")): \(now)"
    }

    /// Sets the voting monitors. False when they are the same as before.
    @discardableResult
    static func setVoters(_ deciding: [QuorumMember], _ draft: inout MapDraft) throws(CommandFailure) -> Bool {
        if draft.increment.monitors != nil { throw .later }
        let monitors = deciding.map(\.monitor).sorted { $0.number < $1.number }
        guard !monitors.isEmpty, MonitorRecord.isSound(monitors) else {
            throw CommandFailure(
                EINVAL, "\(deciding.count) monitors: 1 to \(ConsensusLimits.members) can vote, preferably an odd number"
            )
        }
        let missing = deciding.filter { !$0.isReady }
        guard (deciding.count - missing.count) * 2 > deciding.count else {
            throw CommandFailure(
                EBUSY,
                "too few of these monitors are reachable to form a quorum: start "
                    + missing.map(\.monitor.name).joined(separator: ", "))
        }
        // A monitor that has always been alone is not in the map.
        guard monitors != draft.map.monitors, monitors.count > 1 || !draft.map.monitors.isEmpty else { return false }
        draft.set(monitors)
        return true
    }

    /// The names of monitors without the prefix `mon.`, each once.
    private static func monitorNames(_ words: [String]) throws(CommandFailure) -> [String] {
        var found: [String] = []
        for name in words.map({ String($0.trimmingPrefix("mon.")) }) {
            guard !name.contains(":") else {
                throw CommandFailure(
                    EINVAL,
                    "'\(Text.short(name))' is not a name: monitors report their own addresses, so give only names"
                )
            }
            if !found.contains(name) { found.append(name) }
        }
        return found
    }
}

extension ClusterView {
    /// The monitors, with and without a vote.
    var quorumReport: QuorumReport {
        let deciding = monitors.mons.map { mon in
            QuorumReport.Member(
                rank: mon.rank ?? 0, name: mon.name, addr: mon.addr, publicAddr: mon.addr, decides: true,
                isHere: mon.isHere ?? true)
        }
        let others = quorum.filter { !$0.isMember }.map { member in
            let address = member.monitor.endpoint.description
            return QuorumReport.Member(
                rank: -1, name: member.monitor.name, addr: address, publicAddr: address, decides: false,
                isHere: member.isReady)
        }
        let here = deciding.filter(\.isHere)
        return QuorumReport(
            epoch: map.epoch.rawValue, fsid: map.cluster.description,
            quorumLeaderName: monitors.mons.first { $0.leads == true }?.name ?? identity.name,
            quorumNames: here.map(\.name), quorum: here.map(\.rank), mons: deciding, candidates: others)
    }
}
