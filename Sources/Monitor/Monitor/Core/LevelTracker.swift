import ClusterMap
import Protocol
import Wire

/// Tracks how long all peers have supported the next format level. The level rises only after a delay
/// (`mon_level_delay`), so that an older package can be reinstalled until then. When monitors restart, the delay does
/// not start again: a record stores the time that has passed.
struct LevelTracker {
    /// The next step.
    enum Step: Hashable {
        /// The delay has run for this many seconds; 0 when it restarts.
        case waited(UInt64)
        case raise
    }

    private var lastCheck: UInt64?
    /// The time since which this leader has seen no peer that needs the current level.
    private var waitStartTime: UInt64?

    /// Checks are rare, because each visits every session.
    private static let checkIntervalMilliseconds: UInt64 = 5000
    /// Seconds between two updates of the record.
    private static let rewriteSeconds: UInt64 = 3600

    mutating func isDue(now: UInt64) -> Bool {
        guard let last = lastCheck else {
            // Sessions need time to reconnect first.
            lastCheck = now
            return false
        }
        guard now - last >= Self.checkIntervalMilliseconds else { return false }
        lastCheck = now
        return true
    }

    /// The result of a check. `before` is the number of seconds in the record. An old peer restarts the wait, and an
    /// absent peer interrupts it.
    mutating func nextStep(
        isAnyOld: Bool, isAnyAway: Bool, before: UInt64, delay: UInt64, now: UInt64
    ) -> Step? {
        guard !isAnyOld else {
            waitStartTime = nil
            return before > 0 ? .waited(0) : nil
        }
        guard !isAnyAway else {
            let waited = before + (waitStartTime.map { (now - $0) / 1000 } ?? 0)
            waitStartTime = nil
            return waited > before ? .waited(waited) : nil
        }
        let begun = waitStartTime ?? now
        waitStartTime = begun
        let waited = before + (now - begun) / 1000
        if waited >= delay {
            // The following level gets its own delay.
            waitStartTime = nil
            return .raise
        }
        guard waited - before >= Self.rewriteSeconds else { return nil }
        waitStartTime = now
        return .waited(waited)
    }
}

extension MonitorRecords {
    /// The key of the record that stores for how many seconds all peers have supported the next level.
    static let levelWait = Bytes("level-wait")

    fileprivate var levelWait: UInt64 { self[Self.levelWait].flatMap { UInt64(String($0)) } ?? 0 }
}

extension SessionTable {
    /// The levels that connected peers can read: OSDs by ID, and clients by name.
    var levels: (osds: [OSDID: FormatLevel], clients: [String: FormatLevel]) {
        var (osds, clients): ([OSDID: FormatLevel], [String: FormatLevel]) = ([:], [:])
        for session in all where session.isConnected {
            let level = session.peer.level
            if let osd = session.peer.osd {
                if session.osdIncarnation != nil { osds[osd] = level }
            } else {
                clients[session.peer.name] = min(level, clients[session.peer.name] ?? level)
            }
        }
        return (osds, clients)
    }
}

extension MonitorCore {
    /// Raises the level once the delay has passed.
    func raiseLevelIfDue() {
        let now = process.nowMilliseconds
        guard map.level < .newest, level.isDue(now: now) else { return }
        let view = view, held = view.oldPeers
        let step = level.nextStep(
            isAnyOld: held.contains { $0.hasSuffix(ClusterView.older) }, isAnyAway: !held.isEmpty,
            before: records.levelWait, delay: view.setting(.levelDelay), now: now)
        if let step { submitChange(.level(step)) }
    }

    func prepareLevel(_ step: LevelTracker.Step, _ draft: inout MapDraft) {
        switch step {
        case .waited(let seconds):
            draft.setRecord(MonitorRecords.levelWait, to: seconds == 0 ? nil : Bytes("\(seconds)"))
        case .raise:
            guard draft.map.level < .newest else { return }
            let next = FormatLevel(rawValue: draft.map.level.rawValue + 1)
            var flags = draft.map.flags
            flags.level = next
            draft.set(flags)
            if draft.records[MonitorRecords.levelWait] != nil { draft.setRecord(MonitorRecords.levelWait, to: nil) }
            logEvent(
                "formats of level \(next) are used from epoch \(draft.epoch) on: \(next.release) reads them", &draft)
        }
    }

    /// Refuses peers that cannot read the cluster's level.
    func refuseIfOutdated(_ id: SessionID, _ peer: MonitorPeer) -> Bool {
        guard peer.level < map.level else { return false }
        let reason = "this cluster needs \(map.level.release) or newer: install it"
        process.logNotice("\(peer.name) is refused: \(reason)")
        process.send(peer.osd == nil ? .noQuorum(reason) : .bootRefused(reason), to: id)
        return true
    }
}
