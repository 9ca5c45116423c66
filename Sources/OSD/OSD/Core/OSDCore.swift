import Authentication
import ClusterMap
import ObjectStore
import PlacementGroup
import ObjectClass
import Protocol
import Wire

/// One OSD: hosts its placement groups over one store, and connects them with peers, clients and the monitor.
///
/// This is a core, confined to one event loop. Its owner passes in maps epoch by epoch, messages, session events and
/// ticks. It calls `storeCompleted` after polling the store, `endOfTurn` at the end of a turn of the loop, and
/// `turnSent` when the messages of the turn have been sent.
///
/// The OSD hosts the PGs that it has or should have a copy of. For all other PGs it tracks only the past intervals,
/// which tell it which OSDs to query when it becomes a member.
public final class OSDCore<Environment: OSDEnvironment> {
    public let id: OSDID
    public let uuid: UniqueID
    /// Identifies this run of the daemon.
    public let incarnation: UInt64
    public let endpoint: Endpoint
    /// The cluster network address, if it differs from the public one.
    private let clusterEndpoint: Endpoint?
    private let machine: String?
    let storeLocation: StoreLocation?
    /// The environment owns this object. Unsafe, because a counted reference would cost an atomic operation at every
    /// effect.
    unowned(unsafe) let environment: Environment

    /// The newest map.
    public internal(set) var map: OSDMap?
    /// The map's epoch. This and the following values are needed for every message, and reading them from the map would
    /// copy it.
    public internal(set) var epoch = Epoch.none
    /// Whether the map shows this incarnation up.
    var isUpInMap = false
    /// The work that the map suspends.
    public internal(set) var flags: MapFlags = []
    var poolsAtQuota: Set<PoolID> = []
    var poolsWithReserve: Set<PoolID> = []
    /// Whether the map blocklists any client.
    public internal(set) var hasBlocklist = false
    /// The blocklisted client instances. Entries are long-lived, and while any exists, every request is checked against
    /// them.
    var blocklist: [UInt64: UInt64] = [:]
    var fence = AddressFence()
    /// OSDs that were removed from the map, by ID.
    var removed: [OSDID: RemovedOSD] = [:]
    typealias PG = PlacementGroup<OSDCore<Environment>>
    var hosted = HostedPGs<OSDCore<Environment>>()
    var unhosted = UnhostedPGs()
    var placements = PlacementIndex()
    lazy var shardHolder = ShardHolder(host: self)
    var shards = OSDShardState()
    /// PGs for which this incarnation has found data on its disk.
    var stored: Set<PGID> = []
    /// True once a map has shown this incarnation up, and the PGs have begun.
    public internal(set) var isServing = false

    var sessions = PeerSessions()
    /// The sessions that the current write is sent to. The array is reused.
    var recipients: [SessionID] = []
    var rights = ClientRights()
    /// Messages that wait for an epoch that this OSD does not have yet.
    var early = EarlyMessages()
    private var lastStatistics: UInt64 = 0
    /// True when the monitor waits for the state of a PG.
    var isReportDue = false
    private var lastBoot: UInt64?
    /// Epochs that arrived since the last tick.
    var newEpochs = 0
    /// The newest epoch for which a PG needs this OSD to be recorded as alive.
    private var wantedUpThru = Epoch.none
    /// When the last `alive` message was sent, and for which epoch.
    private var lastUpThruRequest: (at: UInt64, epoch: Epoch)?
    var reservations = RecoveryReservations()
    var background = BackgroundScheduler()
    var pace = PerformanceTracker()
    var latencies = LatencyReporter()
    var requests = RequestClock()
    var heartbeats = HeartbeatTable()
    var rejoining = RejoinState()
    var prober: LinkProber
    /// True once this OSD has announced its shutdown. It answers no more requests.
    private(set) var hasLeft = false
    /// True once this OSD cannot continue: it sends and writes nothing more. The process takes a moment to exit, and
    /// until then PGs treat data that the store could not read as absent.
    public private(set) var hasStopped = false
    var acting = ActingRequests()
    var scrubSteps = ScrubSteps()
    var reportedStatistics = ReportedStatistics()
    /// The journal position last reported to the monitors; initially the position when the store was opened.
    ///
    /// A machine can be rolled back with its memory, as a running virtual machine is by a snapshot. Its OSD does not
    /// notice, but its sessions break. So a boot message, and the first report after reconnecting to a monitor, repeat
    /// this position. Monitors that have seen a higher one know that the disk is an older copy.
    var reportedJournalEnd: UInt64
    /// The object copies and bytes recovered since startup by the PGs that this OSD is primary for.
    var recovered = (objects: UInt64(0), bytes: UInt64(0))
    /// The first lost epoch, while the OSD processes lost epochs. See `recordLostEpoch`.
    var lostSince: Epoch?
    private var lastPGTick: UInt64 = 0
    private var lastSecond: UInt64 = 0
    /// See `checkForHangingDisk`.
    var isDiskHanging = false
    /// The number of damaged copies that this incarnation has found on its disk.
    var repairs: UInt64 = 0
    /// Cached, because every request checks it.
    private lazy var hasLoadedClasses = !classes.loaded.isEmpty
    /// When the store's permission to convert ends.
    var conversionEnd: UInt64 = 0
    var osdsOnHost = 1

