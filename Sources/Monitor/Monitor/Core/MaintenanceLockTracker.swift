import Protocol

/// Releases the maintenance lock of a host that no longer reports. Normally, the command that took the lock releases
/// it. If that command or its host is gone, the lock is held until all daemons of the host serve again, however long
/// that takes.
///
/// A new leader restarts the wait. So the lock may be released later than under the old leader, but never earlier.
struct MaintenanceLockTracker {
    /// The lock that is tracked: its host, and when it was taken.
    private var trackedLock: (host: String, since: UInt64)?
    /// When the host last reported, as far as this monitor knows.
    private var lastHeard: UInt64?
    /// When the host was checked last.
    private var lastCheck: UInt64 = 0
    /// True once a monitor of the host was down. Only used for a host without OSDs: the map shows when an OSD restarts.
    private var wasDown = false

    /// How many milliseconds a host may be silent before it is checked.
    static let silenceTimeout: UInt64 = 15_000
    /// Checks are rare, because each visits every PG.
    private static let checkIntervalMilliseconds: UInt64 = 2_000

    /// Records a report from the host that holds the lock.
    mutating func recordReport(now: UInt64) { lastHeard = now }

    /// The milliseconds since the holder of this lock last reported.
    func timeSinceReport(of lock: MaintenanceLock?, now: UInt64) -> UInt64 {
        guard let lock, isWatching(lock) else { return 0 }
        return now - min(lastHeard ?? now, now)
    }

    private func isWatching(_ lock: MaintenanceLock) -> Bool {
        self.trackedLock?.host == lock.host && self.trackedLock?.since == lock.since
    }

    /// Whether the lock can be released.
    mutating func canRelease(_ lock: MaintenanceLock, _ view: ClusterView, now: UInt64) -> Bool {
        if !isWatching(lock) {
            self = MaintenanceLockTracker()
            self.trackedLock = (lock.host, lock.since)
        }
        if view.missing(of: lock).contains(where: { $0.hasPrefix("mon.") }) { wasDown = true }
        let last = lastHeard ?? now
        lastHeard = last
        guard now - last >= Self.silenceTimeout, now - lastCheck >= Self.checkIntervalMilliseconds else { return false }
        lastCheck = now
        return view.hasReturned(lock, wasDown: wasDown) && view.stopBlockers().isEmpty
    }
}

extension MonitorCore {
    /// The command with which a host takes or renews the lock.
    static var takeLockCommand: [String] { ["turn", "take"] }

    /// Records a report from the host that holds the lock.
    func recordLockReport(_ request: CommandRequest) {
        guard request.words == Self.takeLockCommand, let lock = records.maintenanceLock,
            lock.host == request.arguments["host"]
        else {
            return
        }
        lockTracker.recordReport(now: process.nowMilliseconds)
    }

    func releaseLockIfAbandoned() {
        guard let lock = records.maintenanceLock else { return }
        if lockTracker.canRelease(lock, view, now: process.nowMilliseconds) { submitChange(.releaseLock(lock)) }
    }

    func prepareLockRelease(_ lock: MaintenanceLock, _ draft: inout MapDraft) {
        guard draft.records.maintenanceLock == lock else { return }
        draft.setRecord(MonitorRecords.hostLock, to: nil)
        logEvent("host \(lock.host) has recovered, and its turn ends", &draft)
    }
}
