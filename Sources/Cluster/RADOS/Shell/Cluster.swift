import Authentication
import ClusterMap
import Glibc
import Logging
import NIOCore
import Protocol
import Wire

/// A connection to a cluster. All its work happens on one event loop; the handle may be used from any thread.
///
/// Administrative calls are awaited (`pool(named:)`, `command`, `RADOSPool`). The data path goes through a
/// `PoolChannel` on the event loop.
public final class Cluster: Sendable {
    /// The event loop of the connection: code that uses channels runs there.
    public let loop: any EventLoop
    let state: NIOLoopBound<ClusterLoop>
    /// The background jobs that use this connection.
    package let jobs = PeriodicJobs()

    private init(loop: any EventLoop, state: NIOLoopBound<ClusterLoop>) { (self.loop, self.state) = (loop, state) }

    /// Connects to a cluster through any of its monitors and waits for the first map. `name` is how others see the
    /// client, for example `nbd@host:pid`; it is cut to the length that the protocol allows. Where keys are required,
    /// `key` authenticates the client, and `reloadedKey` reads it again from its source after it was refused. Runs on
    /// `loop`, or on its own thread. Throws ETIMEDOUT naming the monitors when none answers within `timeout`, and at
    /// once when all refuse.
    public static func connect(
        monitors: [Endpoint], name: String, key: Keyring.Entry? = nil,
        keyAgain reloadedKey: (@Sendable () -> Keyring.Entry?)? = nil,
        timeout: Duration = .seconds(ClientLimits.connectSeconds),
        on loop: (any EventLoop)? = nil, logger: Logger = Logger(label: "nacre.client")
    ) async throws(RADOSError) -> Cluster {
        guard !monitors.isEmpty else {
            throw RADOSError(errno: Errno.invalid, "no monitor was given: name at least one as host:port")
        }
        let own = loop == nil ? OwnEventLoop() : nil
        guard let loop = loop ?? own?.loop else { preconditionFailure("no event loop") }
        let entity = truncatedClientName(name)
        do {
            let state = try await loop.submit {
                NIOLoopBound(
                    ClusterLoop(
                        monitors: monitors, name: entity, key: key, reloadedKey: reloadedKey, on: loop, owning: own,
                        logger: logger),
                    eventLoop: loop)
            }.get()
            let cluster = Cluster(loop: loop, state: state)
            do {
                try await cluster.start(monitors, TimeAmount(timeout))
            } catch {
                await cluster.shutdown()
                throw error
            }
            return cluster
        } catch let error as RADOSError {
            throw error
        } catch {
            throw RADOSError(errno: Errno.timedOut, "\(error)")
        }
    }

    private func start(_ monitors: [Endpoint], _ timeout: TimeAmount) async throws {
        let state = state
        try await loop.flatSubmit { () -> EventLoopFuture<Void> in
            let started = state.value.start()
            let promise = state.value.loop.makePromise(of: Void.self)
            let limit = state.value.loop.scheduleTask(in: timeout) {
                let names = monitors.map(\.description).joined(separator: ", ")
                let report = state.value.lastReport.map { " (\($0))" } ?? ""
                promise.fail(
                    RADOSError(
                        errno: Errno.timedOut,
                        "no monitor answers at \(names)\(report): start one with `nacre up` or `nacre mon`, or name it with "
                            + "-m"))
            }
            started.whenComplete { result in
                limit.cancel()
                promise.completeWith(result)
            }
            return promise.futureResult
        }.get()
    }

    /// Ends the connection. Requests in flight may or may not have been executed; awaited ones fail, and so do later
    /// calls. Its own thread ends when the program has released this object and its pools.
    public func shutdown() async {
        let state = state
        try? await loop.flatSubmit { state.value.stop() }.get()
    }

    /// Lets the connection serve again when its address leaves the blocklist. It must keep no state of its own in the
    /// cluster: the client instances of its images stay fenced.
    package func outlastBlockedAddress() {
        loop.execute { [state] in state.value.objecter.outlastsBlockedAddress = true }
    }

    /// Lowers the number of requests that one PG may have in flight.
    package func limitRequestsInFlight(to count: Int) {
        precondition((1...ClientLimits.requestsInFlight).contains(count))
        loop.execute { [state] in state.value.objecter.window = count }
    }