    public init(
        id: OSDID, uuid: UniqueID, incarnation: UInt64, endpoint: Endpoint, clusterEndpoint: Endpoint? = nil,
        machine: String? = nil, storeLocation: StoreLocation? = nil,
        environment: Environment
    ) {
        self.id = id
        self.uuid = uuid
        self.incarnation = incarnation
        self.endpoint = endpoint
        self.clusterEndpoint = clusterEndpoint
        self.machine = machine
        self.storeLocation = storeLocation
        self.environment = environment
        prober = LinkProber(of: id)
        reportedJournalEnd = environment.store.journalEnd
    }

    // MARK: The monitor

    /// Announces this incarnation after a monitor has become reachable again.
    public func monitorFound() {
        lastBoot = nil
        lastUpThruRequest = nil
        reportedStatistics = ReportedStatistics()
        if isServing { isReportDue = true }
        sendUpThruRequest()
    }

    /// A PG asks for `up_thru`; one message covers all PGs of an epoch.
    func wantUpThru(_ epoch: Epoch) {
        wantedUpThru = max(wantedUpThru, epoch)
        sendUpThruRequest()
    }

    /// Sends `alive` to the monitor, if a PG waits for that and none was sent recently.
    func sendUpThruRequest() {
        guard !isDiskHanging, isUpInMap, let map, let record = map.osds[id], record.upThru < wantedUpThru else {
            lastUpThruRequest = nil
            return
        }
        let now = environment.nowMilliseconds
        if let last = lastUpThruRequest, last.epoch >= wantedUpThru, now - last.at < OSDLimits.upThruRetryMilliseconds {
            return
        }
        // Send the newest epoch, which also covers intervals that other PGs have begun in the meantime.
        lastUpThruRequest = (now, map.epoch)
        sendToMonitor(.alive(id, incarnation: incarnation, epoch: map.epoch))
    }

    // MARK: Sessions

    /// Keeps a session to every OSD that shares a PG with this one, so that the end of its process is noticed
    /// without traffic.
    func updateSessions(_ map: OSDMap) {
        let outdated = sessions.removeOutdated { osd in
            map.osds[osd].flatMap { $0.isUp ? $0.incarnation : nil }
        }
        for session in outdated { environment.close(session) }
        // The OSDs that considered this one down have closed the sessions that they had opened to it, and the close
        // messages may have been lost.
        if !isUpInMap { sessions.forgetIncoming() }
        guard isServing else { return }
        configureStore(for: map)
        guard isUpInMap else { return setHeartbeatPeers(rejoining.peers.filter { map.isUp($0) }) }
        var wanted = Set<OSDID>()
        for pg in hosted.all {
            let interval = pg.intervals.current
            guard interval.acting.contains(id) || interval.up.contains(id) else { continue }
            wanted.formUnion(interval.acting)
            wanted.formUnion(interval.up)
            wanted.formUnion(interval.shardHolders.lazy.filter { $0 != .none })
        }
        wanted.remove(id)
        for osd in wanted.sorted() { _ = session(to: osd) }
        setHeartbeatPeers(wanted)
    }

