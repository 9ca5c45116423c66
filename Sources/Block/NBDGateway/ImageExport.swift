import NBD
import NIOCore
import Protocol
import RADOS
import RBD
import Synchronization
import Wire

/// An RBD image as an NBD export, shared by the connections of one `Writer`. Confined to the event loop on which the image
/// was opened.
///
/// The image provides what NBD requires of an export:
/// - Order: overlapping requests, from any connection, are executed in the order of their calls, because requests on
///   one object are. Changes of a failed connection that were sent continue, and a client's repetitions on another
///   connection come after them.
/// - Durability: an answered change is replicated and durable. So a flush has nothing to wait for, FUA costs nothing,
///   and several connections (or gateways) see the same disk.
public final class ImageExport: Export, SharedDisk, @unchecked Sendable {
    /// Connections with the same key share a handle.
    struct Key: Hashable, Sendable {
        let identity: ImageIdentity
        /// See `FoundImage.pinnedID`.
        let pinnedID: String?
        /// Nil for connections that only read.
        var writer: Writer?
    }

    let spec: ImageSpec
    let key: Key
    let image: ImageSession<ExportReply>
    private let isDetached: Bool
    private var connections = ExportClients()
    /// The clients that are devices of `rbd device map`.
    private var devices: Set<String> = []
    /// The number of connections that have sent a change.
    private var writers = 0
    /// True from when the last writer leaves until the image is released, or another writer joins. It is never true
    /// while there are writers.
    private var isReleaseDue = false
    /// True if the export accepts only one connection at a time.
    private let isSingleConnection: Bool
    let limits: ExportLimits
    /// Set if changes wait for space.
    private var waiting: WaitingWrites?
    private(set) var takeovers = TakeoverCount()
    /// Drops dead clients once another writer has the image.
    private var sweep: RepeatedTask?
    private let isUnblocked = Atomic(false)
    private let gateway: GatewayContext
    private let use: LoopActivity
    private let closed: @Sendable () async -> Void
    private let processes = ClientProcesses()

    private static let sweepInterval = TimeAmount.seconds(5)
    /// For how long a refused write is reported.
    private static let refusalNanoseconds: UInt64 = 60_000_000_000

    /// Call this on the image's event loop. `closed` is called when the image is closed.
    init(
        _ found: FoundImage, key: Key, image: ImageSession<ExportReply>, isSingleConnection: Bool,
        at shared: SharedImage,
        of gateway: GatewayContext, closed: @escaping @Sendable () async -> Void
    ) {
        (spec, isDetached, limits, use) = (found.spec, found.isDetached, shared.limits, shared.loop.use)
        (self.key, self.image, self.isSingleConnection) = (key, image, isSingleConnection)
        (self.gateway, self.closed) = (gateway, closed)
        image.enableDelegatedCommands()
        image.useParentCache(gateway.parentCache)
        image.objectLister = { store, info in try? await DataObjects(store).objectsToDiscard(of: info) }
        image.onClientRequest = { [weak self] in self?.respond($0) ?? ServedClients() }
        image.onLoss = { [weak self] in self?.handleLostOwnership() }
        // A newer connection of the device has replaced this one. If the device still uses this one, it reconnects with
        // a higher connection number.
        image.onSuperseded = { [weak self] in self?.disconnectAll() }
    }

    /// Prepares for a new connection. If the client asks to wait for space, this applies to all connections of the
    /// export from now on.
    func prepareForClient(_ peer: String, isDevice: Bool, waitsForSpace: Bool) async {
        guard isDevice || waitsForSpace else { return }
        try? await image.loop.submit { [self] in
            if isDevice { devices.insert(peer) }
            if waitsForSpace { waitForSpace() }
        }.get()
    }

