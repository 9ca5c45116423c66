import ClusterMap
import KeyValueStore
import Messenger
import Monitor
import Protocol
import Testing
import Wire

/// Monitors in virtual time, without I/O. Simulates their sessions, their clients, and stores that lose unflushed
/// writes at a power cut.
final class MonitorNetwork {
    /// A monitor with its store, which survives it.
    final class Host: MonitorProcess {
        let name: String
        let store = MemoryStore()
        var join: [Endpoint] = []
        fileprivate(set) var monitor: QuorumMonitor?
        fileprivate(set) var stops: [String] = []
        /// Its disk completes no writes.
        var isHanging = false
        /// The number of writes that succeed before the power fails.
        var writesLeft: Int?
        fileprivate var run: UInt64 = 0
        fileprivate var written: UInt64 = 0
        private unowned let network: MonitorNetwork

        fileprivate init(_ name: String, _ network: MonitorNetwork) {
            (self.name, self.network) = (name, network)
            endpoint = Endpoint(host: network.address, port: UInt16(name.utf8.first!))
        }

        /// Where it listens.
        var endpoint: Endpoint
        /// The monitor whose key it authenticates with; nil for its own.
        var keyOwner: String?
        /// Monitors to which it authenticates with their own key, once each.
        var borrows: Set<String> = []
        var nowMilliseconds: UInt64 { network.now }
        /// By how many seconds its clock is ahead.
        var ahead: UInt64 = 0
        var wallSeconds: UInt64 { 1_700_000_000 + network.now / 1000 + ahead }
        func unguessable(_ count: Int) -> Bytes {
            network.drawn &+= 1
            return Bytes(repeating: network.drawn, count: count)
        }

        func connect(toMonitor endpoint: Endpoint) -> SessionID { network.connect(self, endpoint) }
        func close(_ session: SessionID) { network.close(self, session) }
        func send(_ message: MonitorMessage, to session: SessionID) { network.send(message, self, session) }

        func write(_ write: MonitorWrite, then stored: @escaping () -> Void) {
            written = max(written, network.now) + 1
            network.after(written - network.now) { [self, run] in end(write, run, stored) }
        }

        private func end(_ write: MonitorWrite, _ run: UInt64, _ stored: @escaping () -> Void) {
            guard monitor != nil, self.run == run else { return }
            if isHanging { return network.after(10) { [self] in end(write, run, stored) } }
            if let left = writesLeft {
                writesLeft = left - 1
                // The interrupted write may still have reached the disk.
                if left == 0 {
                    if network.now % 2 == 0 { try! store.write([write.batch], .durable) }
                    return network.kill(name)
                }
            }
            try! store.write([write.batch], .durable)
            stored()
        }

        func callWebhook(_ request: WebhookRequest, then done: @escaping (WebhookFailure?) -> Void) {
            let failure = network.webhookFailure
            network.webhookCalls.append(request)
            network.after(network.webhookDelay) { [self, run] in if monitor != nil, self.run == run { done(failure) } }
        }

        func stop(because reason: String) {
            stops.append(reason)
            network.after(0) { [self] in network.kill(name) }
        }
        fileprivate(set) var notes: [String] = []
        func logNotice(_ line: String) { notes.append(line) }

        /// All its stored epochs and records.
        var history: [Bytes: Bytes] {
            var found: [Bytes: Bytes] = [:]
            try! store.scan(from: Bytes("m/"), to: Bytes("m0")) { key, value in
                if key != Bytes("m/identity") { found[key] = value }
                return true
            }
            return found
        }
    }

    /// A connection between two monitors. The first has opened it, and reopens it.
    private final class Way {
        let ends: [(host: Host, session: SessionID)]
        init(_ ends: [(host: Host, session: SessionID)]) { self.ends = ends }
    }