    func session(to osd: OSDID) -> SessionID? {
        if let session = sessions.session(to: osd) { return session }
        guard let record = map?.osds[osd], record.isUp,
            let endpoint = record.clusterEndpoint ?? record.endpoint
        else { return nil }
        let session = environment.connect(to: endpoint, osd: osd, incarnation: record.incarnation)
        sessions.addOutgoing(session, to: osd, record.incarnation)
        return session
    }

    /// Handles a session that was opened or resumed, by a peer or by this OSD. `authenticatedPeer` is nil for a peer
    /// admitted without authentication. `addresses` are the addresses of the peer's host, for the blocklist, which
    /// never applies to other OSDs.
    public func opened(
        _ session: SessionID, by peer: PeerName, authenticatedPeer: AuthenticatedPeer? = nil,
        at addresses: [NumericAddress] = []
    ) {
        guard sessions.target(of: session) == nil, !prober.probes.owns(session) else { return }
        if let authenticatedPeer { rights.opened(session, by: authenticatedPeer) }
        let other = authorizedOSD(of: peer, authenticatedPeer)
        sessions.addIncoming(session, by: peer, as: other)
        // An OSD is also a client when it does a lookup for a Ceph client.
        if other == nil, authenticatedPeer?.entity.hasPrefix("osd.") != true { fence.opened(session, at: addresses) }
    }

    /// The OSD identity that the peer is authorized to use, if any. A peer cannot act under the name of another OSD.
    private func authorizedOSD(of peer: PeerName, _ authenticatedPeer: AuthenticatedPeer?) -> OSDID? {
        guard case .osd(let osd, _) = peer, osd != id else { return nil }
        return authenticatedPeer.map { $0.entity == EntityName.osd(osd.rawValue).text } ?? true ? osd : nil
    }

    /// A session that a peer opened to this OSD is permanently gone.
    public func closed(_ session: SessionID) {
        early.closed(session)
        rights.closed(session)
        fence.closed(session)
        sessions.removeIncoming(session)
    }

    /// The other end of a session that this OSD opened has lost its state: messages in progress are lost.
    public func reset(_ session: SessionID) {
        guard let (osd, _) = sessions.target(of: session) else { return }
        for pg in hosted.all where isServing { pg.sessionReset(with: osd) }
    }

    /// Handles a refused session that this OSD opened. The peer's process has probably ended.
    public func refused(_ session: SessionID) {
        guard let (osd, incarnation) = sessions.target(of: session) else { return }
        guard let record = map?.osds[osd], record.isUp, record.incarnation == incarnation else { return }
        heartbeats.peers[osd]?.isReported = true
        sendToMonitor(.failure(OSDFailure(reporter: id, target: osd, incarnation: incarnation)))
    }

    // MARK: Messages

    /// A message from a peer or client. If it refers to a later epoch, it waits for that map.
    public func received(_ message: Message, from session: SessionID) {
        guard !hasStopped else { return }
        switch message {
        case .operation(let request):
            guard isServing, request.epoch <= epoch, !isPaused else {
                return request.isForReplica ? replyMisdirected(request, session) : hold(request, session)
            }
            acceptRequest(request, session)
        case .group(let message):
            guard let osd = sessions.sender(on: session) else { return }
            guard isServing, message.interval <= epoch else { return early.hold(.group(message), session) }
            if deliverToShardHolder(message, from: osd) { return }
            guard let pg = hosted[message.group] ?? hostForQuery(message.group, in: message.interval) else { return }
            if message.isClientWrite { background.load.beginRequest(now: environment.nowMicroseconds) }
            pg.received(message, from: osd)
            background.load.endRequest()
        case .heartbeat(let heartbeat):
            if heartbeat.probeBytes != nil { return prober.received(heartbeat, on: session, environment) }
            guard let osd = sessions.sender(on: session) else { return }
            received(heartbeat, from: osd, on: session)
        case .operationReply, .monitor, .watchEvent:
            environment.logNotice("\(id): dropped a message that is not for an OSD")
        }
    }

    func deliverEarlyMessages() {
        guard isServing else { return }
        for (message, session) in early.takeMessages() { received(message, from: session) }
        deliverEarlyRequests()
    }

