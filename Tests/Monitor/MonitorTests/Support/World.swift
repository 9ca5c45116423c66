import Authentication
import ClusterMap
import KeyValueStore
import Monitor
import Protocol
import Testing
import Wire

/// A monitor whose environment the test controls. Each of its actions is recorded as a line.
final class World: MonitorEnvironment {
    static let cluster = UniqueID(high: 0x1111_2222_3333_4444, low: 0x5555_6666_7777_8888)
    static let identity = MonitorIdentity(name: "a", endpoint: Endpoint(host: "127.0.0.1", port: 6789))

    private let identity: MonitorIdentity
    let store = MemoryStore()
    var nowMilliseconds: UInt64 = 1_000_000
    /// The seconds by which the monitor's clock is ahead.
    var clockError: UInt64 = 0
    var wallSeconds: UInt64 { 1_700_000_000 + nowMilliseconds / 1000 + clockError }
    private(set) var log: MapLog
    /// A counter that replaces random bytes, so that they are distinct and reproducible.
    private var drawn: UInt8 = 0
    private(set) var pending: MapLogEntry?
    private(set) var lines: [String] = []
    private(set) var notes: [String] = []
    /// Epochs that the monitor lacks, and the peers that know them.
    private(set) var lacking: [String] = []
    /// The reasons why the monitor stopped.
    private(set) var stops: [String] = []
    private(set) var sent: [(session: SessionID, message: MonitorMessage)] = []
    private var monitor: MonitorCore<World>?
    private var nextSession: UInt64 = 1
    /// The monitors, where there are several.
    var monitors: [QuorumMember] = []
    /// Called with every message as it is sent.
    var onSend: ((MonitorMessage, SessionID) -> Void)?
    /// When set, every proposal is stored as soon as the event that made it is over.
    var commitsAtOnce = true
    /// Unless this is nil, queries in the background wait here until the test runs them.
    var backgroundQueries: [() -> Void]?

    /// A monitor of a new cluster, whose first map `prepare` may change.
    init(
        failureDomain: NewCluster.FailureDomain? = .osd, endpoint: Endpoint = World.identity.endpoint,
        prepare: (inout OSDMap) -> Void = { _ in }
    ) throws {
        identity = MonitorIdentity(name: Self.identity.name, endpoint: endpoint)
        var map = NewCluster(cluster: Self.cluster, failureDomain: failureDomain).firstMap
        prepare(&map)
        log = try MapLog.create(in: store, name: "a", firstMap: map)
        monitor = MonitorCore(
            identity: identity, map: try log.newestMap(), records: try log.records(),
            environment: self)
    }

    var core: MonitorCore<World> {
        guard let monitor else { preconditionFailure("no monitor runs") }
        return monitor
    }

    var map: OSDMap { core.map }

    /// Restarts the monitor. A pending proposal has reached the disk if `storingProposal` is set.
    func restart(storingProposal: Bool = false) throws {
        if storingProposal, let pending { try log.append(pending) }
        pending = nil
        store.crash()
        log = try #require(try MapLog.open(store))
        monitor = MonitorCore(
            identity: identity, map: try log.newestMap(), records: try log.records(),
            environment: self)
    }

    // MARK: Environment

    func unguessable(_ count: Int) -> Bytes {
        drawn += 1
        return Bytes(repeating: drawn, count: count)
    }

    func send(_ message: MonitorMessage, to session: SessionID) {
        onSend?(message, session)
        sent.append((session, message))
        lines.append("to \(session.rawValue): \(describe(message))")
    }

    func propose(_ entry: MapLogEntry) {
        #expect(pending == nil, "a proposal while another is being stored")
        #expect(entry.epoch == log.last.next, "epochs go up by one")
        pending = entry
        lines.append("propose \(describe(increment: entry.increment))")
    }

    func increments(after epoch: Epoch) -> [Bytes] {
        do { return try log.increments(after: epoch) } catch {
            Issue.record(error)
            return []
        }
    }

    func skipTarget(from epoch: Epoch) -> (epoch: Epoch, map: Bytes)? {
        do { return try log.skipTarget(from: epoch) } catch {
            Issue.record(error)
            return nil
        }
    }