    static let cluster = UniqueID(high: 0x1111_2222_3333_4444, low: 0x5555_6666_7777_8888)
    /// The IP address of all monitors.
    let address: String
    private(set) var now: UInt64 = 1_000_000
    private(set) var hosts: [String: Host] = [:]
    /// A counter that replaces random bytes, so that they are distinct and reproducible.
    fileprivate var drawn: UInt8 = 0
    /// Directed links that are cut. Their messages are held back, and lost if either end stops.
    var cut: Set<[String]> = []
    private var events: [(time: UInt64, number: UInt64, what: () -> Void)] = []
    private var number: UInt64 = 0
    private var dialed: [SessionID: (host: Host, to: Endpoint)] = [:]
    private var ways: [SessionID: Way] = [:]
    /// The last message of each kind between monitors.
    private(set) var samples: [[UInt8]: Bytes] = [:]
    /// The messages sent to clients, by session, and the client sessions that a monitor has closed.
    private(set) var sentToClients: [SessionID: [MonitorMessage]] = [:]
    private(set) var closed: Set<SessionID> = []

    /// The calls of the webhook, how further ones end, and how many milliseconds they take.
    var webhookCalls: [WebhookRequest] = []
    var webhookFailure: WebhookFailure?
    var webhookDelay: UInt64 = 10

    /// Starts a quorum of monitors with these names. Their first map has no PGs.
    init(_ names: [String], ahead: [String: UInt64] = [:], address: String = "127.0.0.1") throws {
        self.address = address
        var map = Self.firstMap
        if names.count > 1 {
            map.monitors = names.enumerated().map {
                MonitorRecord(number: UInt32($0 + 1), name: $1, endpoint: Host($1, self).endpoint)
            }
        }
        for name in names { try add(name, map) }
        for name in names {
            hosts[name]!.ahead = ahead[name] ?? 0
            try start(name)
        }
    }

    static var firstMap: OSDMap {
        var map = NewCluster(cluster: cluster).firstMap
        map.pools = [:]
        return map
    }

    /// Adds a host whose store has only the first map.
    func add(_ name: String, _ map: OSDMap = firstMap, join: [String] = []) throws {
        let host = Host(name, self)
        host.join = join.map { hosts[$0]!.endpoint }
        hosts[name] = host
        _ = try MapLog.create(in: host.store, name: name, firstMap: map)
    }

    /// Clones a monitor's disk, as with a virtual machine.
    func copy(_ name: String, to other: String) throws {
        let host = Host(other, self)
        host.keyOwner = name
        hosts[other] = host
        try host.store.write([copy(of: name)], .durable)
    }

    /// The contents of a monitor's disk.
    func copy(of name: String) throws -> KeyBatch {
        var batch = KeyBatchWriter()
        try hosts[name]!.store.scan(from: Bytes("a"), to: Bytes("z")) { key, value in
            batch.put(key, value)
            return true
        }
        return batch.finish()
    }

    /// Restarts a monitor with a copy of its disk.
    func restore(_ name: String, _ copy: KeyBatch) throws {
        kill(name)
        let before = hosts[name]!, host = Host(name, self)
        (host.endpoint, host.join) = (before.endpoint, before.join)
        hosts[name] = host
        try host.store.write([copy], .durable)
        try start(name)
    }

    /// Restarts a monitor at another address. It is given the addresses of the monitors in `join`.
    func move(_ name: String, join: [String] = []) throws {
        kill(name)
        hosts[name]!.endpoint.port += 100
        hosts[name]!.join = join.map { hosts[$0]!.endpoint }
        try start(name)
    }

    // MARK: Processes

    func start(_ name: String) throws {
        let host = hosts[name]!
        precondition(host.monitor == nil, "\(name) runs")
        number += 1
        host.run = number
        host.written = now
        let log = try #require(try MapLog.open(host.store))
        let place = UInt32(["a", "b", "c", "d", "e"].firstIndex(of: name)! + 1)
        var start = QuorumMonitor.Start(log: log, incarnation: number, number: place + (host.join.isEmpty ? 0 : 10))
        start.contacts = host.join
        host.monitor = try QuorumMonitor(
            start, identity: MonitorIdentity(name: name, endpoint: host.endpoint), process: host)
        tick(host, number)
    }