    /// Accepts a request that was held for `milliseconds`.
    func acceptRequest(_ request: OperationRequest, _ session: SessionID, after milliseconds: UInt64 = 0) {
        // A client resends a request that it sent under a map older than the PG's interval. Executing the stale copy
        // now could reorder it with newer requests.
        guard !hasLeft else { return }
        if hasLoadedClasses, let steps = classes.correctingWriteFlags(request.steps) {
            var request = request
            request.steps = steps
            return acceptRequest(request, session, after: milliseconds)
        }
        if !rights.isEmpty, let denial = rights.denial(to: request, on: session, in: map) {
            let reply = OperationReply(
                number: request.id.number, outcome: .done(errno: Errno.notPermitted), outputs: [Bytes(denial)])
            return send(.operationReply(reply), to: session)
        }
        guard let pg = hosted[request.group], pg.isPrimary != request.isForReplica, isUpInMap,
            request.epoch >= pg.intervals.current.first
        else { return replyMisdirected(request, session) }
        fence.record(request.id.client, on: session)
        background.load.beginRequest(now: environment.nowMicroseconds)
        defer { background.load.endRequest() }
        let start = request.isForReplica ? pg.readAsReplica(request, from: session) : .started
        // The primary counts a read that is refused here.
        if case .refused = start { return }
        if let isWrite = pace.recordRequest(request.steps, in: request.group.pool), case .started = start {
            requests.recordStart(request.id.number, on: session, isWrite: isWrite, environment.nowMicroseconds)
            if milliseconds > 0 { requests.recordArrival(milliseconds * 1000, ago: request.id.number, on: session) }
        }
        if !request.isForReplica { pg.request(request, from: session) }
    }

    private func replyMisdirected(_ request: OperationRequest, _ session: SessionID) {
        send(.operationReply(OperationReply(number: request.id.number, outcome: .misdirected(epoch))), to: session)
    }

    // MARK: Store

    /// Handles the operations that the store has completed.
    public func storeCompleted() {
        environment.store.drainCompletions { completion in
            switch completion {
            case .committed(let token):
                pace.recordCommit(now: environment.nowMilliseconds)
                background.load.recordCommit()
                let slot = PGSlot(index: UInt32(token))
                slot == .shardHolder ? shardHolderCommitted() : hosted[slot]?.committed()
            case .read(let token, let result):
                switch result {
                case .success(let data):
                    readCompleted(token, .data(data))
                // The damage is not in the data, but in the metadata that locates it, so another copy of the object
                // cannot repair it.
                case .failure(let error) where error.code == .failed: stop(after: error)
                case .failure(let error):
                    environment.logNotice("\(id): \(error)")
                    readCompleted(token, .failed(error.description))
                }
            case .loaded(let token):
                let (slot, number) = takeRead(token)
                slot == .shardHolder ? shardHolder.loadCompleted(number) : hosted[slot]?.loadCompleted(number)
            case .failed(let error):
                stop(after: error)
            }
        }
        guard !shards.localReplies.isEmpty else { return }
        deliverLocalReplies()
        storeCompleted()
    }

    @inline(__always)
    private func readCompleted(_ token: UInt64, _ outcome: ReadOutcome) {
        let (slot, number) = takeRead(token)
        slot == .shardHolder ? shardHolder.readCompleted(number, outcome) : hosted[slot]?.readCompleted(number, outcome)
    }

    @inline(__always)
    private func takeRead(_ token: UInt64) -> (PGSlot, number: UInt32) {
        background.load.recordCompletion(token)
        return (PGSlot(index: UInt32(token >> 32)), UInt32(truncatingIfNeeded: token))
    }

    /// The turn of the event loop is over: sends the remaining messages.
    public func endOfTurn() {
        grantReservations()
        storeCompleted()
        sendActingRequests()
        if isReportDue { sendStatistics() }
        requests.endOfTurn()
    }

    /// Submits the turn's transactions to disk as one write, after its messages have been sent. Meanwhile replicas work
    /// on those messages, and clients on their next requests.
    public func turnSent() {
        guard !hasStopped else { return }
        environment.store.endOfTurn()
        storeCompleted()
        requests.endOfTurn()
        background.load.endOfTurn(now: environment.nowMicroseconds)
    }