    /// From now on, changes wait for space. Call this on the loop.
    func waitForSpace() {
        guard waiting == nil else { return }
        waiting = WaitingWrites(image)
        // On shutdown, disconnect the clients, so that they resend the waiting writes to the next gateway.
        waiting?.onProbe = { [weak self, gateway] in
            if gateway.isStopping, !gateway.isHandingOver { self?.disconnectAll() }
        }
    }

    /// Does what a device asks for with a description, and returns what it learns. Call this on the loop.
    func answer(_ device: DeviceQuery) -> [String] {
        let isEarlier = device.connection.replaces(key.writer?.connection)
        // A session that has lost the image never writes again, so the device must reconnect.
        if isEarlier, device.isClosed { disconnectAll() }
        return (isWaitingForSpace ? ["waits for space"] : [])
            + (device.opensReserve && waiting?.openReserve() == true ? ["has a reserve"] : [])
            + (isEarlier && image.isDisplaced ? [DeviceQuery.displaced] : [])
    }

    /// The host of this NVMe path has confirmed a takeover.
    func pathTookOver() {
        guard takeovers.record(of: image.info.id, at: .now()) else { return }
        gateway.record("\(clients.first ?? "a path") keeps taking it back: two machines may have one NQN", about: spec)
    }

    /// A change that is being tried again appears twice. Read this on the loop.
    var unansweredChanges: [UnansweredChange] {
        var changes = waiting?.changes ?? []
        for change in image.unfinishedChanges {
            let effect: UnansweredChange.Effect =
                change.data.map { .write($0) } ?? .zeroes(length: change.length, noHole: change.keepsSpace)
            switch change.reply {
            case .change(let reply): changes.append(UnansweredChange(effect, reply: reply))
            case .waiting(let write): changes.append(UnansweredChange(effect, reply: write.reply))
            case .read, .status: break
            }
        }
        return changes
    }

    /// The state for the gateway's successor. From now on, closing leaves the image reserved. Call this on the loop.
    func handOver() -> HandedExport? {
        connections.markHandedOver()
        return HandedExport(self)
    }

    /// Takes the place of an export of the gateway's predecessor, before any client joins.
    func succeed(_ former: HandedSession, until deadline: NIODeadline) async throws {
        try await image.loop.submit { [self] in connections.markHandedOver() }.get()
        let inheritance = try await image.succeed(former, until: deadline)
        if inheritance == .rolledBack {
            gateway.record(
                "it was rolled back while the gateway restarted: I/O of its former clients fails", about: spec)
        }
        // The header knows whether a device was displaced, or has only continued on a newer connection.
        if inheritance.isLoss, key.writer?.connection != nil {
            throw OpenFailure(.refused, "this connection of a device no longer owns '\(spec)'")
        }
    }

    /// The addresses of the NBD clients that use the export, one for each connection. Read it on the event loop.
    package var clients: [String] { connections.names }
    var closedAtRestart: [String] { connections.closedAtRestart }
    /// True if a write has recently failed because these clients are not allowed to write.
    var isRefusingWrites: Bool { image.timeSinceRefusal.map { $0 < Self.refusalNanoseconds } ?? false }
    var isWaitingForSpace: Bool { waiting?.isWaiting ?? false }

    public var loop: (any EventLoop)? { image.loop }
    public var size: UInt64 { image.size }
    public var description: ExportDescription {
        var description = Self.description(
            of: spec, key.identity, pinnedID: key.pinnedID, size: size, isReadOnly: key.writer == nil,
            isDetached: isDetached,
            snapshots: image.info.header.snapshots)
        if isSingleConnection { description.features.remove(.multipleConnections) }
        return description
    }

