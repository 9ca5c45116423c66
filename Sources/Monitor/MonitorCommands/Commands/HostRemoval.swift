import Authentication
import CRUSH
import ClusterMap
import Glibc
import Wire

/// `host rm`. `HostRemoval` describes its steps.
extension HostCommands {
    /// Executes the next step of a removal.
    struct Remove: ChangeHandler {
        var host: String
        var yesIReallyMeanIt = false

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            guard let removal = draft.records.removal else {
                return try beginRemoval(of: host, isForced: yesIReallyMeanIt, &draft, view)
            }
            guard removal.host == host else {
                throw CommandFailure(
                    EBUSY, "host \(removal.host) is being removed: `nacre host rm \(removal.host)` finishes that first")
            }
            return removal.isRenewed ? finishRemoval(removal, &draft, view) : try rotateKeys(removal, &draft, view)
        }
    }

    // MARK: Revoking the host's access

    private static func beginRemoval(
        of name: String, isForced: Bool, _ draft: inout MapDraft, _ view: ClusterView
    ) throws(CommandFailure) -> CommandResult {
        let host = try view.existingHost(name)
        if let room = Rooms(draft.map)?.both.first(where: { $0.osds.isSubset(of: host.osds) }) {
            throw CommandFailure(
                EBUSY,
                "host \(host.name) is the last one of its room: add another, or run `nacre stretch abandon \(room.name)`"
            )
        }
        if !isForced {
            try checkDuplicateHostNames(host, view)
            try checkDrained(host, view)
        }
        let deciding = view.quorum.filter(\.isMember)
        let others = deciding.filter { !host.monitors.contains($0) }
        guard !others.isEmpty || deciding.isEmpty else {
            throw CommandFailure(EBUSY, "host \(host.name) has the only voting monitor: `mon add` another first")
        }
        if draft.records.requiresAuth {
            try checkNoDaemonIsOffline(than: host, view)
            if !isForced { try requireRenewableGatewayKeys(besides: host, view) }
        } else if let osd = host.osds.first(where: { view.map.isUp($0) }) {
            throw CommandFailure(
                EBUSY,
                """
                \(osd) is up, and without authentication it cannot be locked out: stop the daemons of host \
                \(host.name) first
                """)
        }
        if others.count < deciding.count, let votes = StretchVotes(view) {
            let waiting = view.quorum.filter {
                !$0.isMember && !host.monitors.contains($0) && draft.records.isJoiningMonitor($0.monitor)
            }
            try MonCommands.setVoters(votes.chooseVoters(among: others + waiting) ?? others, &draft)
            draft.updateWaitingMonitors(others)
        } else if others.count < deciding.count {
            try setRemainingVoters(others, &draft, view)
        }
        for osd in host.osds {
            if draft.settled.contains(osd) { throw .later }
            guard var record = draft.map.osds[osd] else { continue }
            if record.isUp {
                record.markDown(in: draft.epoch, isDead: false)
                draft.updateOSD(osd, record)
            }
            // Without its key, the daemon is not admitted again.
            draft.remove(.osd(osd.rawValue))
        }
        removeKeys(of: host, &draft, view)
        for entity in draft.records.entities where entity.name.isInvited { draft.remove(entity.name) }
        draft.setRecord(HostRemoval.key, to: HostRemoval(host.name, since: view.clocks.upperBound).record)
        return CommandResult(HostRemovalReport(host: host.name, waiting: ["its daemons to be locked out"]))
    }

    /// Locks out the host's monitors, its gateway and its services.
    static func removeKeys(of host: HostTable.Host, _ draft: inout MapDraft, _ view: ClusterView) {
        for name in Set(host.monitors.map(\.monitor.name) + waitingMonitor(of: host, view)).sorted() {
            draft.setRecord(MonitorRecords.joiningMonitorKey(name), to: nil)
            draft.setHost(ofMonitor: name, to: nil)
            if let monitor = EntityName.monitor(name) { draft.remove(monitor) }
        }
        if let gateway = host.gateway {
            let services = draft.records.entities.map(\.name).filter { draft.records.gateway(renewing: $0) == gateway }
            for name in services + [gateway] { draft.remove(name) }
        }
    }

    /// The host's monitor if it is waiting for a vote. It may be offline. The monitor of a cluster's first host does not
    /// have that host's name, so it is found by its address.
    private static func waitingMonitor(of host: HostTable.Host, _ view: ClusterView) -> [String] {
        let (table, records) = (HostTable(view), view.records)
        return records.joiningMonitorNames.filter { name in
            if let owner = records.host(ofMonitor: name) ?? table[name]?.name { return owner == host.name }
            guard let address = records[MonitorRecords.joiningMonitorKey(name)].flatMap({ Endpoint(String($0)) })
            else { return false }
            let near = view.map.osdsInOrder.filter { $0.record.endpoint?.host == address.host }
            return !near.isEmpty && near.allSatisfy { host.osds.contains($0.id) }
        }
    }

    /// Makes these monitors the voters, without the host's monitor. An even number of voters tolerates no more failures
    /// than the next lower odd number. So with an even number, the last monitor waits for its vote until another
    /// monitor joins.
    private static func setRemainingVoters(
        _ others: [QuorumMember], _ draft: inout MapDraft, _ view: ClusterView
    ) throws(CommandFailure) {
        var others = others
        if others.count.isMultiple(of: 2),
            let spare = others.lastIndex(where: { $0.monitor.name != view.identity.name })
        {
            let monitor = others.remove(at: spare).monitor
            draft.setRecord(MonitorRecords.joiningMonitorKey(monitor.name), to: Bytes("\(monitor.endpoint)"))
        }
        try MonCommands.setVoters(others, &draft)
    }

    private static func checkDrained(_ host: HostTable.Host, _ view: ClusterView) throws(CommandFailure) {
        let used = host.osds.filter { view.map.osds[$0]?.upFrom != Epoch.none }
        if let osd = used.first(where: { view.map.osds[$0]?.isIn == true }) {
            throw CommandFailure(EBUSY, "\(osd) of host \(host.name) has data: `nacre host drain \(host.name)` first")
        }
        if !used.isEmpty { try OSDSafety.checkRemoval(of: Set(used), view) }
    }

    /// Refuses an ambiguous name. Two machines with the same name appear as one host, but only one of them is meant.
    /// And one machine may have OSDs in two hosts of the CRUSH map.
    private static func checkDuplicateHostNames(_ host: HostTable.Host, _ view: ClusterView) throws(CommandFailure) {
        for (osd, record) in view.map.osdsInOrder where record.machine == host.name && !host.osds.contains(osd) {
            throw CommandFailure(
                EBUSY,
                "\(osd) is on this machine, too, in another host of the CRUSH map: `nacre osd crush move \(osd) host=\(host.name)` first"
            )
        }
        let locations = Set(
            host.osds.compactMap { osd in view.map.isUp(osd) ? view.map.osds[osd]?.endpoint?.host : nil })
        guard locations.count > 1 else { return }
        throw CommandFailure(
            EBUSY,
            "host \(host.name) is \(locations.count) machines, at \(locations.sorted().joined(separator: ", ")): give each a name of its own first"
        )
    }

    /// Refuses while a daemon is offline that would return with an old key. It would be locked out, or anyone with the
    /// disks of the removed host could impersonate it.
    private static func checkNoDaemonIsOffline(than host: HostTable.Host, _ view: ClusterView) throws(CommandFailure) {
        func refuse(_ what: String, _ instead: String) -> CommandFailure {
            CommandFailure(
                EAGAIN,
                "\(what), and would miss its new key: start it first. If it is gone for good, `nacre \(instead)`")
        }
        for member in view.quorum where member.isMember && !host.monitors.contains(member) {
            let name = member.monitor.name
            guard member.isReady else { throw refuse("mon.\(name) is not connected", "mon rm \(name)") }
            guard member.level?.supports(.keyRenewal) == true else {
                throw CommandFailure(
                    EAGAIN, "mon.\(name) runs an older release, which cannot renew keys: upgrade it first")
            }
        }
        let deciding = Set(view.quorum.filter(\.isReady).map(\.monitor.name) + waitingMonitor(of: host, view))
        for name in view.records.joiningMonitorNames
        where !deciding.contains(name) && EntityName.monitor(name).flatMap({ view.records.entity($0) }) != nil {
            throw refuse("mon.\(name) is not connected", "auth rm mon.\(name)")
        }
        let withKey = view.osdsWithKey()
        for (osd, _) in view.map.osdsInOrder where !host.osds.contains(osd) {
            guard withKey.contains(osd), view.watch.reports[osd]?.statistics.changesKey == true else {
                throw refuse("\(osd) is not connected", "osd purge \(osd.rawValue)")
            }
        }
        let here = view.connectedEntities()
        for entity in view.records.entities.map(\.name)
        where entity != host.gateway && view.records.acceptsRotatedKeys(entity) {
            guard here.contains(entity.text) else { throw refuse("\(entity) is not connected", "auth rm \(entity)") }
        }
    }

    /// Refuses while gateways of other hosts use keys that will change, and would not learn the new ones.
    private static func requireRenewableGatewayKeys(besides host: HostTable.Host, _ view: ClusterView)
        throws(CommandFailure)
    {
        let end = ", or copy the new key there afterwards and give --yes-i-really-mean-it now"
        for (name, gateway) in view.records.gateways
        where gateway.entity == EntityName.administrator.text && gateway.silentSince == 0
            && name.prefix(while: { $0 != ":" }) != host.name
        {
            throw CommandFailure(
                EBUSY,
                """
                gateway \(Text.short(name)) has the key of client.admin, which will be replaced: start it with a key \
                of its own
                """
                    + end)
        }
        for entity in view.records.entities.map(\.name)
        where entity.text.hasPrefix(HostTable.gatewayPrefix) && entity != host.gateway
            && !view.records.acceptsRotatedKeys(entity)
        {
            throw CommandFailure(
                EBUSY,
                "the host of \(entity) runs an older release, which cannot receive new keys: upgrade it first" + end)
        }
    }

    // MARK: Rotating the remaining keys

    private static func rotateKeys(
        _ removal: HostRemoval, _ draft: inout MapDraft, _ view: ClusterView
    ) throws(CommandFailure) -> CommandResult {
        var removal = removal
        let usesKeys = draft.records.requiresAuth
        // A removed monitor that is still connected would learn the new keys.
        let strangers = view.quorum.filter { !draft.records.mayVote($0.monitor.name) }.map {
            "mon.\($0.monitor.name) to be locked out"
        }
        guard !usesKeys || strangers.isEmpty else {
            return CommandResult(HostRemovalReport(host: removal.host, waiting: strangers))
        }
        try removeBucket(removal.host, &draft)
        removal.isRenewed = true
        draft.setRecord(HostRemoval.key, to: removal.record)
        guard usesKeys else { return finishRemoval(removal, &draft, view) }
        var administrator: EntityReport?
        for var entity in draft.records.entities {
            if entity.name == .administrator {
                entity.secret = view.newSecret(for: entity.name)
                draft.set(entity)
                administrator = EntityReport(entity)
            } else if draft.records.gateway(renewing: entity.name) != nil {
                entity.secret = view.newSecret(for: entity.name)
                draft.set(entity)
            } else if isLeftOver(entity.name, draft, view) {
                draft.remove(entity.name)
            } else if entity.name.isOfDaemon || draft.records.acceptsRotatedKeys(entity.name) {
                draft.renew(entity, view.newSecret(for: entity.name))
            }
        }
        draft.setRecord(MonitorRecords.rotationsLeft, to: Bytes("\(ServiceKeys.count)"))
        return CommandResult(
            HostRemovalReport(
                host: removal.host, waiting: ["the others to take their new keys"], administrator: administrator))
    }

    /// Removes the host from the hierarchy, and its OSDs from the map.
    private static func removeBucket(_ name: String, _ draft: inout MapDraft) throws(CommandFailure) {
        guard let bucket = draft.map.crush.bucket(named: name) else { return }
        let osds = draft.map.crush.osds(in: bucket)
        for osd in osds {
            if draft.settled.contains(osd) { throw .later }
            if draft.map.isUp(osd) { throw CommandFailure(EBUSY, "\(osd) is up again: stop its daemon first") }
        }
        var crush = draft.map.crush
        do throws(CRUSHError) {
            for osd in osds { try crush.remove(osd) }
            crush.removeEmptyDisks(among: bucket.items.compactMap { crush.bucket($0.id) })
            // Anything else in the bucket was put there by an administrator, so it stays.
            if crush.bucket(named: name)?.items.isEmpty == true { try crush.removeBucket(named: name) }
        } catch {
            throw CommandFailure(EBUSY, "host \(name) cannot leave the CRUSH map: \(error)")
        }
        for osd in osds where draft.map.osds[osd] != nil { draft.remove(osd) }
        draft.setCRUSH(crush)
    }

    /// True for the key of a daemon that does not exist any more.
    private static func isLeftOver(_ name: EntityName, _ draft: MapDraft, _ view: ClusterView) -> Bool {
        if let osd = MonitorRecords.osd(ofKey: MonitorRecords.key(of: name)) { return draft.map.osds[osd] == nil }
        guard name.text.hasPrefix(HostTable.monitorPrefix) else { return false }
        let monitor = String(name.text.dropFirst(HostTable.monitorPrefix.count))
        return monitor != view.identity.name && !view.quorum.contains { $0.monitor.name == monitor }
            && !draft.records.joiningMonitorNames.contains(monitor)
    }

    // MARK: Finishing

    private static func finishRemoval(
        _ removal: HostRemoval, _ draft: inout MapDraft, _ view: ClusterView
    ) -> CommandResult {
        var waiting = draft.records.withFormerKeys.map { "\($0) to take its new key" }
        if draft.records[MonitorRecords.rotationsLeft] != nil { waiting.append("old tickets to expire") }
        var report = HostRemovalReport(host: removal.host, waiting: waiting)
        if waiting.isEmpty {
            report.clients = draft.records.entities.filter { entity in
                entity.name.text.hasPrefix("client.") && entity.name != .administrator && !entity.name.isInvited
                    && !draft.records.acceptsRotatedKeys(entity.name)
                    && draft.records.gateway(renewing: entity.name) == nil
                    && UInt64(entity.secret?.made.seconds ?? 0) <= removal.since
            }.map(\.name.text)
            report.renewals = renewals(draft.records)
            draft.setRecord(HostRemoval.key, to: nil)
        }
        return CommandResult(report)
    }

    private static func renewals(_ records: MonitorRecords) -> [String]? {
        var commands = records.dashboardUsers.map { "nacre dashboard user set \($0.name)" }
        if records.dashboard.settings != nil {
            commands.append("nacre dashboard renew --generate    # or with a new certificate of your own")
        }
        commands += records.webhooks.map { "nacre webhook set \($0.name.map { $0 + " " } ?? "")-i FILE" }
        return commands.isEmpty ? nil : commands
    }
}
