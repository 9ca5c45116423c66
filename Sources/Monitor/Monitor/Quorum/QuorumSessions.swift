import ClusterMap
import Consensus
import Protocol
import Wire

/// The sessions between this monitor and others. Each monitor opens a session with every other one. Both ends use the
/// session that the monitor with the lower ID has opened, while it is connected.
struct QuorumSessions {
    /// What the other monitors have reported about themselves, by ID.
    private(set) var known: [UInt32: MonitorRecord] = [:]
    /// How many seconds each monitor's clock is ahead of ours.
    private var skews: [UInt32: (seconds: Int64, ownOffset: Int64)] = [:]
    /// Each monitor's release.
    private(set) var releases: [UInt32: String] = [:]

    /// The free percentage of each monitor's file system, including our own.
    private(set) var free: [UInt32: UInt8] = [:]

    /// The newest format level that each monitor can read.
    private(set) var levels: [UInt32: FormatLevel] = [:]

    private var me: MonitorRecord
    private let contacts: [Endpoint]
    private var dialed: [Endpoint: SessionID] = [:]
    /// Sessions that are connected.
    private var connected: Set<SessionID> = []
    /// The newest format level that the other end of a session can read.
    private var sessionLevels: [SessionID: FormatLevel] = [:]
    /// The monitor at the other end of each session.
    private var peers: [SessionID: MemberID] = [:]
    /// For each session: the peer's incarnation, authenticated entity and address, and when its last consensus message
    /// arrived.
    private var incarnations: [SessionID: Incarnation] = [:]
    private var lastHelloTime: UInt64 = 0
    private var lastPaddingTime: UInt64 = 0
    /// Sessions that were ended because the monitor was removed. From time to time, this monitor connects again to see
    /// who listens there now.
    private var removedSessions: Set<SessionID> = []
    /// Monitors that were asked to connect again with their own keys.
    private var reconnectRequested: Set<String> = []

    private struct Incarnation {
        var incarnation: UInt64
        var entity: String
        var endpoint: Endpoint?
        var lastHeard: UInt64 = 0
        /// The name of a monitor that has authenticated with this monitor's key.
        var borrower: String?
    }

    /// After how many milliseconds a silent incarnation counts as ended. Heartbeats come every 200.
    private static let heartbeatTimeout: UInt64 = 1000
    /// Milliseconds between two `hello` messages.
    private static let helloInterval: UInt64 = 10_000
    private static let paddingInterval: UInt64 = 2000

    init(me: MonitorRecord, contacts: [Endpoint]) {
        self.me = me
        self.contacts = contacts
    }

    /// Opens sessions with the known monitors, and ends and returns the sessions with any others. A monitor that has
    /// moved is also tried at the address that it reported. `others` are the addresses of monitors without a vote.
    mutating func updateOutgoingSessions(
        _ monitors: [MonitorRecord], others: [Endpoint], _ process: any MonitorProcess
    ) -> [SessionID] {
        let moved = monitors.compactMap { known[$0.number]?.endpoint }
        let wanted = Set(monitors.map(\.endpoint) + moved + contacts + others).subtracting([me.endpoint])
        for endpoint in wanted.subtracting(dialed.keys).sorted(by: { "\($0)" < "\($1)" }) {
            dialed[endpoint] = process.connect(toMonitor: endpoint)
        }
        let others = dialed.filter { !wanted.contains($0.key) }.sorted { $0.value < $1.value }
        for (endpoint, session) in others {
            dialed[endpoint] = nil
            ended(session)
            process.close(session)
        }
        return others.map(\.value)
    }

    func hasDialed(_ session: SessionID) -> Bool { dialed.values.contains(session) }

    private func makeHello(_ process: any MonitorProcess) -> QuorumMessage {
        .hello(me, wallSeconds: process.wallSeconds, release: Release.name, diskFree: free[me.number])
    }

    /// Announces this monitor's new ID.
    mutating func announceNewID(_ me: MonitorRecord, _ process: any MonitorProcess) {
        (self.me, lastHelloTime) = (me, 0)
        resendHelloIfDue(process)
    }