    /// The newest map.
    public func map() async throws(RADOSError) -> OSDMap {
        let state = state
        guard let map = try? await loop.submit({ state.value.map }).get() else {
            throw RADOSError(errno: Errno.timedOut, "the connection to the cluster was closed")
        }
        return map
    }

    /// The cluster-wide client settings; empty before `followClientSettings`, and nil after `shutdown`.
    public func clientSettings() async -> DaemonSettings? {
        let state = state
        return try? await loop.submit { state.value.settings }.get()
    }

    /// Subscribes to the client settings for as long as `owner` exists.
    public func followClientSettings(for owner: some AnyObject & Sendable) {
        followClientSettings(for: owner) { _, _ in }
    }

    /// Calls `apply` on the event loop with the settings that are known, and after each change while `owner` exists.
    package func followClientSettings<Owner: AnyObject & Sendable>(
        for owner: Owner, _ apply: @escaping @Sendable (Owner, DaemonSettings) -> Void
    ) {
        let state = state
        loop.execute {
            let changed = { [weak owner] in if let owner { apply(owner, state.value.settings) } }
            state.value.subscribeToSettings(SettingsSubscriber(owner: owner, changed: changed))
            changed()
        }
    }

    /// The id of the connection's client instance, under which it can be blocklisted; 0 after `shutdown`.
    package var instance: UInt64 {
        get async {
            let state = state
            return (try? await loop.submit { state.value.objecter.client }.get()) ?? 0
        }
    }

    /// The pools, sorted by ID.
    public func pools() async throws(RADOSError) -> [Pool] { try await map().namedPools }

    /// The pool with this name, accessed through a namespace if one is given: objects in a namespace have names of
    /// their own. Throws ENOENT when there is no such pool.
    public func pool(named name: Name, namespace: Name = "") async throws(RADOSError) -> RADOSPool {
        let state = state
        let found = try? await loop.submit { () -> (Pool, PoolSlot)? in
            guard let pool = state.value.map?.pool(named: name), let slot = state.value.objecter.open(pool.id) else {
                return nil
            }
            return (pool, slot)
        }.get()
        guard let (pool, slot) = found else {
            throw RADOSError(
                errno: Errno.noEntry, "pool '\(name)' does not exist: create it with 'nacre pool create \(name)'")
        }
        return RADOSPool(pool: pool, namespace: namespace, slot: slot, loop: loop, state: state)
    }

    /// Sends a command to the monitors. A refusal is a reply with an errno; throws ETIMEDOUT when no monitor answers in
    /// time.
    public func command(
        _ words: [String], arguments: [String: String] = [:], input: Bytes = .empty, timeout: Duration = .seconds(30)
    ) async throws(RADOSError) -> CommandReply {
        let state = state
        let milliseconds = Int(
            timeout.components.seconds * 1000 + timeout.components.attoseconds / 1_000_000_000_000_000)
        do {
            return try await loop.flatSubmit {
                state.value.sendCommand(
                    words: words, arguments: arguments, input: input, timeoutMilliseconds: milliseconds)
            }.get()
        } catch let error as RADOSError {
            throw error
        } catch {
            throw RADOSError(errno: Errno.timedOut, "\(error)")
        }
    }

    /// The longest prefix that the protocol allows, not cut inside a character.
    private static func truncatedClientName(_ name: String) -> String {
        var name = name
        while name.utf8.count > OperationLimits.clientName { name.removeLast() }
        return name
    }
}

/// A pool of a connected cluster.
public final class RADOSPool: ObjectPool {
    /// The pool's name, with the namespace if there is one.
    public let name: Name
    /// The pool's number.
    public let id: PoolID
    /// The event loop of the cluster's connection.
    public let loop: any EventLoop
    private let poolName: Name
    /// The prefix of object names in storage: the namespace and a separator, or nothing. So objects are placed as in
    /// Ceph, which hashes both together.
    private let namespacePrefix: [UInt8]
    private let slot: PoolSlot
    let state: NIOLoopBound<ClusterLoop>
    /// The client instance that sends the requests; nil for the connection's own.
    private let instance: UInt64?
    public let namespace: Name

    init(
        pool: Pool, namespace: Name, slot: PoolSlot, loop: any EventLoop, state: NIOLoopBound<ClusterLoop>
    ) {
        instance = nil
        poolName = pool.name
        self.namespace = namespace
        name = namespace.isEmpty ? pool.name : Name("\(pool.name)/\(namespace)")
        namespacePrefix = namespace.isEmpty ? [] : Array(namespace.utf8) + [ObjectName.namespaceSeparator]
        id = pool.id
        self.slot = slot
        self.loop = loop
        self.state = state
    }