    // MARK: Time

    /// Call this several times a second.
    public func tick() {
        guard !hasStopped else { return }
        let now = environment.nowMilliseconds
        pace.tick(now: now)
        latencies.tick(now: now)
        heartbeatTick()
        if let map { prober.tick(map, environment) }
        closeTimedOutSessions()
        limitWaitingRequests()
        background.load.tick(now: environment.nowMicroseconds)
        reservations.load = background.load.share
        if isServing { runScrubSteps(all: true) }
        for pg in hosted.all {
            pg.leaseTick()
            pg.watchTick()
        }
        // Once the OSD is up, others wait for its replies. It cannot reply before it has processed all past epochs.
        let isCatchingUp = newEpochs >= OSDLimits.catchUpEpochs
        newEpochs = 0
        let mayBoot = !isUpInMap && !hasLeft && !isCatchingUp && !isDiskHanging && probeBeforeBoot() && isFitToBoot
        if mayBoot, lastBoot.map({ now - $0 >= OSDLimits.bootRetryMilliseconds }) ?? true {
            lastBoot = now
            reportPeers(silentFor: 2 * times.deadHost)
            sendToMonitor(announcement)
        }
        sendUpThruRequest()
        if isServing, now - lastPGTick >= OSDLimits.pgTickMilliseconds {
            lastPGTick = now
            background.secondPassed(for: hosted.all, in: environment.store, milliseconds: now, tuning)
            reservations.isBusy = background.load.isBusy
            acting.isReported = false
            for pg in hosted.all { pg.tick() }
            removeUnneededPGs()
            announceStrayShards()
            removeShardsOfDeletedPools()
        }
        if isServing, now - lastSecond >= 1000 {
            lastSecond = now
            environment.store.secondPassed()
            maintainStore()
            pace.secondPassed(now: now)
            latencies.secondPassed(on: id, sessions, environment)
            if isProbing { environment.store.probeDevice() }
            checkForHangingDisk()
        }
        if isServing, now - lastStatistics >= OSDLimits.statisticsInterval { sendStatistics() }
    }

    /// The boot message. If the disk records a newer epoch than the monitor has sent, the message reports that epoch
    /// instead. Either the newer epochs are still to come, or the monitor has lost them and learns that from this
    /// report. Under older maps, PGs would write versions older than their logs, and lost pools would reappear under
    /// the IDs of new ones.
    private var announcement: MonitorMessage {
        let known = isServing ? Epoch.none : storedEpoch
        guard known <= epoch else { return .alive(id, incarnation: incarnation, epoch: known) }
        var boot = OSDBoot(
            id: id, uuid: uuid, incarnation: incarnation, endpoint: endpoint, clusterEndpoint: clusterEndpoint)
        // Monitors compare the epoch with their own. Monitors of release 0.1 cannot decode it.
        if let map, map.supports(.rollbackDetection) {
            // A disk can be rolled back to before its first startup. The OSD must still report an epoch and a position,
            // because the monitors take a missing epoch or a position of zero as unknown.
            boot.known = (isServing ? nil : storedContent) ?? KnownEpoch(map)
            boot.journalEnd = max(reportedJournalEnd, 1)
        }
        return .boot(boot)
    }

    /// The newest epoch that an earlier incarnation received, with its checksum.
    private var storedContent: KnownEpoch? {
        let stored = readOrStop { () throws(StoreError) in try environment.store.rememberedEpochAndChecksum() }
        guard let stored, let checksum = stored.checksum else { return nil }
        return KnownEpoch(epoch: stored.epoch, checksum: checksum)
    }

    /// The newest epoch that the store records. It was received by an earlier incarnation, or comes from copies that
    /// were imported since, even of pools that are in no map yet.
    private var storedEpoch: Epoch {
        let told: Epoch = readOrStop { () throws(StoreError) in try environment.store.rememberedEpoch() } ?? .none
        let stored = readOrStop { () throws(StoreError) in try environment.store.groups() } ?? []
        return stored.reduce(told) { max($0, PG.newestEpoch(of: $1, in: self)) }
    }