    func firstMap() -> Bytes {
        do { return try log.fullMap(Epoch(1)) } catch {
            Issue.record(error)
            return .empty
        }
    }

    func storedMap(_ epoch: Epoch) -> OSDMap? { try? log.map(at: epoch) }

    func recordMissingEpoch(_ epoch: Epoch, knownBy peer: String) { lacking.append("\(epoch) of \(peer)") }
    func stop(because reason: String) { stops.append(reason) }

    func logNotice(_ line: String) { notes.append(line) }

    func runInBackground(_ query: @escaping @Sendable () -> CommandReply, then done: @escaping (CommandReply) -> Void) {
        if backgroundQueries == nil { done(query()) } else { backgroundQueries?.append { done(query()) } }
    }

    // MARK: Events

    /// Stores the pending proposal, and notifies the monitor.
    func commit() throws {
        while let entry = pending {
            try log.append(entry)
            pending = nil
            core.committed(entry.epoch)
            if !commitsAtOnce { return }
        }
    }

    private func settle() {
        guard commitsAtOnce else { return }
        do { try commit() } catch { Issue.record(error) }
    }

    /// Opens a session. `entity` is the authenticated identity, and `level` the newest format level that the peer
    /// supports.
    func open(
        _ role: MonitorPeer.Role, incarnation: UInt64 = 7, as entity: String? = nil, level: FormatLevel = .newest
    ) -> SessionID {
        let id = SessionID(nextSession)
        nextSession += 1
        core.sessionOpened(
            id,
            peer: MonitorPeer(
                role: role, name: "\(role)", incarnation: incarnation,
                authenticatedPeer: entity.map { AuthenticatedPeer(entity: $0, capabilities: Capabilities([:])) },
                level: level))
        return id
    }

    func receive(_ message: MonitorMessage, from session: SessionID) {
        core.receive(message, from: session)
        settle()
    }

    /// Advances the time, with a tick every second.
    func advance(_ milliseconds: UInt64) {
        var left = milliseconds
        repeat {
            let step = min(left, 1000)
            holdUp(step)
            left -= step
        } while left > 0
    }

    /// Advances the time with a single tick at the end, as if the monitor was paused.
    func holdUp(_ milliseconds: UInt64) {
        nowMilliseconds += milliseconds
        core.tick()
        settle()
    }

    /// Sends a command whose reply may come later.
    func ask(
        _ session: SessionID, _ number: UInt64, _ words: String, _ arguments: [String: String] = [:],
        input: Bytes = .empty
    ) {
        let request = CommandRequest(
            number: number, words: words.split(separator: " ").map(String.init), arguments: arguments, input: input)
        receive(.command(request), from: session)
    }

    /// The errno of every reply so far.
    var ends: [Int32] {
        sent.compactMap { if case .commandReply(let reply) = $0.message { reply.errno } else { nil } }
    }

    /// Sends a command and gives the reply, which must come at once.
    @discardableResult
    func command(
        _ session: SessionID, _ number: UInt64, _ words: String, _ arguments: [String: String] = [:],
        input: Bytes = .empty
    ) throws -> CommandReply {
        let before = sent.count
        ask(session, number, words, arguments, input: input)
        for (to, message) in sent[before...] where to == session {
            if case .commandReply(let reply) = message, reply.number == number { return reply }
        }
        throw WireError("no reply to '\(words)'")
    }

