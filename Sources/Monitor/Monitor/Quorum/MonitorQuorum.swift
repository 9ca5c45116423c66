import ClusterMap
import Consensus
import DequeModule
import Wire

/// A monitor's part in the agreement on epochs: the state machine of `Consensus`, its records and the map log on disk,
/// and the sessions with the other monitors.
final class MonitorQuorum {
    /// This monitor, as the others know it.
    private(set) var me: MonitorRecord
    /// The newest map that is agreed on, and the records that belong to it. They are on disk, or being written.
    private(set) var map: OSDMap
    private(set) var records: MonitorRecords
    /// The addresses of monitors that wait for a vote.
    private var joiningMonitors: [Endpoint]
    private var core: ConsensusCore
    private var sessions: QuorumSessions
    private var decodedEpochs = DecodedEpochCache()
    /// Sessions with monitors that have lost their promises, until their watermarks are current again.
    private var rolledBackSessions: Set<SessionID> = []
    private let log: MapLog
    private let incarnation: UInt64
    private let times: ConsensusTimes
    private unowned let process: any MonitorProcess
    /// Called with epochs that are agreed on and on disk. They are in sequence, without a gap.
    private let decided: ([MapLogEntry]) -> Void
    /// When each write in progress was started.
    private var writes: Deque<UInt64> = []
    /// How many of these writes are records of the state machine.
    private var recordWritesInFlight = 0
    /// When a majority of the voting monitors was last heard.
    private var majorityLastSeen: UInt64
    /// The newest epoch that a peer knows but cannot have received from this monitor, and that peer.
    private var newer: (epoch: Epoch, peer: String)
    /// The monitor serves no client before this time.
    private var servesFrom: UInt64
    private let startTime: UInt64
    private var lastTick: UInt64

    /// Milliseconds without a completed write after which the disk counts as hung. Another monitor then leads.
    private static let diskHangTimeout: UInt64 = 5000
    /// Milliseconds of delay after which this monitor assumes that it was paused and has unread messages.
    private static let pauseThreshold: UInt64 = 500
    /// A sole voter may have been rolled back from a later, larger quorum. It waits this long for the other monitors,
    /// which reconnect after at most 2 s.
    private static let startupWait: UInt64 = 2500
    private static let maxStartupWait: UInt64 = 10_000

    /// The monitor's stored state and startup options.
    struct StartupState {
        var log: MapLog
        var map: OSDMap
        var records: MonitorRecords
        /// The addresses of other monitors to contact. If there are any, a monitor with a new log does not vote yet.
        var contacts: [Endpoint] = []
        /// The incarnation of this monitor.
        var incarnation: UInt64
        /// The monitor's ID, used if none is stored yet.
        var number: UInt32
        var times = ConsensusTimes()
    }

    init(
        _ start: StartupState, endpoint: Endpoint, process: any MonitorProcess,
        decided: @escaping ([MapLogEntry]) -> Void
    ) throws(MapLogError) {
        let isJoining = !start.contacts.isEmpty && start.log.last == Epoch(1)
        let found = try QuorumRecords(start.log, start.map, number: start.number, isJoining: isJoining)
        let now = process.nowMilliseconds
        (log, incarnation, times) = (start.log, start.incarnation, start.times)
        map = start.map
        records = start.records
        joiningMonitors = start.records.joiningMonitors
        self.process = process
        self.decided = decided
        me = MonitorRecord(number: found.me.rawValue, name: start.log.name, endpoint: endpoint)
        core = ConsensusCore(
            me: found.me, incarnation: start.incarnation, state: found.state, times: start.times, now: now)
        sessions = QuorumSessions(me: me, contacts: start.contacts)
        majorityLastSeen = now
        lastTick = now
        startTime = now
        newer = (found.newer, "another monitor")
        let isAlone = found.state.members == Members(alone: found.me) && start.log.last > Epoch(1)
        servesFrom = isAlone && !endpoint.isLoopback ? now + Self.startupWait : now
        // Once the monitor has learned the records, it knows whom to admit, and its own key.
        isCurrent = found.state.members != nil || start.log.last > Epoch(1)
    }

    // MARK: State

