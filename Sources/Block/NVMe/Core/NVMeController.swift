import NBD
import Wire

/// What a controller needs from its shell. No method calls the controller before it returns.
package protocol ControllerEnvironment: AnyObject {
    /// Schedules a call of `resume`.
    func requestTurn()
    /// Fetches the host's entries, and passes them to `discovered`.
    func discover()
    /// The same for `polled`. The host has been told of these subsystems.
    func pollDiscovery(known: Set<String>)
    /// Counts the data of a thin disk, and passes the result to `counted`.
    func countUsage(slot: Int)
    /// Closes the export, and then calls `exportDidClose`.
    func closeExport()
    /// All queues have ended. There is a reason unless the host has closed a connection.
    func controllerDidEnd(reason: String?)
}

/// One host's association with a subsystem: its queues, its admin commands and its lifetime. No I/O.
///
/// The export hears of an end only in `resume`, because the export itself may have caused it.
package final class NVMeController: CommandSet, PathController {
    private let id: UInt16
    private let subsystem: String
    private let environment: any ControllerEnvironment
    private let admin: QueuePair
    /// Nil for a discovery controller. It stops serving at a reset, a shutdown or the end.
    private let namespace: Namespace?
    /// The I/O queues, by id minus one. Only one that has ended when it was idle is replaced. All have ended unless the namespace is serving.
    private var queues = [QueuePair?](repeating: nil, count: NVMeLimits.ioQueues)
    private var properties = ControllerProperties()
    private var events = AsyncEvents()
    private var discovery: DiscoveryLog
    private var keepAliveMilliseconds: UInt32
    private var silentSeconds = 0
    private var shutdownSeconds = 0
    private var pathChanges = 0
    private var hasNamespaceChanged = false
    /// True exactly if the admin queue has ended.
    private var isEnded = false

    /// Accepts the Connect command of an admin queue. Without an admission, it is a discovery controller.
    package init(
        _ request: ConnectRequest, on admin: QueuePair, id: UInt16, serving admission: Admission?,
        connection: ConnectionID,
        isEncrypted: Bool, environment: any ControllerEnvironment
    ) {
        (subsystem, keepAliveMilliseconds) = (request.subsystem, request.keepAliveMilliseconds)
        (self.id, self.admin, self.environment) = (id, admin, environment)
        namespace = admission.map { Namespace($0, connection: connection) }
        discovery = DiscoveryLog(requiresTLS: isEncrypted)
        admin.accept(request, controller: id, commands: self)
        Invariants.register(self)
    }

    // MARK: Events of the shell

    /// Begins to use the export. This must be the first event.
    package func start(peer: String, isSilent: @escaping () -> Bool) {
        namespace?.path?.attach(self)
        namespace?.join(
            as: ExportClient(name: peer, tracksSize: true, handoverObstacle: "NVMe", isSilent: isSilent) { self.end() })
    }

    /// Answers the Connect command of an I/O queue, and returns whether it has succeeded.
    package func add(_ queue: QueuePair, _ request: ConnectRequest) -> Bool {
        let index = Int(request.queueID) - 1
        guard let namespace, namespace.isServing else {
            queue.refuse(request.slot, .unknownController)
            return false
        }
        guard properties.state == .ready, queues[index]?.isEnded != false else {
            queue.refuse(request.slot, ConnectRefusal(.sequenceError))
            return false
        }
        (queues[index], silentSeconds) = (queue, 0)
        queue.accept(request, controller: id, commands: IOCommands(queue, namespace, of: self))
        return true
    }

    package func resume() {
        namespace?.refresh()
        if namespace?.leave() == true { environment.closeExport() }
    }

    /// A second has passed. Time in which the server does not run is not held against the host.
    package func tick() {
        if properties.state == .shuttingDown { shutdownSeconds += 1 }
        if shutdownSeconds >= NVMeLimits.shutdownSeconds { properties.completeShutdown() }
        if !updateAccess(), let namespace, namespace.isInaccessible, namespace.isServing, namespace.outstanding > 0 {
            // The host would wait for its timeout before it tries another path.
            return end(reason: "its requests wait for an OSD that this gateway cannot reach")
        }
        if events.enabled & AsyncEvents.Event.discoveryChanged.rawValue != 0, let known = discovery.tick() {
            environment.pollDiscovery(known: known)
        }
        silentSeconds += 1
        // No data depends on this timeout, so a busy host gets twice its time.
        let timeout = 2 * ((Int(keepAliveMilliseconds) + 999) / 1000)
        let limit = timeout > 0 ? timeout : namespace?.isServing == true ? Int.max : NVMeLimits.idleSeconds
        if silentSeconds > limit { end(reason: "it has sent no Keep Alive command for \(limit) s") }
    }

    /// Tells the host if the path has become inaccessible, or accessible again. Returns true if so.
    @discardableResult
    func updateAccess() -> Bool {
        guard namespace?.updateAccess() == true else { return false }
        stateDidChange()
        return true
    }

    package func exportDidClose() {
        assert(namespace?.isServing == false && namespace?.outstanding == 0, "the export was closed while in use")
        properties.completeShutdown()
    }

    /// `entries` is nil if they are not available now.
    package func discovered(_ entries: [DiscoveryEntry]?) {
        switch discovery.update(entries) {
        case (let slot, .success(let parts)): admin.complete(slot, parts: parts)
        case (let slot, .failure(let status)): admin.complete(slot, status)
        }
    }

    /// `entries` is nil if they are not available now.
    package func polled(_ entries: [DiscoveryEntry]?) {
        guard discovery.polled(entries) else { return }
        events.raise(.discoveryChanged)
        sendEvent()
    }

    /// Answers the Identify command in `slot`. Without a result, the last one holds.
    package func counted(_ usedBytes: UInt64?, slot: Int) {
        guard let namespace else { preconditionFailure("a discovery controller has no data") }
        namespace.usedBytes = usedBytes ?? namespace.usedBytes
        // The export may be closed by now.
        guard namespace.isServing else { return admin.complete(slot, .temporaryError) }
        namespace.refresh()
        admin.complete(slot, data: Bytes(Page.namespace(namespace).bytes))
    }

    // MARK: Events of the path

    package func stateDidChange() {
        pathChanges += 1
        events.raise(.pathChanged)
        sendEvent()
    }

    package func sizeDidChange() {
        hasNamespaceChanged = true
        events.raise(.namespaceChanged)
        sendEvent()
        requestTurn()
    }

    package func requestConfirmation(_ confirmed: @escaping () -> Void) {
        guard namespace?.isServing == true else { return }
        events.requestConfirmation(confirmed)
        stateDidChange()
    }

    package func disconnect(because reason: String) { end(reason: reason) }

    private func sendEvent() {
        if let (slot, result) = events.next() { admin.complete(slot, result: result) }
    }

    // MARK: The end

    func requestTurn() { environment.requestTurn() }

    func queueDidEnd(wasBusy: Bool) { end() }

    func end(reason: String? = nil) {
        guard !isEnded else { return }
        isEnded = true
        stopServing(isShutdown: false)
        admin.end()
        environment.controllerDidEnd(reason: reason)
    }

    private func stopServing(isShutdown: Bool) {
        events = AsyncEvents()
        guard let namespace else { return properties.completeShutdown() }
        guard namespace.isServing else { return }
        namespace.stop(isShutdown: isShutdown)
        for queue in queues { queue?.end() }
        requestTurn()
    }

    // MARK: Admin commands

    func execute(_ command: NVMeCommand, _ data: Bytes, slot: Int) throws(Status) {
        silentSeconds = 0
        if let type = command.fabricsType { return admin.complete(slot, result: try execute(type, command)) }
        guard let opcode = AdminOpcode(rawValue: command.opcode) else { throw .invalidOpcode }
        guard properties.state == .ready || opcode == .keepAlive else { throw .sequenceError }
        switch opcode {
        case .identify:
            guard command.dataBytes == Page.identifyBytes else { throw .invalidDataLength }
            guard let page = try identify(command) else { return environment.countUsage(slot: slot) }
            admin.complete(slot, data: Bytes(page.bytes))
        case .getLogPage:
            guard let parts = try readLog(command, slot: slot) else { return environment.discover() }
            admin.complete(slot, parts: parts)
        case .getFeatures:
            // Only current values can be selected.
            guard command.dword10 & 0x700 == 0 else { throw .invalidField }
            admin.complete(slot, result: UInt64(value(of: try feature(of: command))))
        case .setFeatures:
            admin.complete(slot, result: UInt64(try setFeature(command)))
            sendEvent()
        case _ where command.dataBytes > 0: throw .invalidDataLength
        case .eventRequest:
            let confirmed = try events.addRequest(slot: slot)
            confirmed?()
            sendEvent()
        // The result says that the command was not aborted.
        case .abort: admin.complete(slot, result: 1)
        case .keepAlive: admin.complete(slot)
        }
    }

    private func execute(_ type: FabricsType, _ command: NVMeCommand) throws(Status) -> UInt64 {
        guard type != .connect else { throw .sequenceError }
        guard command.dataBytes == 0 else { throw .invalidDataLength }
        guard type == .setProperty else { return try properties.get(command) }
        try properties.set(command)
        if properties.state == .reset || properties.state == .shuttingDown {
            stopServing(isShutdown: properties.state == .shuttingDown)
        }
        return 0
    }

    /// Nil if the command waits for `counted`.
    private func identify(_ command: NVMeCommand) throws(Status) -> Page? {
        let structure = command.dword10 & 0xff
        if structure == 1 { return .controller(id: id, subsystem: subsystem, namespace) }
        guard let namespace else { throw .invalidField }
        switch structure {
        case 0, 3:
            guard command.namespace == NVMeCommand.soleNamespace else { throw .invalidNamespace }
            if structure == 0, namespace.isThin { return nil }
            namespace.refresh()
            return structure == 0 ? .namespace(namespace) : .identifiers(of: namespace)
        case 2:
            guard command.namespace < NVMeCommand.allNamespaces - 1 else { throw .invalidNamespace }
            return .namespaceList(isEmpty: command.namespace >= NVMeCommand.soleNamespace)
        case 6 where command.dword11 >> 24 == 0: return .commandLimits(namespace)
        default: throw .invalidField
        }
    }

    /// Nil if the command waits for `discovered`.
    private func readLog(_ command: NVMeCommand, slot: Int) throws(Status) -> [ReadPart]? {
        let request = try LogRequest(command)
        guard let namespace else { return try discovery.read(request, slot: slot) }
        guard command.namespace <= NVMeCommand.soleNamespace || command.namespace == NVMeCommand.allNamespaces else {
            throw .invalidNamespace
        }
        let page: Page
        switch request.log {
        case .errors: page = .errors
        case .health: page = .health(namespace.usage)
        case .firmware: page = .firmware
        case .commandEffects: page = .commandEffects(namespace.features)
        case .changedNamespaces: page = .namespaceList(isEmpty: !hasNamespaceChanged)
        case .pathStates:
            if namespace.updateAccess() { pathChanges += 1 }
            let state = namespace.path?.state ?? .optimized
            page = .pathState(state, changes: pathChanges, isGroupOnly: request.wantsGroupsOnly)
        case .discovery: throw .invalidLogPage
        }
        let parts = try request.part(of: page)
        if request.log == .changedNamespaces, !request.retainsEvent { hasNamespaceChanged = false }
        return parts
    }

    // MARK: Features

    private enum Feature: UInt32 {
        case queueCount = 0x07
        case events = 0x0b
        case keepAlive = 0x0f
    }

    private func feature(of command: NVMeCommand) throws(Status) -> Feature {
        guard let feature = Feature(rawValue: command.dword10 & 0xff), feature != .queueCount || namespace != nil else {
            throw .invalidField
        }
        guard command.dataBytes == 0 else { throw .invalidDataLength }
        return feature
    }

    private func value(of feature: Feature) -> UInt32 {
        switch feature {
        case .queueCount: UInt32(NVMeLimits.ioQueues - 1) * 0x1_0001
        case .events: events.enabled
        case .keepAlive: keepAliveMilliseconds
        }
    }

    private func setFeature(_ command: NVMeCommand) throws(Status) -> UInt32 {
        let (feature, new) = (try feature(of: command), command.dword11)
        guard command.dword10 >> 31 == 0 else { throw .notSaveable }
        switch feature {
        case .queueCount:
            guard new & 0xffff != 0xffff, new >> 16 != 0xffff else { throw .invalidField }
            guard queues.allSatisfy({ $0 == nil }) else { throw .sequenceError }
        case .events:
            // The low byte asks for health warnings, of which there are none.
            let known = AsyncEvents.supported(isDiscovery: namespace == nil) | (namespace == nil ? 0 : 0xff)
            guard new & ~known == 0 else { throw .invalidField }
            events.enabled = new
        case .keepAlive: keepAliveMilliseconds = new
        }
        return value(of: feature)
    }
}

extension NVMeController: InvariantChecking {
    package func checkInvariants() {
        let queues = queues.compactMap(\.self)
        assert(isEnded == admin.isEnded, "controller \(id) and its admin queue have not ended together")
        if namespace?.isServing == true {
            assert(!isEnded && [.new, .ready].contains(properties.state), "a stopped controller serves")
        } else {
            assert(queues.allSatisfy(\.isEnded), "a path that has stopped accepts commands")
        }
        assert(namespace?.outstanding ?? 0 == queues.reduce(0) { $0 + $1.executingCount }, "a command has no operation")
        namespace?.checkInvariants()
        events.checkInvariants()
    }
}
