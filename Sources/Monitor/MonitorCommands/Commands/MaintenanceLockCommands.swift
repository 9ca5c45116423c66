import ArgumentParser
import ClusterMap
import Glibc
import Wire

/// `turn …`: hosts stop their daemons one host at a time, for upgrades and reboots.
enum MaintenanceLockCommands {
    struct Show: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("turn show", "Show which host may stop its daemons now.")
        func text(_ turns: [MaintenanceLock]) -> String { turns.text }

        func reply(_ view: ClusterView) -> [MaintenanceLock] { view.records.maintenanceLock.map { [$0] } ?? [] }
    }

    struct End: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "turn end", "End the turn of a host, so that the next host can have it.",
            discussion: "A turn ends by itself once all daemons of its host serve again.")
        @Argument(help: "Its name, as `turn show` shows it.") var host: String

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            guard let lock = draft.records.maintenanceLock, lock.host == host else {
                let other = draft.records.maintenanceLock.map { "host \($0.host) has it" } ?? "no host has it"
                throw CommandFailure(ENOENT, "host '\(Text.short(host))' does not have the turn: \(other)")
            }
            draft.setRecord(MonitorRecords.hostLock, to: nil)
            return "the turn of host \(host) has ended"
        }
    }

    /// Grants a host the maintenance lock if no other host holds it, all daemons are up and all PGs are complete. The
    /// host repeats the request to renew the lock.
    struct Take: ChangeHandler {
        static let hasPlan = false
        var host: String
        var purpose: String
        var osds: [String]
        var monitors: [String]
        var restarts = false
        var stopping = false
        static let wire: WireFields = ["osds": .mayBeEmpty("ids"), "monitors": .mayBeEmpty]

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            guard host == Text.short(host) else {
                throw CommandFailure(EINVAL, "'\(Text.short(host))' is not a host's name")
            }
            let osds = try OSDID.list(osds).map(\.rawValue), monitors = monitors.map { Text.short($0) }
            guard !osds.isEmpty || !monitors.isEmpty else {
                throw CommandFailure(EINVAL, "host \(host) has no OSD and no monitor, and needs no turn")
            }
            var lock = MaintenanceLock(
                host: host, purpose: Text.short(purpose), osds: osds.sorted(), monitors: monitors.sorted(),
                since: view.wallSeconds)
            if restarts { lock.restartsAfter = draft.epoch.rawValue }
            if let present = draft.records.maintenanceLock {
                guard present.hasSameHost(lock) else { return lockHeldResult(for: present) }
                lock.since = present.since
                lock.restartsAfter = lock.restartsAfter ?? present.restartsAfter
                // A daemon that is down now is still waited for.
                lock.osds = Set(lock.osds).union(present.osds).sorted()
                lock.monitors = Set(lock.monitors).union(present.monitors).sorted()
                if lock != present { draft.setRecord(MonitorRecords.hostLock, to: lock.json()) }
            } else {
                let blockers = view.stopBlockers(besides: lock)
                guard blockers.isEmpty else {
                    return CommandResult(MaintenanceLockReport(isGranted: false, waiting: blockers))
                }
                draft.setRecord(MonitorRecords.hostLock, to: lock.json())
                let line = "host \(host) has the turn: \(lock.purpose)"
                draft.log(line, level: .info, view)
            }
            // Ignore the host's own daemons here: restarting one of them may be necessary to repair another.
            let blockers = view.stopBlockers(besides: stopping ? lock : nil)
            return CommandResult(MaintenanceLockReport(isGranted: true, waiting: blockers))
        }
    }

    private static func lockHeldResult(for lock: MaintenanceLock) -> CommandResult {
        let line =
            "host \(lock.host) has the turn since \(Text.time(lock.since)): \(lock.purpose). If it is gone for good, "
            + "`nacre turn end \(lock.host)` ends its turn"
        return CommandResult(MaintenanceLockReport(isGranted: false, waiting: [line]))
    }
}

extension MaintenanceLock {
    /// Whether both locks belong to the same host. Machines that share a name are told apart by their daemons.
    fileprivate func hasSameHost(_ other: MaintenanceLock) -> Bool {
        let isApart = Set(osds).isDisjoint(with: other.osds) && Set(monitors).isDisjoint(with: other.monitors)
        return host == other.host && !isApart
    }
}