    /// True if this monitor may start to propose: it has a majority's promises, and any inherited proposal is decided
    /// and on disk.
    var isReadyToLead: Bool {
        core.mayPropose && mayRead && log.last == map.epoch && process.nowMilliseconds >= servesFrom
    }
    /// True while this monitor leads or tries to.
    var leads: Bool { core.isLeading }
    /// See `ConsensusCore.electionDelay`.
    var electionDelay: UInt64 { core.electionDelay }
    /// False while the disk hangs.
    var isFit: Bool { core.isFit }
    /// True if no other monitor can have served a newer epoch.
    var mayRead: Bool { core.mayRead(now: process.nowMilliseconds) && newer.epoch <= map.epoch }
    /// Why this monitor must not serve clients; nil unless its maps are an older copy.
    var denial: String? {
        guard newer.epoch > map.epoch else { return nil }
        return
            "\(newer.peer) knows epoch \(newer.epoch), and the maps of mon.\(me.name) end at \(map.epoch): "
            + "they are an older copy. It serves no client until it has fetched the rest from other monitors. If "
            + "there are none, restore the newest copy; if that is gone for good, see --accept-lost-epochs "
            + "\(newer.epoch)"
    }
    /// True once this monitor has learned the cluster's entities, before or since startup. Until then, it cannot admit
    /// any peer.
    private(set) var isCurrent: Bool

    /// The session on which clients are forwarded to the leader. Returns the current session, `present`, as long as it
    /// reaches the leader.
    func sessionToLeader(_ present: SessionID?) -> SessionID? {
        guard let leader = core.leader, leader != core.me else { return nil }
        return sessions.session(with: leader, present)
    }

    /// False while messages to a session wait for its connection.
    func isConnected(_ session: SessionID) -> Bool { sessions.isConnected(session) }

    /// For how many milliseconds there has been no quorum, and which voters are missing. Nil while there is one, and
    /// for a sole voter.
    var missing: (since: UInt64, monitors: [MonitorRecord])? {
        guard let members = core.state.members, members.ids.count > 1 else { return nil }
        let missing = map.monitors.filter { !core.isReachable(MemberID($0.number)) }
        guard members.ids.count - missing.count < members.majority else { return nil }
        return (process.nowMilliseconds - majorityLastSeen, missing)
    }

    /// The monitors: those with a vote, and others that are connected.
    var reports: [QuorumMember] {
        var all = sessions.known
        all[me.number] = me
        for monitor in map.monitors { all[monitor.number] = monitor }
        return all.values.sorted { $0.number < $1.number }.compactMap { monitor in
            let id = MemberID(monitor.number)
            let isMember = core.state.members?.contains(id) == true
            let isMe = monitor.number == me.number
            let isReady = core.isReady(id) && (isMe || !sessions.isReplaced(monitor))
            guard isMember || isReady else { return nil }
            return QuorumMember(
                monitor: monitor, isMember: isMember, isReady: isReady, leads: core.leader == id,
                clockSkew: isMe ? 0 : sessions.skew(of: monitor, process),
                release: isMe ? Release.name : sessions.releases[monitor.number],
                level: isMe ? .newest : sessions.levels[monitor.number], diskFree: sessions.free[monitor.number],
                copies: sessions.endpoints(of: id, now: process.nowMilliseconds),
                reportedEndpoint: isMe ? me.endpoint : sessions.endpoint(of: id, now: process.nowMilliseconds),
                isCutOff: !isReady && core.isHeardByPeer(id))
        }
    }

    func isKnown(_ epoch: Epoch, by monitor: MonitorRecord) -> Bool {
        core.isKnown(epoch, by: MemberID(monitor.number))
    }

    /// Closes the sessions with monitors whose keys were removed, once this monitor knows all keys. Also closes those
    /// with monitors that can use their own key by now. Returns these sessions.
    func closeRemovedSessions() -> [SessionID] {
        let borrowed = isSoleVoter ? [] : sessions.closeSessionsUsingOurKey(isUpToDate: core.isUpToDate, process)
        guard core.isUpToDate else { return borrowed }
        return borrowed + sessions.closeRemovedSessions(process) { [records] in !records.mayVote($0) }
    }

    /// True for a monitor that is the only voter, or was at the time to which its disk was rolled back.
    private var isSoleVoter: Bool { map.monitors.count <= 1 }

    // MARK: Events

    /// Connects to the other monitors, and advances the time. Returns the sessions that end because of this.
    func tick() -> [SessionID] {
        let ended = sessions.updateOutgoingSessions(map.monitors, others: joiningMonitors, process)
        sessions.resendHelloIfDue(process)
        if map.supports(.brokenLinks) { sessions.sendPaddingIfDue(process) }
        // A sole voter has no other monitor to hand over to. A leader that must not serve would block the others too.
        let isWriting = writes.first.map { process.nowMilliseconds < $0 + Self.diskHangTimeout } ?? true
        core.isFit = denial == nil && (isWriting || core.state.members?.ids.count == 1)
        // This grows faster than the setting, so that a silent connection is replaced before an election begins.
        core.electionDelay = (records.deadHostSeconds - 1) * 1500
        processEvent { $0.tick(now: $1) }
        let now = process.nowMilliseconds
        if missing == nil || now > lastTick + Self.pauseThreshold { majorityLastSeen = now }
        lastTick = now
        if core.isUpToDate { isCurrent = true }
        if core.isRolledBack, writes.isEmpty { resetIdentity() }
        if writes.isEmpty, map.supports(.droppedEpochs) { dropOldEpochs() }
        return ended
    }

