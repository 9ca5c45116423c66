import Authentication
import CRUSH
import CephSession
import CephWire
import ClusterMap
import Protocol
import Wire

/// The Ceph clients of a monitor, with their subscriptions and pending requests. Each monitor sends them the map
/// itself. Commands go to the leader, like those of native clients.
///
/// The owner performs the returned actions in order.
package struct CephPeers {
    package enum Action {
        case send(CephMessage, SessionID)
        /// Forwards a command to the leader.
        case forward(CommandRequest, SessionID)
    }

    private typealias Subscription = CephMonitorRequest.Subscription

    /// The kind of reply that a client waits for.
    private enum RequestKind {
        case command(String, CephCommand, isReported: Bool)
        case version(handle: UInt64)
        /// The usage of one pool, or of all disks.
        case space(PoolID?)
        case ping
        case poolStatistics([Name])
        case pool
        /// The epoch in which a pool was changed. Only a follower has to ask the leader for it.
        case poolEpoch(SnapID?)

        /// The request ID under which the leader caches the reply. It is unique, but stays the same if the client
        /// resends the request on another connection.
        func requestID(_ tid: UInt64) -> UInt64 {
            let (sort, count): (UInt64, UInt64) =
                switch self {
                case .command(_, _, let isReported): (isReported ? 7 : 1, tid)
                case .version(let handle): (2, handle)
                case .space: (3, tid)
                case .poolStatistics: (4, tid)
                case .pool: (5, tid)
                case .poolEpoch: (6, tid)
                case .ping: (8, tid)
                }
            return sort << 56 | count & (1 << 56 - 1)
        }
    }

    private struct PendingRequest {
        var kind: RequestKind
        var tid: UInt64
        var request: CommandRequest
    }

    private struct Client {
        let client: CephClient
        /// The client's subscriptions, by name.
        var follows: [String: Subscription] = [:]
        var pendingRequests: [UInt64: PendingRequest] = [:]
        /// The settings last sent to this client; nil unless it subscribes to them.
        var settings: [String: String]?
    }

    private let identity: MonitorIdentity
    private var map: OSDMap
    private var maps = CephMaps()
    /// The epoch in which this monitor last saw the set of monitors change.
    private var monitorsSince: Epoch
    private var clients: [SessionID: Client] = [:]
    private var log = CephLogSubscribers()
    private var records: MonitorRecords
    private var settings: CephClientSettings
    private var fileSystems: [FileSystemRecord]

    /// The maximum number of pending requests per client.
    private static let requestLimit = 1024
    private static let epochCommand = ["osd", "stat"]

    package init(_ identity: MonitorIdentity, _ map: OSDMap, records: MonitorRecords = MonitorRecords()) {
        (self.identity, self.map, monitorsSince) = (identity, map, map.epoch)
        self.records = records
        settings = CephClientSettings(records)
        fileSystems = records.fileSystems
        maps.follow(map, nil)
    }

    // MARK: Clients

    package mutating func opened(_ session: SessionID, by client: CephClient) {
        clients[session] = Client(client: client)
    }

    package mutating func closed(_ session: SessionID) {
        clients[session] = nil
        log.remove(session)
    }

    /// The identity under which the leader knows a client; nil when the client is gone.
    func peer(_ session: SessionID) -> MonitorPeer? {
        clients[session].map { client in
            MonitorPeer(
                role: .client, name: client.client.name, incarnation: client.client.number,
                authenticatedPeer: client.client.authenticatedPeer,
                host: client.client.source == .none ? nil : client.client.source.description)
        }
    }

    /// A client's unanswered commands, in order. They are resent when the leader changes or becomes reachable again.
    func pendingCommands(_ session: SessionID) -> [CommandRequest] {
        clients[session]?.pendingRequests.sorted { $0.key < $1.key }.map(\.value.request) ?? []
    }

    /// Whether a client's key lets it see the state of the cluster.
    private func mayRead(_ session: SessionID) -> Bool {
        guard let authenticatedPeer = clients[session]?.client.authenticatedPeer else { return true }
        return records.capabilities(of: authenticatedPeer).allowsMonitor(.read)
    }

    // MARK: Settings

    /// Switches to the new records after these changes.
    package mutating func advance(_ next: MonitorRecords, after changes: [RecordChange]) -> [Action] {
        records = next
        let hasOtherFileSystems = changes.contains { MonitorRecords.isFileSystem($0.key) }
        guard hasOtherFileSystems || changes.contains(where: { MonitorRecords.isSetting($0.key) }) else { return [] }
        if hasOtherFileSystems { fileSystems = next.fileSystems }
        settings = CephClientSettings(next)
        let subscribers = clients.filter { $0.value.settings != nil }.keys.sorted()
        return subscribers.flatMap { sendSettings($0, ifChanged: true) }
    }

    private mutating func sendSettings(_ session: SessionID, ifChanged: Bool) -> [Action] {
        guard let client = clients[session] else { return [] }
        let values = settings.values(for: client.client.entity, in: records)
        if ifChanged, values == client.settings { return [] }
        clients[session]?.settings = values
        return [.send(CephMonitorReply.settings(values), session)]
    }

    // MARK: Maps

    /// Switches to a newly committed epoch.
    package mutating func advance(_ next: OSDMap, _ increment: OSDMap.Increment?) -> [Action] {
        guard next.epoch > map.epoch else { return [] }
        if next.monitors != map.monitors { monitorsSince = next.epoch }
        map = next
        maps.follow(next, increment)
        return clients.keys.sorted().flatMap { session in
            (clients[session]?.follows ?? [:]).sorted { $0.key < $1.key }.flatMap { sendMap(session, $0.value) }
        }
    }

    /// Sends a subscribed map if the client lacks its newest version. Otherwise the subscription waits for the next
    /// version. A client that has lost an OSD requests the next map only once, often before the monitors have committed
    /// it.
    private mutating func sendMap(_ session: SessionID, _ subscription: Subscription) -> [Action] {
        let name = subscription.name
        // Every client may know its settings and the monitors.
        if name == "config" { return sendSettings(session, ifChanged: false) }
        guard let version = newestVersion(name, for: session) else { return [] }
        // A client with a map from before a rebuild is fenced.
        let have = Epoch(UInt32(clamping: max(subscription.start, 1) - 1))
        if name == "osdmap", records.isBeforeRebuild(have) { return [] }
        guard version >= subscription.start, name == "monmap" || mayRead(session) else {
            clients[session]?.follows[name] = subscription
            return []
        }
        var next = subscription
        next.start = version + 1
        clients[session]?.follows[name] = subscription.isOnce ? nil : next
        switch name {
        case "osdmap": return maps.newest().map { [.send($0, session)] } ?? []
        case "monmap": return [.send(monitorMap(for: session), session)]
        case "mgrmap": return managerMap(for: session).map { [.send($0, session)] } ?? []
        default:
            // libcephfs subscribes from version 0 even when it comes from another monitor.
            let hasNone = subscription.start <= 1 && clients[session]?.client.isNew == true
            let known = hasNone ? nil : max(subscription.start, 1) - 1
            return fileSystems(for: session).updateMessages(of: name, after: known).map { .send($0, session) }
        }
    }

    /// The newest version of the named map; nil if Nacre has no such map.
    private func newestVersion(_ name: String, for session: SessionID) -> UInt64? {
        switch name {
        case "osdmap": UInt64(map.epoch.rawValue)
        case "monmap": UInt64(monitorsSince.rawValue)
        // The manager map never changes.
        case "mgrmap": 1
        default: fileSystems(for: session).version(of: name)
        }
    }

    private func fileSystems(for session: SessionID) -> CephFileSystems {
        let capabilities = clients[session]?.client.authenticatedPeer.map(records.capabilities)
        let visible = fileSystems.filter { capabilities?.isVisible(fileSystem: $0.name) ?? true }
        return CephFileSystems(all: visible, epoch: map.epoch, cluster: map.cluster)
    }

    /// This monitor's rank in the monitor map that clients get.
    var rank: Int64 { Int64(map.monitors.firstIndex { $0.name == identity.name } ?? 0) }

    /// The monitor map for a client. It lists this monitor under the address that the client connected to.
    private func monitorMap(for session: SessionID, tid: UInt64 = 0) -> CephMessage {
        let addresses =
            map.monitors.isEmpty ? [(identity.name, identity.endpoint)] : map.monitors.map { ($0.name, $0.endpoint) }
        let monitors = addresses.compactMap { name, endpoint in
            let dialed = name == identity.name ? clients[session]?.client.dialed : nil
            return (dialed ?? CephAddress(endpoint)).map { (name: name, address: $0) }
        }
        return CephMonitorReply.monitorMap(
            CephMonitorMap(cluster: map.cluster, epoch: monitorsSince.rawValue, monitors: monitors), tid: tid)
    }

    /// The manager map for a client. It lists the manager under the address at which the client reached this monitor.
    private func managerMap(for session: SessionID) -> CephMessage? {
        guard let dialed = clients[session]?.client.dialed else { return nil }
        let address = CephAddress(.second, dialed.host, port: dialed.port, nonce: CephManager.nonce)
        return CephManager.map(identity.name, at: address, epoch: 1)
    }

    /// Sends new log lines to the subscribers that may read them. Must be called with each epoch, and after a
    /// subscription.
    package mutating func sendLog(in records: MonitorRecords) -> [Action] {
        for session in log.sessions {
            guard let authenticatedPeer = clients[session]?.client.authenticatedPeer else { continue }
            let isAllowed = records.capabilities(of: authenticatedPeer).allowsCommand("log last", [:], needing: .read)
            if !isAllowed { log.remove(session) }
        }
        guard !log.sessions.isEmpty else { return [] }
        return log.pendingUpdates(records.log(.cluster)).map { event in
            .send(CephMonitorReply.log(event.lines, version: event.version, of: map.cluster), event.session)
        }
    }

    // MARK: Requests

    /// Handles a client's request. `leads` is true if this monitor knows the newest epoch.
    package mutating func received(_ message: CephMessage, from session: SessionID, leads: Bool) throws(WireError)
        -> [Action]
    {
        let tid = message.tid
        if clients[session]?.client.isAtManager == true { return try receivedByManager(message, from: session) }
        switch try CephMonitorRequest(message) {
        case .ping: return try forward(.ping, tid, session, ["health"])
        case .getMonitorMap: return [.send(monitorMap(for: session, tid: tid), session)]
        case .subscribe(let subscriptions):
            return subscriptions.flatMap { log.add(session, $0) ? [] : sendMap(session, $0) }
        case .getVersion(let name, let handle):
            guard name == "osdmap", !leads, mayRead(session) else {
                return [
                    .send(
                        CephMonitorReply.version(newestVersion(name, for: session) ?? 0, handle: handle, tid: tid),
                        session)
                ]
            }
            return try forward(.version(handle: handle), tid, session, Self.epochCommand)
        case .getSpace(let pool): return try forward(.space(pool), tid, session, ["df"])
        case .changePool(let change): return try changePool(change, tid, session)
        case .command(let text, let input, let isReported):
            if CephCommand.words(of: text) == "get_command_descriptions" {
                let reply = Self.makeCommandReply(text, isReported, 0, "", CephSignature.descriptions, tid)
                return [.send(reply, session)]
            }
            let daemon = isReported ? "mon.\(identity.name)" : nil
            return try forwardCommand(text, to: daemon, isReported: isReported, tid, session, input: input)
        case .getPoolStatistics(let names): return try forward(.poolStatistics(names), tid, session, ["df"])
        case .unknown: return []
        }
    }

    /// Handles a message to the manager. Clients delegate some tasks to it, and do them themselves if it does not know
    /// the command.
    private mutating func receivedByManager(
        _ message: CephMessage, from session: SessionID
    ) throws(WireError) -> [Action] {
        // All other messages to the manager are reports, which need no reply.
        guard message.kind == CephMessage.Kind.managerCommand.rawValue else { return [] }
        let text = try CephManager.command(message), words = CephCommand.words(of: text)
        guard CephCommand.isForManager(text) else {
            // Clients look for exactly this text.
            let refusal = "No handler found for '\(words)'"
            return [.send(CephManager.answer(Errno.invalid, refusal, tid: message.tid), session)]
        }
        return try forwardCommand(text, to: nil, isReported: true, message.tid, session, input: .empty)
    }

    /// Forwards a command to the leader. `daemon` is its target, if it addresses a single daemon.
    private mutating func forwardCommand(
        _ text: String, to daemon: String?, isReported: Bool, _ tid: UInt64, _ session: SessionID, input: Bytes
    ) throws(WireError) -> [Action] {
        let command: CephCommand
        do throws(CephCommandError) {
            if let daemon { command = try CephCommand(text, to: daemon) } else { command = try CephCommand(text) }
        } catch {
            return [
                .send(Self.makeCommandReply(text, isReported, Errno.invalid, error.description, .empty, tid), session)
            ]
        }
        let query = RequestKind.command(text, command, isReported: isReported)
        return try forward(query, tid, session, command.words, command.arguments, input: input)
    }

    private mutating func changePool(
        _ change: CephMonitorRequest.PoolChange, _ tid: UInt64, _ session: SessionID
    ) throws(WireError) -> [Action] {
        let pool = ["poolid": "\(change.pool)"]
        switch change.action {
        case .createSnap: return try forward(.pool, tid, session, ["osd", "pool", "selfmanaged-snap", "create"], pool)
        case .deleteSnap:
            let arguments = pool.merging(["snapid": "\(change.snap)"]) { $1 }
            return try forward(.pool, tid, session, ["osd", "pool", "selfmanaged-snap", "rm"], arguments)
        case .create:
            var arguments = ["pool": change.name.text]
            if let number = change.rule {
                guard let rule = map.crush.rule(RuleID(rawValue: number)) else {
                    return [.send(poolReply(Errno.noEntry, epoch: map.epoch, tid: tid), session)]
                }
                arguments["rule"] = rule.name
            }
            return try forward(.pool, tid, session, ["osd", "pool", "create"], arguments)
        case .delete:
            let name = map.pools[change.pool]?.name.text ?? ""
            let arguments = pool.merging(["pool": name, "pool2": name, "yes-i-really-really-mean-it": "true"]) { $1 }
            return try forward(.pool, tid, session, ["osd", "pool", "delete"], arguments)
        // Pool snapshots and pool owners (auid) are not supported.
        case nil: return [.send(poolReply(Errno.notSupported, epoch: map.epoch, tid: tid), session)]
        }
    }

    private func poolReply(_ errno: Int32, epoch: Epoch, snap: SnapID? = nil, tid: UInt64) -> CephMessage {
        CephMonitorReply.pool(errno, epoch: epoch, snap: snap, of: map.cluster, tid: tid)
    }

    private mutating func forward(
        _ query: RequestKind, _ tid: UInt64, _ session: SessionID, _ words: [String],
        _ arguments: [String: String] = [:], input: Bytes = .empty
    ) throws(WireError) -> [Action] {
        guard let client = clients[session], client.pendingRequests.count < Self.requestLimit else {
            throw WireError("more than \(Self.requestLimit) commands at a time")
        }
        let number = query.requestID(tid)
        let request = CommandRequest(number: number, words: words, arguments: arguments, input: input)
        clients[session]?.pendingRequests[number] = PendingRequest(kind: query, tid: tid, request: request)
        return [.forward(request, session)]
    }

    // MARK: Replies

    private static func makeCommandReply(
        _ text: String, _ isReported: Bool, _ errno: Int32, _ message: String, _ output: Bytes, _ tid: UInt64
    ) -> CephMessage {
        guard !isReported else { return CephManager.answer(errno, message, output: output, tid: tid) }
        return CephMonitorReply.command(text, errno: errno, message: message, output: output, tid: tid)
    }

    /// Handles the leader's reply.
    package mutating func handleReply(_ reply: CommandReply, on session: SessionID, leads: Bool) throws(WireError)
        -> [Action]
    {
        guard let asked = clients[session]?.pendingRequests.removeValue(forKey: reply.number) else { return [] }
        let tid = asked.tid
        let response: CephMessage
        switch asked.kind {
        case .command(let text, let command, let isReported):
            let (message, output) = command.answer(to: reply)
            response = Self.makeCommandReply(text, isReported, reply.errno, message, output, tid)
        case .version(let handle):
            response = CephMonitorReply.version(UInt64(try reply.epoch.rawValue), handle: handle, tid: tid)
        case .space(let pool):
            // The reply has no error field. Ceph does not reply to a client without permission either.
            guard reply.errno == 0 else { return [] }
            response = try SpaceReport(json: reply.output).statfsReply(for: pool, of: map.cluster, tid: tid)
        case .ping:
            let health = reply.errno == 0 ? JSONText(json: String(reply.output)) : nil
            response = CephMonitorReply.ping(Bytes((["name": identity.name, "health": health] as JSONFields).json))
        case .poolStatistics(let names):
            guard reply.errno == 0 else { return [] }
            let pools = try SpaceReport(json: reply.output).pools.filter { names.contains($0.name) }
            response = CephPoolStatistics.message(pools.map { $0.cephStatistics(map) }, of: map.cluster, tid: tid)
        case .pool:
            let snap = UInt64(String(reply.output)).map { SnapID($0) }
            guard reply.errno == 0, !leads, mayRead(session) else {
                let errno = reply.errno == Errno.accessDenied ? Errno.notPermitted : reply.errno
                response = poolReply(errno, epoch: map.epoch, snap: snap, tid: tid)
                break
            }
            return try forward(.poolEpoch(snap), tid, session, Self.epochCommand)
        case .poolEpoch(let snap): response = poolReply(0, epoch: try reply.epoch, snap: snap, tid: tid)
        }
        return [.send(response, session)]
    }
}