    private func sendStatistics() {
        guard !isDiskHanging else { return }
        lastStatistics = environment.nowMilliseconds
        isReportDue = false
        sendToMonitor(.statistics(unreportedStatistics(at: lastStatistics)))
    }

    /// Whether a version of a PG is on this OSD's disk, for tests; true for a version of an older interval.
    package func hasStored(_ version: Version, of pg: PGID) -> Bool {
        hosted[pg]?.hasStored(version) ?? true
    }

    /// The intervals of a PG, as this OSD knows them, for tests.
    package func intervals(of pg: PGID) -> IntervalHistory? { hosted[pg]?.intervals ?? unhosted[pg] }

    /// Whether this OSD is the PG's primary.
    func isPrimaryOf(_ pg: PGID) -> Bool { isUpInMap && hosted[pg]?.isPrimary == true }

    /// The first epoch of a PG's current interval, if this OSD is its primary; otherwise nil.
    func interval(ofLed pg: PGID) -> Epoch? { isPrimaryOf(pg) ? hosted[pg]?.intervals.current.first : nil }

    /// The number of hosted PGs, for tests.
    package var hostedCount: Int { hosted.all.count }

    /// Checks the invariants of every PG. Call this only between events.
    public func checkInvariants() { for pg in hosted.all { pg.checkInvariants() } }

    /// The state of each PG that this OSD leads or has a copy of, in one line each, for traces and failing tests.
    public var pgSummaries: [String] { hosted.all.filter { $0.isPrimary || !$0.info.isEmpty }.map(\.summary) }

    /// The state of the OSD, and of the PGs that it leads.
    public var statistics: OSDStatistics {
        let usage = environment.store.usage
        var result = OSDStatistics(
            id: id, incarnation: incarnation, epoch: map?.epoch ?? .none, capacity: usage.total, used: usage.used,
            groups: hosted.all.compactMap { $0.isPrimary ? $0.statistics : nil })
        (result.recoveredObjects, result.recoveredBytes) = recovered
        (result.slowPeers, result.linkFaults) = (heartbeats.slowPeers, prober.probes.faults)
        result.isFull = isFull
        result.machine = machine
        result.storeLocation = storeLocation
        result.release = Release.name
        result.journalEnd = reportedJournalEnd
        result.images = environment.imageUse
        result.classes = classes.loaded
        result.conversion = environment.store.conversionState
        result.compression = environment.store.compressionUsage
        (result.space, result.backlogs) = (StoreSpace(of: environment.store, map), background.backlogs)
        (result.wallSeconds, result.repairs) = (environment.wallNanoseconds / 1_000_000_000, repairs)
        let slowWrite = reservations.settings.slowWrite
        result.addPerformance(pace, of: hosted.all.filter(\.isPrimary), slowAfter: slowWrite)
        (result.reads, result.writes) = (requests.reads, requests.writes)
        return result
    }

    /// Announces to the monitor that this OSD is leaving, so that no other OSD waits for it.
    public func announceShutdown() {
        // Report the journal position, so that the monitors record it.
        if isServing { sendStatistics() }
        // Peers treat the announcement as proof that this OSD has stopped, so it must not even answer a waiting read.
        hasLeft = true
        for pg in hosted.all { pg.dropLease() }
        sendToMonitor(.leaving(id, incarnation: incarnation))
    }

    // MARK: Outgoing messages

    /// Sends a message, unless this OSD has stopped.
    func send(_ message: Message, to session: SessionID) {
        if !hasStopped { environment.send(message, to: session) }
    }

    /// Sends a message to the monitor, unless this OSD has stopped.
    func sendToMonitor(_ message: MonitorMessage) {
        if !hasStopped { environment.sendToMonitor(message) }
    }

    /// Stops this OSD, because it cannot continue.
    func stop(because reason: String) {
        guard !hasStopped else { return }
        hasStopped = true
        environment.stop(because: reason)
    }

    /// Returns the store's result, or nil if it failed. The OSD then stops, because its replies cannot be trusted.
    func readOrStop<Value>(_ body: () throws(StoreError) -> Value?) -> Value? {
        do throws(StoreError) {
            return try body()
        } catch {
            stop(after: error)
            return nil
        }
    }
}