    private init(_ pool: RADOSPool, as run: UInt64) {
        (poolName, name, namespacePrefix, id) = (pool.poolName, pool.name, pool.namespacePrefix, pool.id)
        (slot, loop, state, namespace) = (pool.slot, pool.loop, pool.state, pool.namespace)
        self.instance = run
    }

    /// This pool, as accessed by another client instance on the same connection, which can be blocklisted separately.
    /// The caller chooses the ID at random, never 0.
    public func forInstance(_ client: UInt64) -> RADOSPool { RADOSPool(self, as: client) }

    public var level: FormatLevel {
        get async {
            let state = state
            return (try? await loop.submit { state.value.map?.level }.get()) ?? .oldest
        }
    }

    public func groupCount() async throws(RADOSError) -> UInt32 {
        let (state, slot) = (state, slot)
        guard let count = try? await loop.submit({ state.value.objecter.pool(slot)?.groupCount }).get() else {
            throw RADOSError(errno: Errno.noEntry, "pool '\(name)' was removed")
        }
        return count
    }

    @discardableResult
    public func perform(
        _ steps: [ObjectOperation], on object: ObjectName, in scope: SnapshotScope
    ) async throws(RADOSError) -> [Bytes] {
        let (state, slot, run) = (state, slot, instance)
        let object = try storageName(object)
        return try await awaitOutputs(
            loop.flatSubmit {
                state.value.perform {
                    state.value.objecter.submit(steps, on: object, in: slot, scope: scope, token: $0, as: run)
                }
            })
    }

    public func createSnapshot() async throws(RADOSError) -> SnapID {
        let reply = try await command(["osd", "pool", "selfmanaged-snap", "create"], ["namespace": namespace.text])
        guard let id = UInt64(String(reply.output)) else {
            throw RADOSError(errno: Errno.inputOutput, "the monitor's number of a snapshot cannot be read")
        }
        return SnapID(id)
    }

    public func removeSnapshot(_ snap: SnapID) async throws(RADOSError) {
        _ = try await command(["osd", "pool", "selfmanaged-snap", "rm"], ["snapid": "\(snap.rawValue)"])
    }

    public func blocklist(_ client: UInt64, seconds: UInt64) async throws(RADOSError) {
        let (state, name) = (state, "client.\(String(client, radix: 16))")
        // Skip the monitors if the client is already blocklisted for more than half of the requested time.
        let left = try? await loop.submit { state.value.map?.blocklist[client] }.get()
        if let end = left ?? nil, Double(end) > Double(time(nil)) + Double(seconds) / 2 { return }
        _ = try await command(["osd", "blocklist", "add"], ["client": name, "expire": "\(seconds)"])
        // A monitor sends the map before its reply, but that map may have been unusable.
        guard await isBlocklisted(client) else {
            throw RADOSError(errno: Errno.tryAgain, "the map that blocklists \(name) has not arrived: try again")
        }
    }

    public func isBlocklisted(_ client: UInt64) async -> Bool {
        let state = state
        return (try? await loop.submit { state.value.map?.isBlocklisted(client) }.get()) == true
    }

    /// Makes the OSDs use the present capabilities of the client's key. They otherwise keep those of its ticket for up to
    /// two hours.
    package func renewRights() async {
        loop.execute { [state] in state.value.requestTickets() }
        _ = try? await command(["version"], [:])
        _ = try? await loop.submit { [state] in state.value.restartSessions() }.get()
    }

    /// Sends a command about the pool to the monitors.
    package func command(
        _ words: [String], _ more: [String: String], input: Bytes = .empty,
        seconds: Int = Int(ClientLimits.administrativeSeconds)
    ) async throws(RADOSError) -> CommandReply {
        let state = state
        // The ID identifies the pool, since another pool may have its name by now. Only monitors of earlier releases
        // use the name.
        let arguments = more.merging(["pool": poolName.text, "poolid": "\(id)"]) { $1 }
        let reply: CommandReply
        do {
            reply = try await loop.flatSubmit {
                state.value.sendCommand(
                    words: words, arguments: arguments, input: input, timeoutMilliseconds: seconds * 1000)
            }.get()
        } catch let error as RADOSError {
            throw error
        } catch {
            throw RADOSError(errno: Errno.timedOut, "\(error)")
        }
        guard reply.errno == 0 else { throw RADOSError(errno: reply.errno, reply.message, isAnswer: true) }
        return reply
    }