    private func tick(_ host: Host, _ run: UInt64) {
        guard let monitor = host.monitor, host.run == run else { return }
        monitor.tick()
        after(100) { [self] in tick(host, run) }
    }

    /// Cuts a monitor's power.
    func kill(_ name: String) {
        let host = hosts[name]!
        guard host.monitor != nil else { return }
        host.monitor = nil
        host.store.crash()
        dialed = dialed.filter { $0.value.host !== host }
        for (session, way) in ways.sorted(by: { $0.key < $1.key }) where way.ends.contains(where: { $0.host === host })
        {
            ways[session] = nil
            guard let other = way.ends.first(where: { $0.session == session }), other.host !== host else { continue }
            other.host.monitor?.interrupted(session)
            if dialed[session] != nil {
                dial(session, isNew: false)
            } else {
                // The session is kept for a while, in case the peer resumes it.
                after(3000) { other.host.monitor?.closed(session) }
            }
        }
    }

    // MARK: Time

    func after(_ milliseconds: UInt64, _ what: @escaping () -> Void) {
        number += 1
        let event = (time: now + milliseconds, number: number, what: what)
        events.insert(event, at: events.firstIndex { $0.time > event.time } ?? events.endIndex)
    }

    func run(_ milliseconds: UInt64) { run(atMost: milliseconds) { false } }

    /// Advances the time until `isDone` is true. Returns the elapsed time, or nil on a timeout.
    @discardableResult
    func run(atMost milliseconds: UInt64, until isDone: () -> Bool) -> UInt64? {
        let begin = now
        while !isDone() {
            guard let event = events.first, event.time <= begin + milliseconds else {
                now = begin + milliseconds
                return nil
            }
            events.removeFirst()
            now = max(now, event.time)
            event.what()
        }
        return now - begin
    }

    // MARK: Sessions

    private func newSession() -> SessionID {
        number += 1
        return SessionID(number)
    }

    private func connect(_ host: Host, _ endpoint: Endpoint) -> SessionID {
        let session = newSession()
        dialed[session] = (host, endpoint)
        dial(session, isNew: true)
        return session
    }

    private func dial(_ session: SessionID, isNew: Bool) {
        after(1) { [self] in
            guard let (host, endpoint) = dialed[session], let monitor = host.monitor, ways[session] == nil else {
                return
            }
            guard let other = hosts.values.first(where: { $0.endpoint == endpoint }), let far = other.monitor,
                !cut.contains([host.name, other.name]), !cut.contains([other.name, host.name])
            else { return after(50) { [self] in dial(session, isNew: isNew) } }
            let way = Way([(host, session), (other, newSession())])
            for end in way.ends { ways[end.session] = way }
            if !isNew { monitor.reset(session) }
            monitor.opened(session, peer: peer(other), resumed: false)
            let key = host.borrows.remove(other.name)
            far.opened(way.ends[1].session, peer: peer(host, key: key), resumed: false)
        }
    }

    private func peer(_ host: Host, key: String? = nil) -> MonitorPeer {
        MonitorPeer(role: .monitor, name: "mon.\(key ?? host.keyOwner ?? host.name)", incarnation: host.run)
    }

    private func close(_ host: Host, _ session: SessionID) {
        dialed[session] = nil
        guard let way = ways.removeValue(forKey: session) else {
            closed.insert(session)
            return
        }
        for end in way.ends where end.host !== host {
            ways[end.session] = nil
            after(1) { [self] in
                // The end that opened a session reopens it.
                guard dialed[end.session] != nil else { return end.host.monitor?.closed(end.session) ?? () }
                end.host.monitor?.interrupted(end.session)
                dial(end.session, isNew: false)
            }
        }
    }