extension CommandReply {
    /// The newest epoch, from the reply to `osd stat`.
    fileprivate var epoch: Epoch { get throws(WireError) { Epoch(try OSDCounts(json: output).epoch) } }
}

extension SpaceReport {
    /// The statfs reply: for a pool, its stored and available bytes; otherwise the space of all disks.
    fileprivate func statfsReply(for id: PoolID?, of cluster: UniqueID, tid: UInt64) -> CephMessage {
        if let pool = pools.first(where: { $0.id == id?.rawValue }) {
            let (used, free) = (pool.stats.stored >> 10, pool.stats.maxAvail >> 10)
            return CephMonitorReply.space(
                total: used + free, used: used, free: free, objects: pool.stats.objects, of: cluster, tid: tid)
        }
        return CephMonitorReply.space(
            total: stats.totalBytes >> 10, used: stats.totalUsedBytes >> 10, free: stats.totalAvailBytes >> 10,
            objects: pools.reduce(0) { $0 + $1.stats.objects }, of: cluster, tid: tid)
    }
}

extension SpaceReport.Pool {
    fileprivate func cephStatistics(_ map: OSDMap) -> CephPoolStatistics {
        let copies = UInt64(map.pools[PoolID(id)]?.size ?? 0)
        var statistics = CephPoolStatistics(
            name, stored: stats.stored, used: stats.bytesUsed, objects: stats.objects, copies: stats.objects * copies,
            reads: (stats.rd ?? 0, (stats.rdBytes ?? 0) >> 10), writes: (stats.wr ?? 0, (stats.wrBytes ?? 0) >> 10))
        statistics.compression = stats.compression
        return statistics
    }
}
