import ClusterMap
import ClusterState
import Protocol
import Wire

extension ClusterView {
    /// Milliseconds of silence from the lock holder after which health warns: more than a server takes to reboot.
    private static let lockSilenceWarning: UInt64 = 900_000

    /// The daemons of a host that do not serve. Those that were removed from the cluster do not count.
    package func missing(of lock: MaintenanceLock) -> [String] {
        // An OSD that was marked out or set aside is not waited for.
        let osds = lock.osds.filter { map.osds[OSDID($0)]?.hasFailed == true }
        let monitors = quorum.filter { $0.isMember && !$0.isReady && lock.monitors.contains($0.monitor.name) }
        return osds.map { "osd.\($0)" } + monitors.map { "mon.\($0.monitor.name)" }
    }

    /// True while the host of an OSD holds the maintenance lock. It stops its daemons on purpose.
    package func isUnderMaintenance(_ osd: OSDID) -> Bool {
        records.maintenanceLock?.osds.contains(osd.rawValue) == true && lockSilence < Self.lockSilenceWarning
    }

    /// Warns when the host that holds the maintenance lock has stopped reporting. Only the administrator knows whether
    /// the host is permanently gone.
    func checkLock(_ add: AddCheck) {
        guard let lock = records.maintenanceLock, lockSilence >= Self.lockSilenceWarning else { return }
        let missing = missing(of: lock)
        let isStuck = !missing.isEmpty || !hasReturned(lock, wasDown: false) && stopBlockers().isEmpty
        add(
            "HOST_TURN_SILENT", .warning,
            "host \(lock.host) has the turn and has been silent for \(lockSilence / 60_000) minutes: no other host can be upgraded",
            isStuck ? 1 : 0, missing.isEmpty ? ["it has not restarted"] : missing.map { "\($0) is down" },
            for: [["HOST": lock.host]])
    }

    /// Whether all daemons of a host serve again, after the restart that it has announced.
    package func hasReturned(_ lock: MaintenanceLock, wasDown: Bool) -> Bool {
        guard missing(of: lock).isEmpty else { return false }
        guard let epoch = lock.restartsAfter else { return true }
        let osds = lock.osds.compactMap { map.osds[OSDID($0)] }.filter(\.isIn)
        return osds.isEmpty ? wasDown : osds.allSatisfy { $0.upFrom > Epoch(epoch) }
    }

    /// Why no daemon should be stopped now, as lines; empty when all daemons are up and all PGs are complete. The
    /// daemons of a host that requests the lock are left out, because it may have to restart them to repair them.
    package func stopBlockers(besides host: MaintenanceLock? = nil) -> [String] {
        let down = map.osdsInOrder.filter { !$0.record.isUp && $0.record.isIn }.map(\.id)
        let away = quorum.filter { $0.isMember && !$0.isReady }.map(\.monitor.name)
        let osds = down.filter { host?.osds.contains($0.rawValue) != true }
            .filter { map.osds[$0]?.hasFailed == true || !isUnderMaintenance($0) }
        let monitors = away.filter { host?.monitors.contains($0) != true }
        let lines = monitors.map { "mon.\($0) is down" } + osds.map(map.blockerText)
        // PGs cannot be complete while an OSD of that host is down.
        guard lines.isEmpty, osds.count == down.count else { return lines }
        let pgs = allStates.filter(\.isIncomplete)
        guard let first = pgs.first else { return [] }
        return ["\(pgs.count) placement groups are not clean, such as pg \(first.id), which is \(first.name)"]
    }
}

extension OSDMap {
    fileprivate func blockerText(of osd: OSDID) -> String {
        osds[osd]?.slowStage == .setAside
            ? "\(osd) is set aside as slow: repair it, or set mon_osd_slow_action to demote"
            : "\(osd) is down: start it, or mark it out"
    }
}

extension PGState {
    /// Whether the PG lacks copies that it could have. Copies for which there are too few OSDs do not count, because
    /// they would never appear.
    fileprivate var isIncomplete: Bool {
        guard isServing, let reported else { return true }
        guard reported.isDisjoint(with: [.recovering, .backfilling, .backfillWait]) else { return true }
        guard let copies = pg.placement.copies else { return pg.placement.acting.count < pg.wanted.count }
        return mayLackShards || reported.contains(.inconsistent) || pg.placement.shardHolders.count < pg.wanted.count
            || copies.acting.count < copies.up.count
    }
}