    private func dropOldEpochs() {
        do { if let drop = try log.prepareDrop() { write(drop) {} } } catch { process.stop(because: "\(error)") }
    }

    /// True for a session that this monitor has opened.
    func hasDialed(_ session: SessionID) -> Bool { sessions.hasDialed(session) }

    /// Records that a session with a monitor is connected.
    func opened(_ session: SessionID, _ peer: MonitorPeer) { sessions.opened(session, peer, process) }

    /// The newest format level that the monitor at the other end can read.
    func level(of session: SessionID) -> FormatLevel { sessions.level(of: session) }

    /// Records that a session with a monitor is disconnected.
    func interrupted(_ session: SessionID) { sessions.interrupted(session) }

    /// Handles a session that was reset or closed.
    func ended(_ session: SessionID) {
        rolledBackSessions.remove(session)
        sessions.ended(session)
    }

    func handleGreeting(
        _ monitor: MonitorRecord, at wallSeconds: UInt64, _ release: String, diskFree: UInt8?, on session: SessionID
    ) throws(WireError) {
        // A monitor that cannot read the maps cannot vote.
        guard sessions.level(of: session) >= map.level,
            try sessions.handleGreeting(
                monitor, at: wallSeconds, release, diskFree: diskFree, on: session, among: map.monitors, process)
        else { return }
        let id = MemberID(monitor.number)
        if core.state.members?.contains(id) != true { core.addContact(id) }
    }

    /// Handles a message from another monitor's state machine. Throws without any effect if the message does not fit
    /// the maps.
    func received(_ message: ConsensusMessage, from member: MemberID, on session: SessionID) throws(WireError) {
        // Check for a rollback first, before the check for two monitors with the same ID.
        if let reminder = core.rollbackNotice(to: message, from: member), sessions.name(of: session) != nil {
            rolledBackSessions.insert(session)
            return process.send(.agree(core.me, reminder), to: session)
        }
        if case .beat = message { rolledBackSessions.remove(session) }
        guard !rolledBackSessions.contains(session) else { return }
        guard sessions.isSoleIncarnation(member, on: session, now: process.nowMilliseconds) else { return }
        defer { decodedEpochs.forget(allBut: map.epoch.next) }
        // Others learn only epochs that a sole voter has on disk. So a newer epoch reveals a rollback.
        if case .beat(let beat) = message, core.state.members == Members(alone: core.me) {
            recordMissingEpoch(beat.committed, knownBy: "mon.\(sessions.name(of: session) ?? "")")
        }
        guard try decodedEpochs.canHandle(message, after: map) else { return }
        perform(try core.receive(message, from: member, now: process.nowMilliseconds))
    }

    /// Handles epochs that another monitor has dropped. Throws without any effect if they do not fit the maps.
    func received(_ gap: EpochGap, endingIn last: Bytes, on session: SessionID) throws(WireError) {
        guard sessions.name(of: session) != nil, (gap.after..<gap.end).contains(map.epoch) else { return }
        let entry = try gap.entry(leadingFrom: map, to: try OSDMap(decoding: last))
        write(log.prepare(gap.rest(after: map.epoch), endingIn: entry)) { [self] in
            log.markDurable(entry.epoch)
            decided([entry])
        }
        apply(entry)
        processEvent { $0.skipDecided(through: entry.epoch, now: $1) }
    }

    /// Delays serving, because other monitors may be about to report newer epochs.
    func delayServing() {
        guard process.nowMilliseconds < servesFrom else { return }
        servesFrom = min(process.nowMilliseconds + Self.startupWait, startTime + Self.maxStartupWait)
    }

    /// Records that a peer knows an epoch that this monitor lacks.
    func recordMissingEpoch(_ epoch: Epoch, knownBy peer: String) {
        guard epoch > max(map.epoch, newer.epoch) else { return }
        let wasKnown = denial != nil
        newer = (epoch, peer)
        if !wasKnown, let denial { process.logNotice(denial) }
        write(QuorumRecords.recordEpoch(newer: epoch)) {}
    }

