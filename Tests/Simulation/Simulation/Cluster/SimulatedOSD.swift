import Authentication
import BuiltInClasses
import CephSession
import ClusterMap
import Messenger
import MonitorClient
import OSD
import ObjectClass
import ObjectStore
import PlacementGroup
import Protocol
import Storage
import Wire

/// One incarnation of an OSD: the production core and store over a simulated device, until it is killed.
final class SimulatedOSD: OSDEnvironment, MonitorClientEnvironment, NetworkProcess {
    let identity: Identity
    let store: ObjectStore<SimulatedDevice, SimulatedKeys>
    private let disk: SimulatedDisk
    private let clock: SimulatedClock
    private unowned let cluster: SimulatedCluster
    private(set) var isAlive = true
    private(set) var messenger: SimulatedMessenger!
    private(set) var core: OSDCore<SimulatedOSD>!
    private(set) var ceph: SimulatedCephListener!
    private var monitor: MonitorClient<SimulatedOSD>!
    private var isDiskBusy = false
    private var awaitsLatency = false
    /// How many times slower its disk is than a fast one. If it is slower than messages, other members finish first.
    private let slowness: UInt64

    init(disk: SimulatedDisk, incarnation: UInt64, clock: SimulatedClock, cluster: SimulatedCluster) throws {
        let id = disk.identity.osd
        self.disk = disk
        self.clock = clock
        self.cluster = cluster
        let mayBeSlow = cluster.layout.stressesDisks && !cluster.options.seeksStaleReads
        slowness = mayBeSlow ? [1, 1, 10, 100].randomElement(using: &cluster.random) ?? 1 : 1
        disk.device.clock = { [weak events = cluster.events] in events?.now ?? 0 }
        store = try ObjectStore.open(disk.device, disk.keys, options: disk.options)
        identity = Identity(cluster: cluster.id, entity: .osd(id), incarnation: incarnation)
        let endpoint = cluster.layout.endpoint(of: id)
        core = OSDCore(
            id: id, uuid: disk.identity.store, incarnation: incarnation, endpoint: endpoint, machine: disk.machine,
            environment: self)
        ceph = SimulatedCephListener(of: self, in: cluster)
        let authenticator = cluster.authenticator(with: disk.key)
        messenger = SimulatedMessenger(identity, authenticator: authenticator, of: self, in: cluster.network)
        cluster.network.listen(messenger, at: endpoint)
        monitor = MonitorClient(
            monitors: cluster.monitorEndpoints(), cluster: cluster.id, authenticator: authenticator, environment: self)
        monitor.start()
        tick()
    }

    /// The process ends, and the disk loses what was not flushed. Every other process has a witness.
    func kill() {
        for event in CompressionEvent.allCases {
            cluster.compressionEvents[event, default: 0] += event.count(in: store.counters)
        }
        if isAlive, identity.incarnation.isMultiple(of: 2) {
            SimulatedWitness.start(ExitNotice(osd: core.id, incarnation: core.incarnation), disk.key, in: cluster)
        }
        isAlive = false
        messenger.kill()
        ceph.kill()
        disk.device.crash(using: &cluster.random)
        disk.keys.crash(using: &cluster.random)
    }

    /// Announces a clean shutdown. The process continues for a while.
    func announceShutdown() {
        core.announceShutdown()
        messenger.core.requestTurnEnd()
    }

    private func tick() {
        guard isAlive else { return }
        messenger.core.deadHostSeconds = monitor.deadHostSeconds
        messenger.core.reportsAllRefusals = monitor.map?.supports(.brokenLinks) == true
        core.tick()
        if disk.rewritesHotData || !cluster.options.compresses, let map = monitor.map {
            store.setCompression(map.compressionPolicies, delaySeconds: disk.rewritesHotData ? 0 : 2)
        }
        ceph.clientHandler.tick()
        checkPGs()
        messenger.core.requestTurnEnd()
        messenger.after(200_000) { [weak self] in self?.tick() }
    }

    /// An OSD that has stopped in the middle of an event need not be consistent.
    private func checkPGs() { if isAlive { core.checkInvariants() } }