    /// The description that clients get of an image, or of a snapshot, which is always read-only. Devices read the parts of
    /// its summary after the semicolons, see `ExportProperties`.
    static func description(
        of spec: ImageSpec, _ identity: ImageIdentity, pinnedID: String?, size: UInt64, isReadOnly: Bool,
        isDetached: Bool, snapshots: [ImageSnapshot], deviceNotes: [String] = []
    ) -> ExportDescription {
        let notes =
            deviceNotes.map { "; \($0)" }.joined() + (pinnedID.map { "; id \($0)" } ?? "")
            + (isDetached ? "; attachment removed" : "")
        return ExportDescription(
            name: spec.description,
            summary:
                "RBD image \(spec), replicated and durable before every reply\(notes); takes options; identity \(identity)",
            size: size, isReadOnly: isReadOnly || spec.snapshot != nil,
            features: [.trim, .writeZeroes, .fastZero, .multipleConnections],
            contexts: ImageContext.contexts(of: spec, snapshots))
    }

    public func read(offset: UInt64, length: Int, reply: PendingReply) {
        guard limits.gate == nil else {
            return limits.throttle(isRead: true, length: UInt64(length), for: reply) { [image] waited in
                image.withPriorWait(limits: waited) { image.read(offset: offset, length: length, reply: .read(reply)) }
            }
        }
        image.read(offset: offset, length: length, reply: .read(reply))
    }

    public func write(offset: UInt64, data: Bytes, fua: Bool, reply: PendingReply) {
        guard limits.gate == nil, waiting == nil else {
            return throttleChange(.write(data), offset, UInt64(data.count), bytes: UInt64(data.count), reply) {
                [image] in
                image.write(offset: offset, data: data, reply: $0)
            }
        }
        image.write(offset: offset, data: data, reply: .change(reply))
    }

    /// Executes a change as soon as the rate limits allow, if its client is still connected. `bytes` is charged to the
    /// limits.
    private func throttleChange(
        _ request: UnansweredChange.Effect, _ offset: UInt64, _ length: UInt64, bytes: UInt64, _ reply: PendingReply,
        _ submit: @escaping (ExportReply) -> Void
    ) {
        if let waiting, limits.gate == nil {
            return waiting.begin(request, on: offset..<offset + length, reply, submit)
        }
        limits.throttle(isRead: false, length: bytes, for: reply) { [image, waiting] waited in
            guard reply.isAwaited else { return reply.fail(.inputOutput) }
            image.withPriorWait(limits: waited) {
                waiting?.begin(request, on: offset..<offset + length, reply, submit) ?? submit(.change(reply))
            }
        }
    }

    public func flush(reply: PendingReply) {
        image.flush(reply: .change(reply))
    }

    public func trim(offset: UInt64, length: UInt64, fua: Bool, reply: PendingReply) {
        // A request that transfers no data counts towards IOPS limits only.
        throttleChange(.zeroes(length: length, noHole: false), offset, length, bytes: 0, reply) { [image] in
            image.discard(offset: offset, length: length, reply: $0)
        }
    }

    public func writeZeroes(offset: UInt64, length: UInt64, options: ZeroOptions, reply: PendingReply) {
        let keepsSpace = options.contains(.noHole)
        // Keeping the space requires writing the zeros, which is no faster than a write.
        if keepsSpace, options.contains(.fast) { return reply.fail(.notSupported) }
        let request = UnansweredChange.Effect.zeroes(length: length, noHole: keepsSpace)
        throttleChange(request, offset, length, bytes: keepsSpace ? length : 0, reply) { [image] in
            image.writeZeroes(offset: offset, length: length, keepsSpace: keepsSpace, reply: $0)
        }
    }

    public func status(of context: ExportContext, offset: UInt64, length: UInt64, isOne: Bool, reply: StatusReply) {
        let context = ImageContext(context)
        image.ask(context.query, offset: offset, length: length, isOne: isOne, reply: .status(reply, context))
    }

    // MARK: Clients

    public func joined(by client: ExportClient) {
        connections.add(client)
        use.clientsDidChange(self)
        Task { [processes, name = client.name] in await processes.addClient(name) }
        image.isUsed(by: clients)
        // This client has opened the export after its last writer left, but before it was closed.
        releaseIfDue()
    }