    /// Executes the steps atomically, with a timeout for the reply.
    func perform(
        _ steps: [ObjectOperation], on object: ObjectName, seconds: Int64
    ) async throws(RADOSError) -> [Bytes] {
        let (state, slot, run) = (state, slot, instance)
        let object = try storageName(object)
        return try await awaitOutputs(
            loop.flatSubmit {
                state.value.perform(seconds: seconds) {
                    state.value.objecter.submit(steps, on: object, in: slot, token: $0, as: run)
                }
            })
    }

    public func client() async throws(RADOSError) -> UInt64 {
        if let instance { return instance }
        let state = state
        guard let client = try? await loop.submit({ state.value.objecter.client }).get() else {
            throw RADOSError(errno: Errno.timedOut, "the connection to the cluster was closed")
        }
        return client
    }

    public func list(
        from position: ListingPosition, prefix: Bytes, at snap: SnapID
    ) async throws(RADOSError) -> ObjectListing {
        try await list(from: position, prefix: prefix, in: SnapshotScope(snap: snap))
    }

    public func list(
        from position: ListingPosition, prefix: Bytes, changedSince snaps: SnapContext
    ) async throws(RADOSError) -> ObjectListing {
        try await list(from: position, prefix: prefix, in: SnapshotScope(snap: .none, context: snaps))
    }

    private func list(
        from position: ListingPosition, prefix: Bytes, in scope: SnapshotScope
    ) async throws(RADOSError) -> ObjectListing {
        while true {
            let count = try await groupCount()
            let seed = position.seed(of: count)
            let step = position.step(
                seed, of: count, in: id, prefix: Bytes(namespacePrefix + prefix.array), limit: OperationLimits.listing)
            do {
                let output = try await list(seed, step, in: scope)
                guard var part = try ObjectListing(decoding: output, of: seed, in: id, from: position) else { continue }
                if !namespacePrefix.isEmpty {
                    part.names = part.names.compactMap { ObjectName(Array($0.bytes.dropFirst(namespacePrefix.count))) }
                }
                return part
            } catch let error as RADOSError {
                // The PG was merged into another one meanwhile.
                guard error.errno == Errno.noEntry, !error.isAnswer else { throw error }
            } catch {
                throw RADOSError(errno: Errno.inputOutput, "a listing of pool '\(name)' cannot be read: \(error)")
            }
        }
    }

    private func list(_ seed: UInt32, _ step: ObjectOperation, in scope: SnapshotScope) async throws(RADOSError)
        -> Bytes
    {
        let (state, slot) = (state, slot)
        let outputs = try await awaitOutputs(
            loop.flatSubmit {
                state.value.perform {
                    state.value.objecter.submit(
                        step, onGroup: seed, in: slot, scope: scope, token: $0)
                }
            })
        return outputs.first ?? .empty
    }

    /// Sends an administrator's command to a placement group's primary, and returns its output. Waits while the PG has
    /// no primary.
    public func administer(_ command: PGCommand, group seed: UInt32) async throws(RADOSError) -> Bytes {
        let (state, slot) = (state, slot)
        let outputs = try await awaitOutputs(
            loop.flatSubmit {
                state.value.perform {
                    state.value.objecter.submit(.administer(command), onGroup: seed, in: slot, token: $0)
                }
            })
        return outputs.first ?? .empty
    }

    private func awaitOutputs(_ future: EventLoopFuture<OperationReply>) async throws(RADOSError) -> [Bytes] {
        let reply: OperationReply
        do {
            reply = try await future.get()
        } catch let error as RADOSError {
            throw error
        } catch {
            throw RADOSError(errno: Errno.timedOut, "\(error)")
        }
        guard case .done(let errno) = reply.outcome else {
            preconditionFailure("a request ended with \(reply.outcome)")
        }
        guard errno == 0 else {
            if !reply.isAnswer, errno == Errno.noEntry {
                throw RADOSError(errno: errno, "pool '\(name)' was removed")
            }
            // The OSD's description of the missing rights.
            let reason = errno == Errno.notPermitted ? reply.outputs.first.map { String($0) } : nil
            throw RADOSError(errno: errno, reason ?? RADOSError.text(errno), isAnswer: reply.isAnswer)
        }
        return reply.outputs
    }

