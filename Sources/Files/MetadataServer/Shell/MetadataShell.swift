import Authentication
import CephSession
import CephWire
import ClusterMap
import Glibc
import Logging
import NIOCore
import NIOPosix
import Protocol
import RADOS
import Reports
import SecureTransport
import Wire

/// Connects a `MetadataCore` to clients, OSDs and monitors. Confined to the event loop of the cluster's connection.
final class MetadataShell: @unchecked Sendable {
    let cluster: Cluster
    let logger: Logger
    private(set) var core: MetadataCore!
    private(set) var listener: CephListener!
    private let ended: () -> Void
    private(set) var isStopped = false

    /// Nil until the server is listening.
    var identity: FileSystemRecord.Server?
    var beacons = BeaconState()
    /// The pools of the file system; nil while the server is a standby.
    var pools: (metadata: PoolChannel, data: PoolChannel, dataPool: RADOSPool)?
    private var callbacks: [UInt64: (Int32, [Bytes]) -> Void] = [:]
    private var lastToken: UInt64 = 0
    private var ticker: RepeatedTask?
    private var (isTurnDue, isTurnScheduled) = (false, false)

    /// How long an evicted client stays blocklisted.
    private static let blocklistSeconds = 7 * 86_400

    init(on cluster: Cluster, nonce: UInt32, limits: ServerLimits, logger: Logger, ended: @escaping () -> Void) {
        (self.cluster, self.logger, self.ended) = (cluster, logger, ended)
        core = MetadataCore(environment: self, limits: limits)
        listener = CephListener(
            of: CephDaemon(.metadata, nonce: nonce, seals: true), authenticator: self, owner: self, on: cluster.loop,
            logger: logger)
    }

    /// The handshake includes the rank, so connections wait in the backlog until the server has a rank.
    func listen(host: String, port: UInt16) -> EventLoopFuture<UInt16> {
        listener.listen(host: host, port: port, accepts: false).map { [self] in listener.port ?? port }
    }

    /// Succeeds when the monitors have accepted the first beacon.
    func begin(as server: FileSystemRecord.Server) -> EventLoopFuture<Void> {
        identity = server
        ticker = cluster.loop.scheduleRepeatedTask(initialDelay: .zero, delay: .milliseconds(100)) { [self] _ in
            handle { core.tick() }
        }
        return sendBeacon()
    }

    /// Closes all connections and notifies the monitors. Waits at most a second for their reply.
    func stop() -> EventLoopFuture<Void> {
        halt()
        core.shutdown()
        (callbacks, listener.admitsClients) = ([:], false)
        guard let identity else { return cluster.loop.makeSucceededVoidFuture() }
        let input = core.beacon(of: identity).json()
        return cluster.loop.makeFutureWithTask { [cluster] in
            _ = try? await cluster.command(MetadataBeacon.words, input: input, timeout: .seconds(1))
        }.always { [self] _ in listener = nil }
    }

    private func halt() {
        guard !isStopped else { return }
        isStopped = true
        ticker?.cancel()
        listener.shutdown()
        pools?.metadata.close()
        pools?.data.close()
        ended()
    }

    /// Passes an event to the core. `endTurn` runs once, after all events that are ready on the loop.
    func handle(_ event: () -> Void) {
        guard !isStopped else { return }
        event()
        guard !isTurnDue else { return }
        isTurnDue = true
        cluster.loop.execute { [self] in
            if !isStopped { core.endTurn() }
            isTurnDue = false
            if !isStopped { listener.flush() }
        }
    }

    /// Runs asynchronous work, and passes its result to the core.
    func call<Value: Sendable>(
        _ work: @escaping @Sendable () async throws -> Value, then done: @escaping (Result<Value, any Error>) -> Void
    ) {
        cluster.loop.makeFutureWithTask(work).assumeIsolated().whenComplete { [self] result in handle { done(result) } }
    }

    func after(_ delay: TimeAmount, _ action: @escaping () -> Void) {
        cluster.loop.assumeIsolated().scheduleTask(in: delay) { [self] in handle(action) }
    }