    /// An OSD with a registered disk, its session open and subscribed.
    func newOSD(host: String = "pearl", disk: String? = nil, size: UInt64 = 10 << 30) throws -> TestOSD {
        let client = open(.client, incarnation: nextSession &+ 1000)
        let uuid = UniqueID(high: 0xabc0_0000_0000_4000 | nextSession, low: 0x8000_0000_0000_0000 | nextSession)
        var arguments = ["uuid": uuid.description, "host": host, "size": "\(size)"]
        arguments["disk"] = disk
        let reply = try command(client, 1, "osd new", arguments)
        let id = OSDID(try #require(Int32(String(reply.output))))
        core.sessionClosed(client)
        return TestOSD(id: id, uuid: uuid, incarnation: 100 + UInt64(id.rawValue), session: open(.osd(id)))
    }

    /// The witness of an OSD reports its end. The reply is not recorded.
    func kill(_ osd: TestOSD) {
        let arguments = ExitNotice(osd: osd.id, incarnation: osd.incarnation).arguments
        let session = SessionID(1 << 40), number = UInt64(1 << 40)
        core.sessionOpened(session, peer: MonitorPeer(role: .client, name: "witness", incarnation: 1))
        receive(.command(CommandRequest(number: number, words: ExitNotice.words, arguments: arguments)), from: session)
        core.sessionClosed(session)
        sent.removeAll { $0.session == session }
        lines.removeAll { $0.hasPrefix("to \(session.rawValue):") }
    }

    /// Three OSDs that are up.
    func threeUp() throws -> [TestOSD] {
        let osds = [try newOSD(), try newOSD(), try newOSD()]
        for osd in osds { receive(.boot(osd.boot), from: osd.session) }
        return osds
    }

    /// The lines since the last call.
    func transcript() -> [String] {
        defer { lines = [] }
        return lines
    }

    /// Clears the recorded lines, messages and notes.
    func clear() {
        lines = []
        sent = []
        notes = []
    }
}

/// An OSD's daemon as the monitor sees it.
struct TestOSD {
    var id: OSDID
    var uuid: UniqueID
    var incarnation: UInt64
    var session: SessionID

    var boot: OSDBoot {
        OSDBoot(
            id: id, uuid: uuid, incarnation: incarnation,
            endpoint: Endpoint(host: "127.0.0.1", port: 6800 + UInt16(id.rawValue)))
    }

    func failure(of other: TestOSD) -> MonitorMessage {
        .failure(OSDFailure(reporter: id, target: other.id, incarnation: other.incarnation))
    }

    func statistics(
        _ map: OSDMap, capacity: UInt64 = 10 << 30, used: UInt64 = 1 << 30, groups: [PGStatistics] = []
    ) -> MonitorMessage {
        .statistics(
            OSDStatistics(
                id: id, incarnation: incarnation, epoch: map.epoch, capacity: capacity, used: used, groups: groups))
    }

    /// Its statistics when every PG for which it is primary has this state.
    func leading(_ map: OSDMap, _ state: PGStatistics.State, used: UInt64 = 1 << 30) -> MonitorMessage {
        let led = map.poolsInOrder.flatMap { Array($0.groups) }.filter { map.placement(of: $0).primary == id }
        return statistics(
            map, used: used,
            groups: led.map { group in
                var reported = PGStatistics(group: group, state: state, waitingFor: [], lastUpdate: .zero)
                reported.interval = map.epoch
                return reported
            })
    }
}

// MARK: Descriptions

private func describe(_ message: MonitorMessage) -> String {
    switch message {
    case .maps(let update):
        var parts: [String] = []
        if let full = update.full, let map = try? OSDMap(decoding: full) { parts.append("full \(map.epoch)") }
        let epochs = update.increments.compactMap { try? OSDMap.Increment(decoding: $0).epoch }
        if let first = epochs.first, let last = epochs.last {
            parts.append(first == last ? "increment \(first)" : "increments \(first)-\(last)")
        }
        return "maps " + parts.joined(separator: ", ")
    case .commandReply(let reply):
        return "reply \(reply.number): \(reply.errno == 0 ? "ok" : "errno \(reply.errno)") \(reply.message)"
    default: return "\(message)"
    }
}

private func describe(increment bytes: Bytes) -> String {
    guard let increment = try? OSDMap.Increment(decoding: bytes) else { return "what does not decode" }
    var parts = ["\(increment.epoch):"]
    for (id, record) in increment.osds.sorted(by: { $0.key < $1.key }) {
        let state = record.isUp ? "up run \(record.incarnation)" : "down"
        parts.append("\(id) \(state)\(record.isIn ? "" : " out")")
    }
    parts += increment.removedOSDs.map { "\($0) removed" }
    parts += increment.pools.map { "pool \($0.name)" }
    parts += increment.removedPools.map { "pool \($0) removed" }
    if increment.crush != nil { parts.append("crush") }
    for (group, items) in increment.exceptions.upmapItems.sorted(by: { $0.key < $1.key }) {
        parts.append("\(group) \(items)")
    }
    return parts.joined(separator: " ")
}