    func turnEnded() {
        guard isAlive else { return }
        core.endOfTurn()
        checkPGs()
    }

    func turnSent() {
        guard isAlive else { return }
        core.turnSent()
        startDisk()
    }

    private func startDisk() {
        if let wait = disk.device.releaseDelayed(), !awaitsLatency {
            awaitsLatency = true
            messenger.after(wait) { [self] in
                awaitsLatency = false
                startDisk()
            }
        }
        guard !isDiskBusy, disk.device.pendingOperations > 0 || disk.keys.isBusy else { return }
        isDiskBusy = true
        let time = UInt64.random(in: 50...300, using: &cluster.random) * (cluster.areDisksFast ? 1 : slowness)
        cluster.events.after(time + (disk.isSick ? 100_000 : 0)) { [weak self] in self?.diskTurn() }
    }

    private func diskTurn() {
        isDiskBusy = false
        guard isAlive else { return }
        disk.device.step(using: &cluster.random)
        if disk.keys.isBusy { disk.keys.step() }
        store.collect()
        core.storeCompleted()
        checkPGs()
        messenger.core.requestTurnEnd()
    }

    /// Connects an impostor that claims to be this OSD, and sends a primary's query to each PG that it leads; returns
    /// the number of PGs.
    func connectImpostor() -> Int {
        let session = SessionID(.max)
        core.opened(session, by: .osd(core.id, incarnation: 1))
        let led = core.statistics.groups
        for pg in led {
            core.received(
                .group(PGMessage(group: pg.group, interval: pg.interval, body: .queryInfo)), from: session)
        }
        return led.count
    }

    // MARK: OSDEnvironment

    var nowMilliseconds: UInt64 { clock.milliseconds }
    var isDiskRotational: Bool { cluster.layout.claimsRotation || slowness == 100 && !cluster.areDisksFast }
    var wallNanoseconds: UInt64 { cluster.wallMicroseconds(of: identity.entity) * 1000 }
    func requestTurn() {
        cluster.events.after(20) { [weak self] in
            guard let self, self.isAlive else { return }
            self.messenger.core.requestTurnEnd()
        }
    }
    func send(_ message: Message, to session: SessionID) {
        if CephListener.owns(session) {
            ceph.clientHandler.send(message, to: session)
        } else {
            messenger.send(message, to: session)
        }
    }
    func send(_ message: Message, to sessions: [SessionID]) {
        for session in sessions { messenger.send(message, to: session) }
    }
    func connect(to endpoint: Endpoint, osd: OSDID, incarnation: UInt64) -> SessionID {
        messenger.connect(to: endpoint, expecting: .osd(osd))
    }
    func close(_ session: SessionID) {
        if CephListener.owns(session) { ceph.clientHandler.close(session) } else { messenger.core.close(session) }
    }
    func setReading(_ isReading: Bool, from session: SessionID) {
        if !CephListener.owns(session) { messenger.core.setReading(isReading, from: session) }
    }
    func transportState(of session: SessionID) -> TransportState? {
        CephListener.owns(session) ? nil : messenger.core.transportState(of: session)
    }
    func isHostSilent(_ session: SessionID) -> Bool { messenger.core.isHostSilent(session) }
    func sendToMonitor(_ message: MonitorMessage) { monitor.send(message) }
    func stop(because reason: String) {
        cluster.stops.append("\(identity.entity) stopped: \(reason)")
        isAlive = false
        messenger.kill()
        ceph.kill()
    }
    var classes: ObjectClasses { .builtIn }
    var times: FailureTimeouts { FailureTimeouts() }
    var tuning: PGTuning {
        var tuning = PGTuning()
        // Images may fill a pool's window, and are cut off for minutes.
        guard cluster.layout.stressesDisks else {
            (tuning.scrubInterval, tuning.deepScrubInterval, tuning.part) = (150, 300, 128 << 10)
            (tuning.erasure.overlaySize, tuning.erasure.foldSize) = (128 << 10, 512 << 10)
            return tuning
        }
        // Clients are cut off for up to 15 s. A request that has been forgotten by then would be executed a second time
        // when it is resent.
        (tuning.logCut, tuning.logKept, tuning.requestsKept, tuning.scan) = (120, 60, 2000, 1)
        // With compression, a part holds a whole unit, as in production.
        tuning.part = cluster.options.compresses ? 64 << 10 : 16384
        // Objects have several stripes, and are folded all the time.
        (tuning.erasure.chunkSize, tuning.erasure.plainSize) = (cluster.seed / 16 % 2 == 0 ? 8192 : 16384, 8192)
        (tuning.erasure.overlaySize, tuning.erasure.foldSize, tuning.erasure.idleGain) = (8192, 128 << 10, 1)
        (tuning.erasure.idleMilliseconds, tuning.erasure.longIdleMilliseconds) = (200, 1500)
        tuning.omittedRule = cluster.options.omittedRule
        tuning.scrubObjects = 2
        if cluster.options.runsFull {
            // Space is measured, so a chunk is a unit of the store, as in production. Frequent scrubs would free space
            // that a real cluster gets back only after days.
            (tuning.part, tuning.erasure.chunkSize) = (128 << 10, ErasureScheme.chunkSize)
            (tuning.erasure.overlaySize, tuning.erasure.foldSize) = (128 << 10, 512 << 10)
        } else {
            (tuning.scrubInterval, tuning.deepScrubInterval) = (4, 12)
        }
        return tuning
    }
    func endPause(_ number: UInt32, for pg: PGSlot, afterMilliseconds milliseconds: UInt64) {
        cluster.events.after(milliseconds * 1000) { [weak self] in
            guard let self, self.isAlive else { return }
            self.core.pauseEnded(number, for: pg)
            self.checkPGs()
            self.messenger.core.requestTurnEnd()
        }
    }
    func occurred(_ branch: RareBranch) { cluster.branches[branch, default: 0] += 1 }
    func logNotice(_ text: String) { cluster.trace("\(identity.entity): \(text)") }
    func warn(_ text: String) {
        // No fault damages the index, so its repair would hide a bug.
        if text.contains("its index lacked") { stop(because: text) }
        logNotice(text)
    }