    /// The object's name in storage. Throws ENAMETOOLONG.
    private func storageName(_ object: ObjectName) throws(RADOSError) -> ObjectName {
        guard !namespacePrefix.isEmpty else { return object }
        guard let name = ObjectName(namespacePrefix + object.bytes) else {
            throw RADOSError(
                errno: Errno.nameTooLong,
                "the object's name and that of the namespace have \(namespacePrefix.count - 1 + object.bytes.count) bytes: "
                    + "the limit is \(ObjectName.limit - 1)")
        }
        return name
    }

    /// How others see this client. Read it on the event loop.
    public var clientName: String { state.value.name }
    /// The id of the connection's own client instance, whichever instance this pool uses. Read it on the event loop.
    public var connection: UInt64 { state.value.objecter.client }

    /// A channel to the pool for the data path. Call this on the event loop; the receiver is kept until the channel is
    /// closed.
    public func channel(for receiver: any ReplyReceiver) -> PoolChannel {
        PoolChannel(
            cluster: state.value, slot: slot, namespacePrefix: namespacePrefix,
            owner: state.value.addReceiver(receiver),
            instance: instance)
    }
}

/// Sends requests to a pool, and matches replies to them by token. Confined to the event loop of the cluster's
/// connection.
public final class PoolChannel {
    private let cluster: ClusterLoop
    private let slot: PoolSlot
    private let namespacePrefix: [UInt8]
    private let owner: UInt32
    private let instance: UInt64?
    /// The last value of `isUsable`.
    private var usability: (epoch: Epoch, isUsable: Bool)?

    init(cluster: ClusterLoop, slot: PoolSlot, namespacePrefix: [UInt8], owner: UInt32, instance: UInt64?) {
        self.instance = instance
        self.namespacePrefix = namespacePrefix
        self.cluster = cluster
        self.slot = slot
        self.owner = owner
    }

    /// Submits a compound request. `ReplyReceiver.received` is called with the token, perhaps before this returns.
    /// Requests on one object are executed in the order of submission, over all channels of the cluster. Urgent ones
    /// are not queued behind others, see `Objecter.submit`.
    public func submit(
        _ steps: [ObjectOperation], on object: ObjectName, scope: SnapshotScope = .head, token: UInt64,
        isUrgent: Bool = false
    ) {
        cluster.objecter.submit(
            steps, on: storageName(object), in: slot, scope: scope, token: RequestToken(owner: owner, value: token),
            isUrgent: isUrgent, as: instance)
    }

    /// Callers ensure that object names fit together with the namespace's name.
    private func storageName(_ object: ObjectName) -> ObjectName {
        guard !namespacePrefix.isEmpty else { return object }
        guard let name = ObjectName(namespacePrefix + object.bytes) else {
            preconditionFailure("object name of \(object.bytes.count) bytes in a namespace")
        }
        return name
    }

    /// See `Objecter.cancel`.
    package func cancel(where isAbandoned: (UInt64) -> Bool) -> Bool {
        cluster.objecter.cancel { $0.owner == owner && isAbandoned($0.value) }
    }

    /// True while the pool's requests need an OSD that this client cannot reach, and another gateway may.
    package var isCutOff: Bool { cluster.unreachable.isCutOff(from: slot) }

    /// See `Objecter.hasCapacity`.
    public var hasRoom: Bool { cluster.objecter.hasCapacity(in: slot) }

    /// False if the known map lacks the pool, or blocklists the client instance.
    package var isUsable: Bool {
        if let usability, usability.epoch == cluster.epoch { return usability.isUsable }
        let isUsable =
            cluster.objecter.pool(slot) != nil
            && cluster.map?.isBlocklisted(instance ?? cluster.objecter.client) == false
        usability = (cluster.epoch, isUsable)
        return isUsable
    }

    /// Registers `handler` for events of the watch with `cookie` on an object. No other watch of this client may have
    /// the same cookie. Notifications to watches without a handler are acknowledged with an empty reply.
    public func listen(cookie: UInt64, on object: ObjectName, _ handler: @escaping (WatchUpdate) -> Void) {
        cluster.listen(cookie: cookie, on: storageName(object), in: slot, handler)
    }

    /// Unregisters the handler that was passed to `listen`.
    public func stopListening(cookie: UInt64) { cluster.stopListening(cookie: cookie) }

    /// Closes the channel; later replies are dropped.
    public func close() { cluster.removeReceiver(owner) }
}