    public func left(by client: ExportClient) {
        connections.remove(client)
        if !devices.isEmpty, !clients.contains(client.name) { devices.remove(client.name) }
        use.clientsDidChange(self)
        image.isUsed(by: clients)
    }

    public func writerJoined() {
        writers += 1
        isReleaseDue = false
    }

    /// Releases ownership of the image when the last writer leaves, so that remaining readers do not block other hosts.
    /// If no client remains, the image is closed anyway.
    public func writerLeft() {
        assert(writers > 0 && !isReleaseDue, "more writers leave '\(spec)' than have joined")
        writers -= 1
        isReleaseDue = writers == 0
        if connections.all.count > 1 { releaseIfDue() }
    }

    private func releaseIfDue() {
        if isReleaseDue, !connections.hasLostClient, !gateway.isStopping { image.release() }
        isReleaseDue = false
    }

    public func connectionLost(_ connection: ConnectionID, hasAsked: Bool) {
        connections.connectionLost(hasAsked: hasAsked)
        // The connection may have ended while it handled a reply.
        image.loop.execute { [self] in
            limits.cancelAbandonedRequests()
            image.cancelAbandonedRequests()
        }
    }

    /// Another writer has the image, or nobody may write.
    private func handleLostOwnership() {
        sweep =
            sweep
            ?? image.loop.scheduleRepeatedTask(initialDelay: .zero, delay: Self.sweepInterval) { [weak self] _ in
                _ = self?.respond(.dropDead)
                self?.disconnectIfUnblocked()
            }
    }

    /// Lets the clients reconnect to a new session, once the gateway's address has left the blocklist.
    private func disconnectIfUnblocked() {
        guard image.isBlocklisted, !connections.all.isEmpty else { return }
        Task { if await hasOutlastedBlockedAddress() { image.loop.execute { self.disconnectAll() } } }
    }

    /// This stays true when the next session fences this one.
    func hasOutlastedBlockedAddress() async -> Bool {
        if await image.hasOutlastedBlockedAddress() { isUnblocked.store(true, ordering: .relaxed) }
        return isUnblocked.load(ordering: .relaxed)
    }

    private func respond(_ request: ClientRequest) -> ServedClients {
        let selected = connections.select(for: request)
        let served = ServedClients(
            selected.map { .init(name: $0.name, tracksSize: $0.tracksSize || devices.contains($0.name)) },
            isEnding: request != .list && selected.count == connections.all.count)
        guard request != .list else { return served }
        for client in served.clients {
            let reason = request == .dropDead ? "its machine does not answer" : "an administrator has asked for it"
            gateway.record("\(client.name) was dropped, because \(reason)", about: spec)
        }
        for client in selected { client.disconnect() }
        return served
    }

    private func disconnectAll() { for client in connections.all { client.disconnect() } }

    /// The error for a client that wants exclusive use of the image.
    var busyFailure: OpenFailure {
        get async {
            let users = (try? await image.loop.submit { [self] in clients.joined(separator: ", ") }.get()) ?? ""
            return OpenFailure(
                .refused,
                """
                '\(spec)' is in use by \(users.isEmpty ? "another client" : users): this gateway allows one client at \
                a time
                """)
        }
    }

    package func isGone() async -> Bool {
        if await hasOutlastedBlockedAddress() { return true }
        return (try? await image.loop.submit { [image] in image.isRemoved || image.isDisplaced }.get()) ?? false
    }

    package func close() async {
        let departure = try? await image.loop.submit { [self] in
            sweep?.cancel()
            limits.remove(image)
            return connections.departure
        }.get()
        var isClean = !gateway.isStopping && departure != .handedOver
        // If a virtual machine was killed, its memory is gone, and a machine started in its place has to read
        // everything again.
        if isClean, departure != .clean { isClean = await processes.haveEnded() }
        await image.close(tookLeave: isClean, wasDropped: departure == .dropped)
        await closed()
    }
}