    /// Resends `makeHello` with the time of day at regular intervals.
    mutating func resendHelloIfDue(_ process: any MonitorProcess) {
        guard process.nowMilliseconds >= lastHelloTime + Self.helloInterval else { return }
        lastHelloTime = process.nowMilliseconds
        dialed = dialed.filter { !removedSessions.contains($0.value) }
        removedSessions = []
        free[me.number] = process.diskFree
        for session in connected.sorted() { process.send(makeHello(process), to: session, level(of: session)) }
    }

    mutating func sendPaddingIfDue(_ process: any MonitorProcess) {
        guard process.nowMilliseconds >= lastPaddingTime + Self.paddingInterval else { return }
        lastPaddingTime = process.nowMilliseconds
        for session in connected.sorted() where level(of: session).supports(.brokenLinks) {
            process.send(.padding, to: session)
        }
    }

    mutating func opened(_ session: SessionID, _ peer: MonitorPeer, _ process: any MonitorProcess) {
        connected.insert(session)
        sessionLevels[session] = peer.level
        let entity = peer.authenticatedPeer?.entity ?? peer.name
        if incarnations[session]?.incarnation != peer.incarnation || incarnations[session]?.entity != entity {
            incarnations[session] = Incarnation(incarnation: peer.incarnation, entity: entity)
        }
        process.send(makeHello(process), to: session, peer.level)
    }

    mutating func interrupted(_ session: SessionID) { connected.remove(session) }

    mutating func ended(_ session: SessionID) {
        connected.remove(session)
        peers[session] = nil
        incarnations[session] = nil
        sessionLevels[session] = nil
    }

    /// Handles a monitor's `hello`. Returns false if there are too many monitors, or if it claims to be this one.
    /// Throws if its key does not match its name, or if `monitors` has another name under its ID.
    mutating func handleGreeting(
        _ monitor: MonitorRecord, at wallSeconds: UInt64, _ release: String, diskFree: UInt8?, on session: SessionID,
        among monitors: [MonitorRecord], _ process: any MonitorProcess
    ) throws(WireError) -> Bool {
        let owner = monitors.first { $0.number == monitor.number }?.name ?? monitor.name
        guard let entity = incarnations[session]?.entity else { return false }
        let hasOwnKey = owner == monitor.name && entity == "mon.\(owner)"
        if hasOwnKey {
            reconnectRequested.remove(owner)
        } else {
            // Peers authenticate with this monitor's own key while this monitor does not know their keys. This happens
            // after a rollback to a time when it was the only voter. See `closeSessionsUsingOurKey`.
            let hasBorrowed = owner == monitor.name && entity == "mon.\(me.name)"
            incarnations[session]?.borrower = hasBorrowed ? owner : nil
            if hasBorrowed, monitors.count > 1, !reconnectRequested.contains(owner) { return false }
            guard hasBorrowed, monitors.count <= 1 else {
                throw WireError("\(Text.short(entity)) claims to be mon.\(Text.short(owner))")
            }
        }
        guard monitor.number != me.number, monitor.number != 0 else { return false }
        if known[monitor.number] == nil, known.count >= ConsensusLimits.nonMembers * 2 {
            // Forget absent monitors to make room.
            let present = Set(peers.values.map(\.rawValue))
            for number in known.keys where !present.contains(number) { known[number] = nil }
            guard known.count < ConsensusLimits.nonMembers * 2 else { return false }
        }
        known[monitor.number] = monitor
        releases[monitor.number] = release
        free[monitor.number] = diskFree
        levels[monitor.number] = level(of: session)
        let skew = Int64(clamping: wallSeconds) - Int64(clamping: process.wallSeconds)
        skews[monitor.number] = (skew, Self.clockOffset(of: process))
        peers[session] = MemberID(monitor.number)
        incarnations[session]?.endpoint = monitor.endpoint
        return true
    }

    /// How many seconds another monitor's clock is ahead. This monitor's own clock may have been set since the greeting.
    func skew(of monitor: MonitorRecord, _ process: any MonitorProcess) -> Int64 {
        guard let (seconds, offset) = skews[monitor.number] else { return 0 }
        let step = Self.clockOffset(of: process) - offset
        return abs(step) < 2 ? seconds : seconds &- step
    }

    private static func clockOffset(of process: any MonitorProcess) -> Int64 {
        Int64(clamping: process.wallSeconds) - Int64(process.nowMilliseconds / 1000)
    }

