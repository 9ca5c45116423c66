import Protocol

/// Ends the turn of a host that no longer reports. The program that asked for the turn ends it normally. If that
/// program or its host has gone, the turn lasts until all daemons of the host serve again, however long that takes.
///
/// A new leader starts to wait again. So the turn may end later than under the old leader, and never earlier.
struct MaintenanceLockTracker {
    /// The turn that is watched: its host, and when it began.
    private var turn: (host: String, since: UInt64)?
    /// When the host has reported last, as far as this monitor knows.
    private var heard: UInt64?
    /// When the host was checked last.
    private var looked: UInt64 = 0
    /// True once a monitor of the host was away. Only used for a host without OSDs: the map tells when an OSD restarts.
    private var wasAway = false

    /// How many milliseconds a host may be silent before it is checked.
    static let patience: UInt64 = 15_000
    /// The time between two checks, because each takes time for every group.
    private static let pause: UInt64 = 2_000

    /// The host with the turn has reported.
    mutating func hear(now: UInt64) { heard = now }

    /// How many milliseconds ago the host with this turn has reported.
    func silence(of turn: MaintenanceLock?, now: UInt64) -> UInt64 {
        guard let turn, isWatching(turn) else { return 0 }
        return now - min(heard ?? now, now)
    }

    private func isWatching(_ turn: MaintenanceLock) -> Bool {
        self.turn?.host == turn.host && self.turn?.since == turn.since
    }

    /// Whether a turn is over.
    mutating func isOver(_ turn: MaintenanceLock, _ view: ClusterView, now: UInt64) -> Bool {
        if !isWatching(turn) {
            self = MaintenanceLockTracker()
            self.turn = (turn.host, turn.since)
        }
        if view.missing(of: turn).contains(where: { $0.hasPrefix("mon.") }) { wasAway = true }
        let last = heard ?? now
        heard = last
        guard now - last >= Self.patience, now - looked >= Self.pause else { return false }
        looked = now
        return view.hasReturned(turn, wasAway: wasAway) && view.troubles().isEmpty
    }
}

extension MonitorCore {
    /// The words by which a host asks for its turn, and reports that it is still at work.
    static var turnWords: [String] { ["turn", "take"] }

    /// The host with the turn has reported.
    func hearTurn(_ request: CommandRequest) {
        guard request.words == Self.turnWords, let turn = records.turn, turn.host == request.arguments["host"] else {
            return
        }
        turns.hear(now: process.nowMilliseconds)
    }

    func watchTurn() {
        guard let turn = records.turn else { return }
        if turns.isOver(turn, view, now: process.nowMilliseconds) { want(.turnOver(turn)) }
    }

    func judgeTurnOver(_ turn: MaintenanceLock, _ draft: inout MapDraft) {
        guard draft.records.turn == turn else { return }
        draft.setRecord(MonitorRecords.hostTurn, to: nil)
        tell("host \(turn.host) is whole again, and its turn ends", &draft)
    }
}