    /// The name that the monitor at the other end has announced.
    func name(of session: SessionID) -> String? { sessions.name(of: session) }

    /// Proposes an epoch, unless that must wait, or the epoch is already agreed on and being written.
    func propose(_ entry: MapLogEntry) throws(ConsensusRefusal) {
        guard entry.epoch == map.epoch.next, core.mayPropose else { return }
        let agreed = entry.agreed
        let actions = try core.propose(agreed, now: process.nowMilliseconds)
        decodedEpochs.insert(entry, agreed)
        perform(actions)
    }

    /// Handles a rollback of this monitor's disk to an older copy. The monitor continues without a vote, under a new ID
    /// that no other monitor relies on. Its epochs remain valid.
    private func resetIdentity() {
        let number = process.unguessable(4).array.reduce(0 as UInt32) { $0 << 8 | UInt32($1) }
        let other = MemberID(max(1, number))
        process.logNotice(
            "this disk is an older copy: the monitor has no vote until the others accept it again"
        )
        write(QuorumRecords.resetIdentity(as: other)) { [self] in
            me.number = other.rawValue
            let state = ConsensusState(committed: map.epoch, members: Members(map.monitors))
            core = ConsensusCore(
                me: other, incarnation: incarnation, state: state, times: times, now: process.nowMilliseconds)
            sessions.announceNewID(me, process)
        }
    }

    // MARK: Actions

    private func processEvent(_ event: (inout ConsensusCore, UInt64) -> [ConsensusAction]) {
        perform(event(&core, process.nowMilliseconds))
    }

    /// Performs the actions of the state machine, until there are no more.
    private func perform(_ first: [ConsensusAction]) {
        var actions = Deque(first), entries: [MapLogEntry] = []
        do {
            while let action = actions.popFirst() {
                if case .commit(_, let agreed) = action {
                    let entry = try decodedEpochs.readAndForget(agreed, after: map)
                    entries.append(entry)
                    apply(entry)
                    continue
                }
                // Epochs must reach the disk before anything that is accepted after them.
                store(&entries)
                switch action {
                case .send(let message, let to): sessions.send(.agree(core.me, message), to: to, process)
                case .persist(let write):
                    if isImpliedByLog(write.record) {
                        actions += core.stored(write, now: process.nowMilliseconds)
                    } else {
                        recordWritesInFlight += 1
                        self.write(QuorumRecords.makeStoreWrite(write)) { [self] in
                            recordWritesInFlight -= 1
                            processEvent { $0.stored(write, now: $1) }
                        }
                    }
                // A monitor that was removed must not learn new keys.
                case .sendEntries(_, let to) where !records.mayVote(sessions.known[to.rawValue]?.name ?? ""): continue
                case .sendEntries(let epoch, let to):
                    sessions.send(try messageWithEpochs(after: epoch), to: to, process)
                case .commit: preconditionFailure("taken above")
                }
            }
            store(&entries)
        } catch { process.stop(because: "\(error)") }
    }

    private func apply(_ entry: MapLogEntry) {
        map = entry.map
        for change in entry.records { records.apply(change) }
        if entry.records.contains(where: { MonitorRecords.isJoiningMonitor($0.key) }) {
            joiningMonitors = records.joiningMonitors
        }
    }

    private func messageWithEpochs(after epoch: Epoch) throws -> QuorumMessage {
        if let gap = try log.gap(around: epoch.next) { return .gap(gap, map: try log.fullMap(gap.end)) }
        let entries = try ConsensusMessage.entries(after: epoch, until: log.lastBeforeGap(after: epoch)) {
            try log.readAgreedEntry($0)
        }
        return .agree(core.me, entries)
    }

    /// A sole voter need not record the entries that it accepts, because everything in its log is agreed on. The
    /// exception is an epoch that adds voters: they could learn that epoch and build on it before it is in this log.
    private func isImpliedByLog(_ record: ConsensusWrite.Record) -> Bool {
        guard case .accept(let accepted) = record, recordWritesInFlight == 0 else { return false }
        return core.state.members == Members(alone: core.me) && accepted.entry.members == nil
    }

    private func write(_ write: MonitorWrite, then stored: @escaping () -> Void) {
        writes.append(process.nowMilliseconds)
        process.write(write) { [self] in
            writes.removeFirst()
            stored()
        }
    }

    private func store(_ entries: inout [MapLogEntry]) {
        guard let last = entries.last else { return }
        write(log.prepare(entries)) { [self, entries] in
            log.markDurable(last.epoch)
            decided(entries)
        }
        entries = []
    }
}