    func level(of session: SessionID) -> FormatLevel { sessionLevels[session] ?? .oldest }

    func isConnected(_ session: SessionID) -> Bool { connected.contains(session) }

    /// True if another monitor now has this monitor's address, as after a disk replacement. The replaced monitor counts
    /// as gone, however recently it was heard.
    func isReplaced(_ monitor: MonitorRecord) -> Bool {
        let present = connected.compactMap { peers[$0]?.rawValue }
        return !present.contains(monitor.number)
            && present.contains { known[$0]?.endpoint == monitor.endpoint }
    }

    /// Ends the sessions with monitors whose names were removed.
    mutating func closeRemovedSessions(_ process: any MonitorProcess, where isRemoved: (String) -> Bool) -> [SessionID]
    {
        let removed = peers.keys.filter { name(of: $0).map(isRemoved) ?? false }.sorted()
        for session in removed {
            ended(session)
            process.close(session)
            removedSessions.insert(session)
        }
        return removed
    }

    /// Closes the sessions with monitors that have authenticated with this monitor's key, so that they reconnect with
    /// their own. Sessions that this monitor catches up from are kept until it is up to date. A peer that uses this
    /// monitor's key again has no key of its own.
    mutating func closeSessionsUsingOurKey(isUpToDate: Bool, _ process: any MonitorProcess) -> [SessionID] {
        let borrowed = incarnations.filter { session, incarnation in
            guard let name = incarnation.borrower else { return false }
            return peers[session] == nil ? reconnectRequested.insert(name).inserted : isUpToDate
        }.keys.sorted()
        for session in borrowed {
            ended(session)
            process.close(session)
        }
        return borrowed
    }

    /// The name that the monitor at the other end has announced; nil before its `hello`.
    func name(of session: SessionID) -> String? { peers[session].flatMap { known[$0.rawValue]?.name } }

    /// True when this session belongs to the member, and the member exists only once. A clone has made promises that
    /// the original does not know, and vice versa, so both are ignored while both are connected.
    mutating func isSoleIncarnation(_ member: MemberID, on session: SessionID, now: UInt64) -> Bool {
        guard peers[session] == member else { return false }
        incarnations[session]?.lastHeard = now
        return endpoints(of: member, now: now).isEmpty
    }

    /// The addresses of monitors that run with the same ID at the same time; empty if there is only one.
    func endpoints(of member: MemberID, now: UInt64) -> [Endpoint] {
        let present = liveIncarnations(member, now: now)
        guard Set(present.map(\.incarnation)).count > 1 else { return [] }
        return Set(present.compactMap(\.endpoint)).sorted { "\($0)" < "\($1)" }
    }

    /// The address of a member that is heard; nil if there are several.
    func endpoint(of member: MemberID, now: UInt64) -> Endpoint? {
        let addresses = Set(liveIncarnations(member, now: now).compactMap(\.endpoint))
        return addresses.count == 1 ? addresses.first : nil
    }

    private func liveIncarnations(_ member: MemberID, now: UInt64) -> [Incarnation] {
        incarnations.filter {
            peers[$0.key] == member && connected.contains($0.key) && now < $0.value.lastHeard + Self.heartbeatTimeout
        }
        .map(\.value)
    }

    /// The session with a member, which both ends choose by the same rule. `present` is kept if it is with that member,
    /// because messages in transit would be lost with a change.
    func session(with member: MemberID, _ present: SessionID? = nil) -> SessionID? {
        if let present, peers[present] == member { return present }
        let own = Set(dialed.values), isLower = me.number < member.rawValue
        let all = peers.filter { $0.value == member && connected.contains($0.key) }.keys.sorted()
        return all.first { own.contains($0) == isLower } ?? all.first
    }

    /// Sends a message to a member, if it is connected. Lost messages are requested again.
    func send(_ message: QuorumMessage, to member: MemberID, _ process: any MonitorProcess) {
        if let session = session(with: member) { process.send(message, to: session) }
    }
}

extension MonitorProcess {
    /// Sends a message to another monitor, in a format that it can read.
    func send(_ message: QuorumMessage, to session: SessionID, _ level: FormatLevel = .oldest) {
        send(.quorum(message.encoded(for: level)), to: session)
    }
}