    // MARK: NetworkProcess

    func received(_ message: Message, from session: SessionID) {
        if case .monitor(let message) = message, monitor.owns(session) {
            monitor.received(message, from: session)
        } else {
            let before = store.counters.blockingReads
            core.received(disk.takesFlatWrites ? message : message.inGeneralFormat, from: session)
            if message.mustNotBlock, store.counters.blockingReads != before, !isRepairing(for: message) {
                cluster.stops.append("\(identity.entity) waited for its disk in \(message)")
            }
        }
        checkPGs()
    }
    /// A request that depends on recovery or repair may wait for the disk, as these do.
    private func isRepairing(for message: Message) -> Bool {
        guard case .operation(let request) = message, !request.isForReplica else { return false }
        return cluster.rottingDisk != nil
            || core.statistics.groups.contains { $0.group == request.group && !$0.state.isActiveClean }
    }
    func opened(_ session: SessionID, peer: PeerIdentity, resumed: Bool) {
        if monitor.owns(session) { return monitor.opened(session, peer: peer, resumed: resumed) }
        let name: PeerName =
            if case .osd(let id) = peer.entity {
                .osd(id, incarnation: peer.incarnation)
            } else {
                .client("\(peer.entity)")
            }
        core.opened(session, by: name, authenticatedPeer: peer.authenticatedPeer, at: peer.numericAddresses)
    }
    func interrupted(_ session: SessionID, why: Interruption) {
        if monitor.owns(session) { return monitor.interrupted(session, why: why) }
        if why == .connectionRefused { core.refused(session) }
    }
    func reset(_ session: SessionID) {
        if monitor.owns(session) { return monitor.reset(session) }
        core.reset(session)
    }
    func closed(_ session: SessionID) { core.closed(session) }

    // MARK: MonitorClientEnvironment