    private func submit(
        _ steps: [ObjectOperation], on name: ObjectName, to channel: PoolChannel?, scope: SnapshotScope, isUrgent: Bool,
        then done: @escaping (Int32, [Bytes]) -> Void
    ) {
        guard !isStopped else { return }
        lastToken += 1
        callbacks[lastToken] = done
        channel?.submit(steps, on: name, scope: scope, token: lastToken, isUrgent: isUrgent)
    }
}

extension MetadataShell: ServerEnvironment {
    var nowMilliseconds: UInt64 { NIODeadline.now().uptimeNanoseconds / 1_000_000 }

    var wallNanoseconds: UInt64 {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return UInt64(time.tv_sec) * 1_000_000_000 + UInt64(time.tv_nsec)
    }

    func random() -> UInt64 { .random(in: 1 ... .max) }
    func log(_ line: String) { logger.notice("\(Text.clean(line))") }

    func fail(_ reason: String) {
        if !isStopped { logger.error("the metadata server starts anew: \(reason)") }
        halt()
    }

    func send(_ message: CephMessage, to connection: SessionID) { listener.send(message, to: connection) }
    func close(_ connection: SessionID) { listener.close(connection) }
    func setReading(_ isReading: Bool, from connection: SessionID) { listener.setReading(isReading, from: connection) }

    /// Requests for the log and the table are urgent, so they do not queue behind purges and clones.
    func perform(_ steps: [ObjectOperation], onMetadata object: String, then done: @escaping (Int32, [Bytes]) -> Void) {
        submit(
            steps, on: ObjectName(object), to: pools?.metadata, scope: .head,
            isUrgent: object.hasPrefix("log") || object.hasPrefix("table"),
            then: done)
    }

    func perform(_ steps: [ObjectOperation], onData object: DataObject, then done: @escaping (Int32, [Bytes]) -> Void) {
        let scope = SnapshotScope(snap: object.snap, context: object.context)
        submit(steps, on: ObjectName(object.fullName), to: pools?.data, scope: scope, isUrgent: false, then: done)
    }

    func listData(
        from position: ListingPosition, prefix: String, at snap: SnapID,
        then done: @escaping (Int32, [ObjectName], ListingPosition?) -> Void
    ) {
        call { [pool = pools?.dataPool] in
            try await pool?.list(from: position, prefix: Bytes(prefix), at: snap)
        } then: { result in
            guard case .success(let listing?) = result else { return done(EIO, [], nil) }
            done(0, listing.names, listing.next)
        }
    }

    func call(
        rank: Int, _ command: String, _ arguments: [String: String],
        then done: @escaping (MetadataBeacon.CommandResult) -> Void
    ) {
        let all = arguments.merging(["vol_name": core.fileSystem?.name.text ?? "", "rank": "\(rank)", "words": command])
        {
            $1
        }
        call { [cluster] in
            try await cluster.command(MetadataBeacon.callCommand, arguments: all, timeout: .seconds(55))
        } then: { result in
            switch result {
            case .success(let reply):
                done(
                    .init(
                        id: 0, errno: reply.errno, message: reply.message, report: try? CephReport(json: reply.output)))
            case .failure(let error):
                done(.init(id: 0, errno: ETIMEDOUT, message: "rank \(rank) has not answered: \(error)"))
            }
        }
    }

    /// The kernel of a live host accepts or refuses the connection, even if the server hangs.
    func probeHost(of address: CephAddress, then done: @escaping (Bool) -> Void) {
        let bootstrap = ClientBootstrap(group: cluster.loop).connectTimeout(.seconds(2))
        guard let target = try? SocketAddress(ipAddress: address.host.description, port: Int(address.port)) else {
            return
        }
        bootstrap.connect(to: target).assumeIsolated().whenComplete { [self] result in
            switch result {
            case .success(let channel):
                channel.close(promise: nil)
                handle { done(false) }
            case .failure(ChannelError.connectTimeout): handle { done(true) }
            case .failure(let error): handle { done((error as? IOError)?.errnoCode == EHOSTUNREACH) }
            }
        }
    }