    private func send(_ message: MonitorMessage, _ host: Host, _ session: SessionID) {
        guard let way = ways[session] else {
            if dialed[session] == nil { sentToClients[session, default: []].append(message) }
            return
        }
        let other = way.ends.first { $0.host !== host }!
        if case .quorum(let bytes) = message {
            // Consensus messages are also told apart by their kind, which follows the member and the version.
            samples[bytes[0] == 2 ? [2, bytes[11]] : [bytes[0]]] = bytes
        }
        // Encodes the message, so that the other end has to decode it.
        let bytes = Bytes.encoding { message.encode(into: &$0) }
        deliver(bytes, from: host, to: other.host, other.session, way)
    }

    private func deliver(_ bytes: Bytes, from: Host, to: Host, _ session: SessionID, _ way: Way) {
        after(1) { [self] in
            guard ways[session] === way else { return }
            if cut.contains([from.name, to.name]) { return deliver(bytes, from: from, to: to, session, way) }
            var reader = ByteReader(bytes)
            to.monitor?.received(try! MonitorMessage(from: &reader), from: session)
        }
    }

    /// Injects arbitrary bytes as a message from one monitor to another.
    func inject(_ bytes: Bytes, from name: String, to other: String) {
        let from = hosts[name]!, to = hosts[other]!
        let way = ways.sorted { $0.key < $1.key }.map(\.value).first { way in
            way.ends.contains { $0.host === from } && way.ends.contains { $0.host === to }
        }
        guard let way, let end = way.ends.first(where: { $0.host === to }) else { return }
        to.monitor?.received(.quorum(bytes), from: end.session)
    }

    // MARK: Clients

    /// The session of a client or an OSD with a monitor; the same `incarnation` is the same client.
    func open(_ name: String, incarnation: UInt64 = 7, osd: OSDID? = nil) -> SessionID {
        let session = newSession()
        let peer = MonitorPeer(
            role: osd.map { .osd($0) } ?? .client, name: osd?.description ?? "client.x", incarnation: incarnation)
        hosts[name]!.monitor!.opened(session, peer: peer, resumed: false)
        return session
    }

    /// Sends a command on a new session; the answer is in `reply`.
    func ask(
        _ name: String, _ words: String, _ arguments: [String: String] = [:], number: UInt64 = 1, input: Bytes = .empty
    ) -> SessionID {
        let session = open(name)
        let request = CommandRequest(
            number: number, words: words.split(separator: " ").map(String.init), arguments: arguments, input: input)
        hosts[name]!.monitor!.received(.command(request), from: session)
        return session
    }

    func reply(_ session: SessionID) -> CommandReply? {
        sentToClients[session]?.lazy.compactMap { if case .commandReply(let reply) = $0 { reply } else { nil } }.first
    }

    func refusal(_ session: SessionID) -> String? {
        sentToClients[session]?.lazy.compactMap { if case .noQuorum(let reason) = $0 { reason } else { nil } }.first
    }

    /// Sends a command to one monitor after another until there is a reply, as clients do. Throws on a timeout.
    @discardableResult
    func command(
        _ words: String, _ arguments: [String: String] = [:], at names: [String]? = nil, number: UInt64? = nil,
        within limit: UInt64 = 10_000, input: Bytes = .empty
    ) throws -> CommandReply {
        let end = now + limit, names = names ?? hosts.keys.sorted()
        self.number += 1
        let id = number ?? self.number
        while now < end {
            for name in names where hosts[name]?.monitor != nil && now < end {
                let session = ask(name, words, arguments, number: id, input: input)
                run(atMost: end - now) { [self] in
                    reply(session) != nil || refusal(session) != nil || closed.contains(session)
                        || hosts[name]?.monitor == nil
                }
                if let reply = reply(session) {
                    hosts[name]?.monitor?.closed(session)
                    return reply
                }
            }
            run(10)
        }
        throw WireError("no answer to '\(words)' within \(limit) ms from \(names)")
    }

    /// The leader; nil unless there is exactly one.
    var leader: String? {
        let leaders = hosts.values.filter { $0.monitor?.leads == true }.map(\.name)
        return leaders.count == 1 ? leaders[0] : nil
    }
}