    func connect(toMonitor endpoint: Endpoint) -> SessionID { messenger.connect(to: endpoint) }
    func send(_ message: MonitorMessage, to session: SessionID) {
        messenger.send(.monitor(message), to: session)
    }
    func setTimer(_ timer: MonitorClientTimer, milliseconds: Int) {
        messenger.after(UInt64(milliseconds) * 1000) { [weak self] in
            guard let self, self.isAlive else { return }
            self.monitor.timerFired(timer)
            self.messenger.core.requestTurnEnd()
        }
    }
    func newMap(_ map: OSDMap, increments: [OSDMap.Increment]) {
        core.mapsReceived(map, increments: increments)
        ceph.clientHandler.mapsReceived(map, increments)
    }
    func monitorReachable(_ isReachable: Bool) {
        guard isReachable else { return }
        core.monitorFound()
        monitor.subscribeToSettings()
    }
    func settingsChanged(_ settings: DaemonSettings) {
        core.apply(settings)
    }
    func convertStore() { core.allowConversion() }
    func bootRefused(_ reason: String) { stop(because: reason) }

    func keep(keyring: String) -> Bool {
        guard let entry = try? Keyring(keyring)[disk.key.name] else { return false }
        disk.key = entry
        return true
    }

    func mapHasDiverged(_ reason: String) -> Bool {
        stop(because: "\(reason): start it again, to go through every epoch anew")
        return true
    }

    func commandEnded(_ number: UInt64, _ result: Result<CommandReply, MonitorClientError>) {}
    func report(_ line: String) { cluster.trace("\(identity.entity): \(line)") }
}

/// The parts of an OSD that survive its process: its device, its keys, its identity, and the machine that they are in.
final class SimulatedDisk {
    let device: SimulatedDevice
    let keys: SimulatedKeys
    let identity: StoreIdentity
    var machine: String
    var options = StoreOptions()
    /// Each request takes 100 ms longer.
    var isSick = false
    /// The OSD's key, in a cluster that has keys.
    lazy var key = ClusterKeys.key(of: .osd(identity.osd.rawValue))
    /// Other OSDs get each flat write in the general form. So scrubs and the final check compare the results of both.
    var takesFlatWrites: Bool { identity.store.low % 3 != 1 }
    /// Its store does not wait until data is cold, so that rewriting races with writes.
    var rewritesHotData: Bool { identity.store.low % 4 != 1 }

    /// A copy of the disk's current state, which may be restored later.
    init(copying other: SimulatedDisk) {
        (device, keys) = (other.device.copy(), other.keys.copy())
        (identity, machine, options) = (other.identity, other.machine, other.options)
    }

    /// A new disk with an empty store.
    init(_ identity: StoreIdentity, machine: String, journalBytes: UInt64, mayBeOld: Bool, capacity: ByteCount) throws {
        (self.identity, self.machine) = (identity, machine)
        keys = SimulatedKeys()
        device = SimulatedDevice(capacity: max(64 << 20, capacity.rawValue + 16 << 20))
        options.journalSize = journalBytes
        options.capacity = capacity
        options.growth = 1 << 20
        options.deferredSize = 1 << 20
        // Disks differ, so that a cluster has stores that convert, and stores that have to load much.
        options.hasNewestFormat = !mayBeOld || identity.store.low % 3 != 0
        (options.pagesPerConversionStep, options.recordsPerCountingStep) = (1, 16)
        keys.isCold = identity.store.low % 2 == 0
        options.blocksInMemory = keys.isCold ? 0 : 64
        if keys.isCold { (options.cachedObjects, options.dataCacheBytes) = (2, 0) }
        try ObjectStore<SimulatedDevice, SimulatedKeys>.format(device, identity: identity, options: options)
    }
}

extension Message {
    /// True for the reads, writes and discards of images.
    fileprivate var mustNotBlock: Bool {
        switch self {
        case .operation(let request) where request.steps.count == 1:
            switch request.steps[0] {
            case .read, .write, .zero, .truncate, .remove: true
            default: false
            }
        case .group(let message): if case .flatWrite = message.body { true } else { false }
        default: false
        }
    }

    fileprivate var inGeneralFormat: Message {
        guard case .group(var message) = self, case .flatWrite(let write) = message.body else { return self }
        message.body = .replicate(
            entry: write.entry, operations: Transaction(write.change.transaction.operations), trimTo: .zero)
        return .group(message)
    }
}