    func createSnap(then done: @escaping (UInt64?) -> Void) {
        call { [pool = pools?.dataPool] in
            try await pool?.createSnapshot().rawValue
        } then: {
            done((try? $0.get()) ?? nil)
        }
    }

    func removeSnap(_ id: UInt64, then done: @escaping (Bool) -> Void) {
        call { [pool = pools?.dataPool] in
            try await pool?.removeSnapshot(SnapID(id)) != nil
        } then: {
            done((try? $0.get()) ?? false)
        }
    }

    func blocklist(_ address: CephAddress, then done: @escaping (UInt32) -> Void) {
        call { [cluster] () -> OSDMap? in
            // Do not blocklist an address without a nonce, which would fence all clients on its host.
            guard CephInstance.names(address), CephInstance.number(of: address) != nil else {
                return try await cluster.map()
            }
            let arguments = ["client": address.description, "expire": "\(Self.blocklistSeconds)"]
            let reply = try await cluster.command(["osd", "blocklist", "add"], arguments: arguments),
                map = try await cluster.map()
            guard reply.errno == 0 else { throw RADOSError(errno: reply.errno, reply.message) }
            return map.refuses(address) ? map : nil
        } then: { [self] result in
            if case .success(let map?) = result {
                adopt(map)
                return done(map.epoch.rawValue)
            }
            if case .failure(let error) = result { log("cannot blocklist \(address) yet: \(error)") }
            after(.seconds(1)) { [self] in blocklist(address, then: done) }
        }
    }

    func isBlocklisted(_ address: CephAddress) -> Bool { beacons.map?.refuses(address) == true }

    var level: FormatLevel { beacons.map?.level ?? .oldest }

    func requestTurn() {
        guard !isTurnScheduled else { return }
        isTurnScheduled = true
        after(.microseconds(100)) { [self] in isTurnScheduled = false }
    }
}

extension MetadataShell: ReplyReceiver {
    func received(_ reply: OperationReply, token: UInt64) {
        guard let done = callbacks.removeValue(forKey: token), case .done(let errno) = reply.outcome else { return }
        guard reply.isAnswer else {
            // Defer the failure, because this may run inside `submit`.
            return after(.zero) { [self] in fail(errno == ENOENT ? "its pools were removed" : RADOSError.text(errno)) }
        }
        handle { if errno == Errno.blocklisted { fail("it has been replaced") } else { done(errno, reply.outputs) } }
    }
}

extension MetadataShell: CephListenerOwner {
    func opened(_ session: SessionID, by client: CephClient) {
        let capability = client.authenticatedPeer.map { $0.capabilities.texts[.osd] ?? "" } ?? "allow *"
        handle { core.opened(session, by: client, capability: capability) }
    }

    func received(_ message: CephMessage, from session: SessionID) { handle { core.received(message, from: session) } }
    func acknowledged(_ sequence: UInt64, by session: SessionID) { core.acknowledged(sequence, by: session) }
    func closed(_ session: SessionID) { handle { core.closed(session) } }
    func wantsFlush() { handle {} }
}

extension MetadataShell: CephAuthenticator {
    var admitsUnauthenticated: Bool { !beacons.requiresAuth }

    /// MDS tickets use the format of OSD tickets. Their `osd` field holds the `mds` capability.
    func admission(for label: Bytes) -> Admission? {
        var admission = beacons.keys.flatMap { Ticket(opening: label, for: .osd, $0) }?.admission(to: .osd)
        admission?.peer.generation = Ticket.generation(of: label)
        return admission
    }

    func isStillValid(_ peer: AuthenticatedPeer) -> Bool { peer.generation.flatMap { beacons.keys?[$0] } != nil }

    func lastReceived(from client: UInt64, cookie: UInt64) -> UInt64? {
        core.lastReceived(from: client, cookie: cookie)
    }
}

extension OSDMap {
    /// Whether the OSDs refuse the Ceph client at this address.
    func refuses(_ address: CephAddress) -> Bool {
        CephInstance.number(of: address).map(isBlocklisted) == true
            || address.host.numeric.map { host in blockedAddresses.keys.contains { $0.contains(host) } } == true
    }
}
