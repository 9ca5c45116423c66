import Authentication
import ClusterMap
import ClusterState
import Glibc
import Protocol
import Wire

/// A monitor as a state machine: it decides every change of the cluster map, sends the map to subscribers, and answers
/// commands.
///
/// The map is a log of epochs. Events that would change it are queued. When no epoch is being stored, all queued
/// changes are evaluated in sequence, each against the map as the previous ones leave it, and together they become one
/// increment. The increment is proposed. Only when it is durable does it become the current map, which is then sent to
/// subscribers. Only then are the commands in it answered, including those that changed nothing but were evaluated
/// against it. An OSD goes up or down at most once in an epoch, and a second such change waits for the next.
///
/// Confined to one event loop. It reads no clock and does no I/O except through its environment, and the same events
/// cause the same actions.
package final class MonitorCore<Environment: MonitorEnvironment> {
    /// The monitor's name and address, as status shows them.
    package let identity: MonitorIdentity
    /// The newest stored map.
    package private(set) var map: OSDMap
    /// Records that are stored with the map, and that only monitors see.
    package private(set) var records: MonitorRecords

    /// The process around the core: its sessions, its map log and its clocks.
    unowned let process: Environment
    let times: MonitorTimes
    /// When this monitor became the leader, in seconds since 1970.
    private let leaderSince: UInt64
    var sessions = SessionTable()
    private var fencedClients = FencedClients()
    var watch: OSDTracker
    var failureDetector: FailureDetector
    var pgs: PGTable
    var merges = MergeTracker()
    private var keptPools = KeptPoolTracker()
    var health = HealthTracker()
    var level = LevelTracker()
    var conversion = ConversionTracker()
    var gateways: GatewayTracker
    /// The newest report of each pool's schedules.
    var schedules: [PoolID: ScheduleReport] = [:]
    var services = ServiceTracker()
    var daemons = DaemonTracker()
    var metadataServers: MetadataServerTracker
    var metadataRelay = MetadataRelay()
    var lockTracker = MaintenanceLockTracker()
    var renewal = RenewalTracker()
    var duplicateOSDs = DuplicateIncarnations()
    var journals: JournalTracker
    var rebalancing = RebalanceTracker()
    var arbiter = RoomArbiter()
    var usage: UsageHistory
    /// See `ClusterView.awaitsCounts`.
    var awaitingCounts: [(request: CommandRequest, session: SessionID)] = []
    lazy var overview = BackgroundQuery(process)
    private var lastTick: UInt64
    private var waiting: [Change] = []
    private var proposed: Proposal?
    private var lastIncrement: (epoch: Epoch, bytes: Bytes)?

    /// A requested change of the map.
    enum Change: Hashable {
        case boot(OSDBoot, SessionID)
        case down(FailureDetector.Verdict)
        /// The incarnation is alive in this epoch (`up_thru`).
        case alive(OSDIncarnation, Epoch)
        /// The incarnation runs on a different machine than the map shows.
        case machine(OSDIncarnation, String)
        /// The incarnation's disk has this fault; nil if the fault has cleared.
        case disk(OSDIncarnation, DiskFault?)
        /// The incarnation has found this many damaged copies.
        case repairs(OSDIncarnation, UInt64)
        /// An OSD has been down for too long.
        case out(OSDIncarnation)
        /// Slow OSDs may change their stage.
        case slowOSDs
        /// Exactly these OSDs should not be primaries.
        case avoid(Set<OSDID>)
        case acting(OSDIncarnation, ActingRequest)
        /// All PGs of a pool have trimmed these snapshots.
        case trimmed(PoolID, SnapIntervals)
        /// A pool has reached its quota, or has space again.
        case quota(PoolID, isReached: Bool)
        /// Entries of the blocklist have expired.
        case expireBlocklist
        /// The PGs of a pool were split and are clean on their old OSDs, so `pgp_num` can rise.
        case spread(PoolID)
        /// There are enough hosts or disks to widen the failure domain.
        case widenDomains
        /// Monitors are waiting for a vote, or have moved.
        case joiningMonitors
        /// Pauses PGs of a pool for a merge.
        case pausedForMerge(PoolID)
        /// The paused PGs were not ready in time, and serve again.
        case abortMerge(PoolID)
        /// The paused PGs are ready to be merged.
        case merge(PoolID)
        /// The mute of a health check ends.
        case unmute(String)
        /// Lines of the cluster log have waited too long for an epoch.
        case lines
        /// Raise the format level, or record how long the raise has been waiting.
        case level(LevelTracker.Step)
        /// Store the journal positions of all OSDs.
        case journals
        /// A gateway has been silent for too long.
        case silent(String)
        /// The host that holds the maintenance lock has recovered.
        case releaseLock(MaintenanceLock)
        /// The ticket keys rotate.
        case serviceKeys
        /// A daemon has stored the new key of its entity.
        case hasNewKey(EntityName)
        /// The balancer or automatic `pg_num` may take a step.
        case rebalance
        /// The history of usage is to be stored.
        case usage
        /// File systems need a server, or have been formatted.
        case metadataServers
        /// One room serves alone, or the other one has caught up.
        case survivingRoom
        /// A call of the webhook has ended.
        case webhook(WebhookRecord)
        /// Deleted pools have expired, or their space is needed.
        case keptPools
        /// The sender is kept for the audit log, because its session may end first.
        case command(CommandRequest, SessionID, SessionTable.CommandKey, MonitorPeer)
    }

    /// An epoch that is being stored.
    private struct Proposal {
        var map: OSDMap
        var records: MonitorRecords
        var increment: OSDMap.Increment
        var entry: MapLogEntry
        var replies: [Reply]
    }

    private struct Reply {
        var reply: CommandReply
        var session: SessionID
        /// The reply's cache key. It outlives the session, which may be gone when the reply is ready: the client then
        /// resends the command in another session.
        var key: SessionTable.CommandKey
        /// False for a routine request, which is idempotent, so its reply is not cached.
        var isRemembered = true
    }

    /// Creates a monitor that starts with the newest map of its log. Every OSD that is up in the map gets the whole
    /// grace period.
    package init(
        identity: MonitorIdentity, map: OSDMap, records: MonitorRecords = MonitorRecords(),
        times: MonitorTimes = MonitorTimes(), environment: Environment
    ) {
        MonitorBounds.check()
        precondition(map.epoch >= Epoch(1), "a monitor begins with a map")
        self.identity = identity
        self.map = map
        self.records = records
        self.times = times
        self.process = environment
        pgs = PGTable(map)
        leaderSince = environment.wallSeconds
        lastTick = environment.nowMilliseconds
        watch = OSDTracker(map, now: lastTick)
        watch.links.times = times.failureTimeouts
        failureDetector = FailureDetector(map, now: lastTick)
        gateways = GatewayTracker(now: lastTick)
        metadataServers = MetadataServerTracker(now: lastTick)
        metadataRelay.fileSystems = records.fileSystems
        journals = JournalTracker(now: lastTick)
        usage = UsageHistory(records)
    }

    // MARK: Sessions

    /// Handles a newly opened session.
    package func sessionOpened(_ id: SessionID, peer: MonitorPeer) {
        if fencedClients.contains(peer) { return process.send(FencedClients.refusal, to: id) }
        if !refuseIfOutdated(id, peer) { sessions.open(id, peer: peer) }
    }

    /// Handles a broken connection. The session may resume.
    package func sessionInterrupted(_ id: SessionID) {
        guard let session = sessions[id] else { return }
        sessions.setConnected(id, false)
        gateways.lost(id)
        metadataServers.lost(id, now: process.nowMilliseconds)
        guard let osd = session.peer.osd, let number = session.osdIncarnation else { return }
        let incarnation = OSDIncarnation(id: osd, incarnation: number)
        // The OSD may already have a newer session. In that case, the old session ends a minute later.
        if !sessions.isConnected(incarnation) {
            failureDetector.recordSessionLost(incarnation, now: process.nowMilliseconds)
            checkFailure(incarnation)
        }
    }

    /// Handles a resumed session. `peer` is the identity that the new connection has authenticated; nil if it has not
    /// changed.
    package func sessionResumed(_ id: SessionID, peer: MonitorPeer? = nil) {
        if let peer { sessions.setPeer(id, peer) }
        sessions.setConnected(id, true)
        guard let session = sessions[id], let osd = session.peer.osd, let incarnation = session.osdIncarnation else {
            return
        }
        failureDetector.recordSessionOpened(OSDIncarnation(id: osd, incarnation: incarnation))
    }

    /// Forgets a session that has ended.
    package func sessionClosed(_ id: SessionID) {
        sessionInterrupted(id)
        sessions.close(id)
    }

    // MARK: Events

    /// Handles a message of a session. If the sender is not allowed to send it, the message is logged and dropped.
    package func receive(_ message: MonitorMessage, from id: SessionID) {
        guard let session = sessions[id] else { return }
        guard !message.isOfOSD || mayActAsOSD(session.peer) else {
            return refuse(session, "a message that only an OSD with mon 'profile osd' may send")
        }
        switch message {
        case .subscribe(let have): subscribe(id, have: have)
        case .wantTickets:
            sessions.confirmKeyHandover(id)
            grantTickets(to: id)
        case .boot(let boot):
            guard session.peer.osd == boot.id else { return refuse(session, "a boot of \(boot.id)") }
            queueBoot(boot, from: id)
        case .failure(let failure):
            guard session.peer.osd == failure.reporter else {
                return refuse(session, "a report of \(failure.reporter)")
            }
            // A reporter that is about to go down may itself be at fault.
            guard let reporter = map.osds[failure.reporter], failure.target != failure.reporter,
                !reporter.isUp
                    || proposed?.map.isUp(failure.reporter) != false
                        && session.osdIncarnation ?? reporter.incarnation == reporter.incarnation
            else { return }
            handleFailureReport(failure)
        case .failureWithdrawn(let failure):
            guard session.peer.osd == failure.reporter else {
                return refuse(session, "a report of \(failure.reporter)")
            }
            watch.links.withdraw(failure, now: process.nowMilliseconds)
        case .alive(let osd, let incarnation, let epoch):
            guard session.peer.osd == osd else { return refuse(session, "a liveness report for \(osd)") }
            guard !detectLostEpoch(epoch, knownBy: session.peer, id) else { return }
            submitChange(.alive(OSDIncarnation(id: osd, incarnation: incarnation), min(epoch, map.epoch)))
        case .acting(let osd, let incarnation, let requests):
            guard session.peer.osd == osd else { return refuse(session, "an acting set request for \(osd)") }
            for request in requests where waiting.count < MonitorBounds.waitingChanges {
                enqueue(.acting(OSDIncarnation(id: osd, incarnation: incarnation), request))
            }
            proposeQueuedChanges()
        case .leaving(let osd, let incarnation):
            guard session.peer.osd == osd else { return refuse(session, "a shutdown notice for \(osd)") }
            recordEnd(of: OSDIncarnation(id: osd, incarnation: incarnation), "it stopped", isFromOSD: true)
        case .statistics(let statistics):
            guard session.peer.osd == statistics.id else {
                return refuse(session, "statistics of \(statistics.id)")
            }
            record(statistics, from: id)
        case .command(let request): execute(request, from: id)
        case .maps, .commandReply, .bootRefused, .tickets, .keyring, .quorum, .noQuorum, .settings, .convertStore:
            refuse(session, "a message that only monitors send")
        }
    }

    private func refuse(_ session: SessionTable.Session, _ what: String) {
        process.logNotice("\(session.peer.name) sent \(what): dropped")
    }

    /// Advances the time. Must be called about every `MonitorTimes.tick`.
    package func tick() {
        let now = process.nowMilliseconds
        let wasHeldUp = now - lastTick >= times.failureTimeouts.heldUp
        if wasHeldUp { failureDetector.resetTimeouts(now: now) }
        metadataServers.tick(now: now, wasHeldUp: wasHeldUp)
        watch.links.times = times.failureTimeouts.detectingDeadHosts(after: records.deadHostSeconds)
        watch.links.expire(now: now, wasHeldUp: wasHeldUp)
        lastTick = now
        watch.tick(now: now)
        // All OSDs that are found dead at this tick go down in one epoch.
        let verdicts = failureDetector.verdicts(failureContext) { arbiter.admits($0, reporters: $1, view) }
        let rooms = arbiter.tick(view, sessions)
        for verdict in verdicts + rooms.verdicts { enqueue(.down(verdict)) }
        for osd in journals.takeConfirmedRollbacks(now: now) { enqueue(.down(.rolledBack(osd))) }
        if let osds = changedAvoidedPrimaries() { enqueue(.avoid(osds)) }
        if rooms.isSurvivorOutdated { enqueue(.survivingRoom) }
        for osd in watch.downTooLong(map, now: now, after: downOut, except: arbiter.osdsKeptIn(map)) {
            enqueue(.out(osd))
        }
        if watch.slowOSDs.evaluateIfDue(in: map, now: now) { enqueue(.slowOSDs) }
        let ends = [map.blocklist.values.min(), map.blockedAddresses.values.min()].compactMap { $0 }
        if let end = ends.min(), end <= view.clocks.lowerBound { enqueue(.expireBlocklist) }
        for pool in poolsToSpread { enqueue(.spread(pool)) }
        if areServiceKeysDue { enqueue(.serviceKeys) }
        if journals.isDue(now: now) { enqueue(.journals) }
        if keptPools.isDue(view) { enqueue(.keptPools) }
        grantPendingTickets()
        watchQuotas()
        resumeCommandsAwaitingCounts()
        if view.widerDomains != nil || map.crush.lacksDisks { enqueue(.widenDomains) }
        if view.areMonitorsToChange { enqueue(.joiningMonitors) }
        checkHealthChanges()
        raiseLevelIfDue()
        advanceStoreConversion()
        detectSilentGateways()
        watchServices()
        watchMetadataServers()
        releaseLockIfAbandoned()
        watchMonitorKeys()
        watchRebalancing()
        proposeQueuedChanges()
        continueMerging()
        for id in sessions.subscribersBehind(map.epoch) { sendUpdates(id) }
    }

    /// Pools whose PGs were split and are clean on their old OSDs. Now each PG can get its own placement (`pgp_num`).
    private var poolsToSpread: [PoolID] {
        map.poolsInOrder.filter { pool in
            pool.placementGroupCount < pool.wantedPlacementGroupCount
                && view.states(of: pool).allSatisfy { $0.reported?.isSuperset(of: .activeClean) == true }
        }.map(\.id)
    }

    /// Makes the proposed epoch the current map once it is durable, and sends it to subscribers.
    package func committed(_ epoch: Epoch) {
        guard let proposal = proposed, proposal.entry.epoch == epoch else {
            preconditionFailure("epoch \(epoch) is committed, proposed is \(String(describing: proposed?.entry.epoch))")
        }
        proposed = nil
        let (before, recordsBefore) = (map, records)
        map = proposal.map
        records = proposal.records
        lastIncrement = (epoch, proposal.entry.increment)
        let changed = proposal.increment.changedOSDs
        watch.handleMapChange(changed, from: before, to: map)
        failureDetector.handleMapChange(changed, from: before, to: map, now: process.nowMilliseconds)
        pgs.handleMapChange(map, after: before, proposal.increment)
        for pool in proposal.increment.removedPools { merges.forget(pool) }
        if map.level > before.level {
            for id in sessions.sessionsBelowLevel(map.level) {
                guard let peer = sessions[id]?.peer, refuseIfOutdated(id, peer) else { continue }
                sessionClosed(id)
            }
        }
        for id in sessions.subscribers { sendUpdates(id) }
        if !proposal.entry.records.isEmpty { handleRecordChanges(recordsBefore) }
        for change in proposal.entry.records {
            sendKey(changedBy: change, recordsBefore)
            trackGateway(change)
        }
        if proposal.entry.records.contains(where: { MonitorRecords.isSetting($0.key) }) { sendSettings() }
        if proposal.entry.records.contains(where: { MonitorRecords.isFileSystem($0.key) }) { handleFileSystemChanges() }
        for reply in proposal.replies { send(reply) }
        closeSessionsWithRevokedKeys(recordsBefore)
        proposeQueuedChanges()
    }

    // MARK: Changes

    /// Queues a change. It is evaluated now, or after the epoch that is being stored.
    func submitChange(_ change: Change) {
        enqueue(change)
        proposeQueuedChanges()
    }

    /// Queues a change unless an equal change is queued. A change that is already being stored is not treated as a
    /// duplicate, because the opposite change may have arrived since.
    private func enqueue(_ change: Change) {
        if !waiting.contains(change) { waiting.append(change) }
    }

    /// Queues a command that may change the map. If the same command is waiting already, the reply goes to the session
    /// that sent it last.
    func submitChange(_ request: CommandRequest, from session: SessionID) {
        guard let key = sessions.key(of: request.number, from: session), let peer = sessions[session]?.peer else {
            return
        }
        for (index, change) in waiting.enumerated() {
            guard case .command(_, _, key, _) = change else { continue }
            waiting[index] = .command(request, session, key, peer)
            return
        }
        let input = waiting.reduce(request.input.count) { sum, change in
            if case .command(let other, _, _, _) = change { sum + other.input.count } else { sum }
        }
        guard waiting.count < MonitorBounds.waitingChanges, input <= MonitorBounds.waitingInput else {
            let message = "the monitor has \(waiting.count) changes to store: try again"
            let reply = CommandReply(number: request.number, errno: EAGAIN, message: message)
            return process.send(.commandReply(reply), to: session)
        }
        submitChange(.command(request, session, key, peer))
    }

    private func proposeQueuedChanges() {
        while proposed == nil, !waiting.isEmpty {
            var count = waiting.count
            while let fault = propose(first: count) {
                // Changes that are too large for one epoch may fit into two. A single change that is too large must not
                // block the others.
                guard count > 1 else {
                    refuse(waiting.removeFirst(), fault)
                    break
                }
                count /= 2
            }
        }
    }

    /// Evaluates the first `count` queued changes, and proposes them as one epoch. If no reader could decode that
    /// epoch, all of them remain queued, and the error is returned.
    private func propose(first count: Int) -> WireError? {
        var draft = MapDraft(after: map, records: records)
        draft.earlierLines = health.lines
        var replies: [Reply] = []
        var later: [Change] = []
        for change in waiting.prefix(count) where !prepare(change, &draft, &replies) { later.append(change) }
        if !draft.isEmpty || waiting.prefix(count).contains(.lines) { draft.logEarlierLines() }
        if draft.isEmpty {
            precondition(later.isEmpty, "\(later.count) changes wait for nothing")
            waiting.removeFirst(count)
            for reply in replies { send(reply) }
            return nil
        }
        recordJournalEnds(&draft)
        draft.recordTime(changesSince: map, at: process.wallSeconds)
        let entry: MapLogEntry
        do throws(WireError) { entry = try draft.finish() } catch { return error }
        health.clearQueuedLines()
        waiting.replaceSubrange(..<count, with: later)
        proposed = Proposal(
            map: draft.map, records: draft.records, increment: draft.increment, entry: entry, replies: replies)
        process.propose(entry)
        return nil
    }

    private func refuse(_ change: Change, _ fault: WireError) {
        process.logNotice("a change is refused, because it would make the map unreadable: \(fault)")
        guard case .command(let request, let session, let key, _) = change else { return }
        let message = "the cluster map would be too large: \(fault)"
        let reply = CommandReply(number: request.number, errno: ENOSPC, message: message)
        send(Reply(reply: reply, session: session, key: key))
    }

    /// Evaluates a change, and adds its result to the draft. Returns false if it must wait for the next epoch.
    private func prepare(_ change: Change, _ draft: inout MapDraft, _ replies: inout [Reply]) -> Bool {
        switch change {
        case .boot(let boot, let session): return prepareBoot(boot, session, &draft)
        case .out(let incarnation):
            prepareMarkOut(incarnation, &draft)
            return true
        case .down(let verdict): return prepareMarkDown(verdict, &draft)
        case .avoid(let osds):
            prepareAvoidedPrimaries(osds, &draft)
            return true
        case .slowOSDs:
            for line in SlowOSDPolicy(view).apply(to: &draft) { logEvent(line.text, line.level, &draft) }
            for osd in draft.settled.sorted() where draft.map.osds[osd]?.slowStage == .setAside {
                recordJournalEnd(of: osd, &draft)
            }
            return true
        case .acting(let incarnation, let request):
            draft.setPGTemp(request, by: incarnation)
            return true
        case .expireBlocklist:
            let now = view.clocks.lowerBound
            for (client, end) in draft.map.blocklist where end <= now { draft.blocklist(client, until: 0) }
            for (address, end) in draft.map.blockedAddresses where end <= now { draft.block(address, until: 0) }
            return true
        case .spread(let id):
            guard var pool = draft.map.pools[id], pool.placementGroupCount < pool.wantedPlacementGroupCount else {
                return true
            }
            pool.placementGroupCount = pool.wantedPlacementGroupCount
            draft.set(pool)
            logEvent("the PGs of pool '\(pool.name)' get their own placement in epoch \(draft.epoch)", &draft)
            return true
        case .widenDomains:
            prepareWiderFailureDomain(&draft)
            return true
        case .joiningMonitors:
            prepareJoiningMonitors(&draft)
            return true
        case .pausedForMerge(let pool):
            prepareMergePause(pool, &draft)
            return true
        case .abortMerge(let pool):
            prepareMergeAbort(pool, &draft)
            return true
        case .merge(let pool): return prepareMerge(pool, &draft)
        case .alive(let incarnation, let epoch):
            // If this epoch marks the OSD up or down, its PGs begin new intervals, and will ask again.
            if draft.settled.contains(incarnation.id) { return true }
            guard draft.map.incarnation(of: incarnation.id) == incarnation, var record = draft.map.osds[incarnation.id],
                record.upThru < epoch
            else {
                return true
            }
            record.upThru = epoch
            draft.set(incarnation.id, record)
            return true
        case .machine(let incarnation, let machine):
            prepareMachineChange(incarnation, machine, &draft)
            return true
        case .disk(let incarnation, let fault):
            prepareDiskFault(incarnation, fault, &draft)
            return true
        case .repairs(let incarnation, let count):
            prepareRepairCount(incarnation, count, &draft)
            return true
        case .quota(let pool, let isReached):
            prepareQuota(pool, isReached: isReached, &draft)
            return true
        case .unmute(let code):
            draft.setMute(code, to: nil)
            return true
        // Every epoch carries the queued log lines, so there is nothing to add.
        case .lines: return true
        case .level(let step):
            prepareLevel(step, &draft)
            return true
        case .journals:
            for osd in watch.reports.keys.sorted() { recordJournalEnd(of: osd, &draft) }
            return true
        case .silent(let gateway):
            prepareSilentGateway(gateway, &draft)
            return true
        case .releaseLock(let lock):
            prepareLockRelease(lock, &draft)
            return true
        case .serviceKeys:
            prepareServiceKeys(&draft)
            return true
        case .rebalance:
            prepareRebalancing(&draft)
            return true
        case .usage:
            usage.store(in: &draft)
            return true
        case .metadataServers:
            prepareMetadataServers(&draft)
            return true
        case .survivingRoom:
            if draft.map.flags.contains(.stretched) { draft.setSurvivingRoom(RoomArbiter.survivor(view)) }
            return true
        case .webhook(let webhook):
            draft.update(webhook)
            return true
        case .keptPools:
            keptPools.apply(to: &draft, view)
            return true
        case .hasNewKey(let name):
            draft.forgetFormerKey(of: name)
            return true
        case .trimmed(let pool, let snaps):
            prepareTrimmedSnaps(pool, snaps, &draft)
            return true
        case .command(let request, let session, let key, let peer):
            // The reply may have been cached while this resent request was queued.
            let known = sessions.cachedReply(to: key).map { CommandOutcome($0) }, before = draft.changes
            guard let outcome = known ?? CommandTable.change(request, &draft, context: view) else { return false }
            let audit = AuditedCommand(request, by: peer, at: identity.name, seconds: process.wallSeconds)
            if known == nil, let line = audit.log(outcome, hasChanged: draft.changes != before, in: &draft) {
                process.logNotice(line)
            }
            let isUnreported = !Self.isPeriodicRequest(request) || draft.changes != before
            replies.append(Reply(reply: outcome.reply, session: session, key: key, isRemembered: isUnreported))
            return true
        }
    }

    private func send(_ reply: Reply) {
        if reply.isRemembered { sessions.cacheReply(reply.reply, for: reply.key) }
        process.send(.commandReply(reply.reply), to: reply.session)
    }

    // MARK: Subscribers

    private func subscribe(_ id: SessionID, have: Epoch) {
        guard let peer = sessions[id]?.peer else { return }
        guard !detectLostEpoch(have, knownBy: peer, id) else { return }
        if fencedClients.check(peer, having: have, records) {
            process.logNotice("\(Text.short(peer.name)) is fenced: its map is from before the rebuild")
            process.send(FencedClients.refusal, to: id)
            return sessionClosed(id)
        }
        let isBehind = map.epoch.rawValue - min(have.rawValue, map.epoch.rawValue) > UInt32(MonitorLimits.increments)
        switch peer.osd {
        case _? where have == .none:
            let first = process.increments(after: Epoch(1))
            sendMaps(full: process.firstMap(), increments: first, to: id)
            sessions.setLastSentEpoch(id, Epoch(1 + UInt32(first.count)))
        // An epoch newer than the map is treated as no epoch.
        case nil where have == .none || isBehind, _ where have > map.epoch:
            sendMaps(full: map.encoded, increments: [], to: id)
            sessions.setLastSentEpoch(id, map.epoch)
        default:
            sessions.setLastSentEpoch(id, have)
        }
        sendUpdates(id)
    }

    /// Sends a subscriber the maps that it does not have yet, a limited number at a time.
    private func sendUpdates(_ id: SessionID) {
        guard var lastSent = sessions[id]?.lastSent else { return }
        for _ in 0..<MonitorBounds.updatesPerTurn where lastSent < map.epoch {
            // Most epochs only change snapshots. Skipping them keeps an OSD's startup as fast after years as after
            // days.
            if lastSent != map.epoch.previous, let skipTarget = process.skipTarget(from: lastSent) {
                sendMaps(full: skipTarget.map, increments: [], to: id)
                lastSent = skipTarget.epoch
                continue
            }
            let increments: [Bytes]
            if let last = lastIncrement, last.epoch == map.epoch, lastSent == last.epoch.previous {
                increments = [last.bytes]
            } else {
                increments = process.increments(after: lastSent)
            }
            // The store has failed, and the monitor stops.
            guard !increments.isEmpty else { return }
            sendMaps(full: nil, increments: increments, to: id)
            lastSent = Epoch(lastSent.rawValue + UInt32(increments.count))
        }
        precondition(lastSent <= map.epoch, "epoch \(lastSent) is told, stored is \(map.epoch)")
        sessions.setLastSentEpoch(id, lastSent)
    }

    private func sendMaps(full: Bytes?, increments: [Bytes], to id: SessionID) {
        process.send(.maps(MapUpdate(cluster: map.cluster, full: full, increments: increments)), to: id)
    }

    /// The state that commands may read.
    var view: ClusterView {
        ClusterView(
            identity: identity, map: map, pgs: pgs, watch: watch, wallSeconds: process.wallSeconds,
            records: records, unguessable: process.unguessable,
            osdsWithKey: { [sessions] in
                Set(sessions.withKey.compactMap { sessions[$0] }.filter(\.isConnected).compactMap(\.peer.osd))
            },
            peerLevels: { [sessions] in sessions.levels }, connectedEntities: { [sessions] in sessions.entities },
            clientsWithKeys: { [sessions] in sessions.clientsWithKeys },
            quorum: process.monitors, firstMap: process.firstMap, storedMap: process.storedMap,
            lines: health.lines, gateways: gateways,
            duplicateOSDs: duplicateOSDs.endpoints(now: process.nowMilliseconds),
            started: [DaemonOption.downOutInterval.name: "\(times.downOut / 1000)"], leaderSince: leaderSince,
            lockSilence: lockTracker.timeSinceReport(of: records.maintenanceLock, now: process.nowMilliseconds),
            schedules: schedules, services: services, daemons: daemons,
            isConnected: { [sessions] in sessions.isConnected($0) }, metadataServers: metadataServers, usage: usage,
            nowMilliseconds: process.nowMilliseconds)
    }
}
