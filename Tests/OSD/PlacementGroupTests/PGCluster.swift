import ClusterMap
import PlacementGroup
import Protocol
import Storage
import Testing
import Wire

/// A seeded cluster of PGs with random maps, crashes, session resets and clients. Checks the history of every object.
final class PGCluster {
    struct EpochRecord {
        var up: Set<OSDID>
        var incarnations: [OSDID: Int]
        var raw: [PGID: [OSDID]]
        var upThru: [OSDID: Epoch] = [:]
        var temporary: [PGID: [OSDID]] = [:]
        var snapshots: PoolSnapshots?
        var blocklist: Set<UInt64> = []
        /// The number of PGs. `lowering` and `merge` reduce it.
        var groupCount: UInt32 = 2
        var lowering: Pool.Lowering?
        var merge: Pool.Merge?
        var erasure: ErasureScheme?

        func placement(_ pg: PGID) -> OSDMap.Placement {
            let up = (raw[pg] ?? []).filter { self.up.contains($0) }
            let temporary = (temporary[pg] ?? []).filter { self.up.contains($0) }
            guard let erasure else { return OSDMap.Placement(up: up, acting: temporary.isEmpty ? up : temporary) }
            let shardHolders = (raw[pg] ?? []).map { self.up.contains($0) ? $0 : .none }
            let copies = shardHolders.prefix(erasure.copies).filter { $0 != .none }
            let acting = temporary.isEmpty ? copies : temporary
            var placement = OSDMap.Placement(
                up: shardHolders, upPrimary: up.first, acting: temporary.isEmpty ? shardHolders : temporary,
                primary: acting.first
            )
            placement.copies = .init(up: copies, acting: acting)
            return placement
        }

        func upThru(of pg: PGID) -> Epoch { placement(pg).primary.flatMap { upThru[$0] } ?? .none }
    }

    struct Operation {
        var request: OperationRequest
        var isWrite: Bool
        /// The value written; 0 for a removal.
        var value: UInt64
    }

    let pool: Pool
    let pgs: [PGID]
    var random: SeededGenerator
    var hosts: [TestHost] = []
    var epochs: [EpochRecord] = []
    var links: [[(message: PGMessage, from: Int, to: Int)]] = []
    var requests: [(request: OperationRequest, to: OSDID, incarnation: Int)] = []
    var replies: [OperationReply] = []
    /// The events sent to watchers.
    var events: [(event: WatchEvent, to: SessionID)] = []
    /// Observes each message between OSDs, with its sender and its receiver.
    var onSend: ((PGMessage, OSDID, OSDID) -> Void)?
    var clientEpoch = Epoch(1)
    var actingWanted: [(osd: OSDID, incarnation: Int, pg: PGID, osds: [OSDID])] = []
    var branches: [RareBranch: Int] = [:]
    var now: UInt64 = 0
    /// How far the wall clock is ahead, in seconds.
    var clockError: UInt64 = 0
    /// OSDs that are marked down but whose processes may still run.
    var possiblyAlive: Set<OSDID> = []
    /// Overrides the pool's `min_size` from the next epoch on.
    var minSize: UInt8?
    var upThruWanted: [(osd: OSDID, incarnation: Int, epoch: Epoch)] = []
    /// The one operation under way on each object.
    var pending: [ObjectID: Operation] = [:]
    /// The last acknowledged value of each object.
    var acknowledged: [ObjectID: UInt64] = [:]
    var nextNumber: UInt64 = 1
    /// True when writes change attributes and omap, too.
    var writesMetadata = false
    /// The OSD whose copy of each object was damaged last.
    var damaged: [ObjectID: OSDID] = [:]
    var completed = 0
    /// The workload and model for snapshots. If nil, clients use only the values of whole objects.
    var history: SnapshotHistory?
    let objects: [ObjectID]
    let copies = 3
    /// Whether objects are sent in several parts.
    var sendsParts: Bool
    /// Whether a part has two blocks instead.
    var sendsBlocks = false
    /// The cluster's level, unless a host's flags have a higher one.
    var level = FormatLevel.oldest
    /// Whether several OSDs crash at once. Off when copies are also damaged, because one good copy must remain.
    var hasMultipleCrashes: Bool

    init(seed: UInt64, osds: Int, erasure: ErasureScheme? = nil) {
        random = SeededGenerator(seed: seed)
        sendsParts = seed % 3 == 0
        hasMultipleCrashes = seed % 4 == 1
        var pool = Pool(id: PoolID(1), name: "p", size: 3, minSize: 2, groupCount: 2, rule: 0, created: Epoch(1))
        if let erasure {
            (pool.kind, pool.erasure) = (.erasure, erasure)
            (pool.size, pool.minSize) = (UInt8(erasure.positions), UInt8(erasure.dataShards + 1))
        }
        self.pool = pool
        pgs = Array(pool.groups)
        objects = (0..<12).map { ObjectID(pool: PoolID(1), hash: UInt32($0 * 7 + 1), name: ObjectName("o\($0)")) }
        let all = (0..<osds).map { OSDID(Int32($0)) }
        let raw = Dictionary(uniqueKeysWithValues: pgs.map { ($0, Array(all.prefix(Int(pool.size)))) })
        let first = EpochRecord(
            up: Set(all), incarnations: Dictionary(uniqueKeysWithValues: all.map { ($0, 0) }), raw: raw,
            erasure: erasure)
        epochs = [EpochRecord(up: [], incarnations: [:], raw: [:]), first]
        links = Array(repeating: [], count: osds * osds)
        hosts = all.map { TestHost(osd: $0, cluster: self) }
        for host in hosts { host.start() }
    }

    func send(_ message: PGMessage, from: OSDID, to: OSDID) {
        onSend?(message, from, to)
        let (a, b) = (Int(from.rawValue), Int(to.rawValue))
        links[a * hosts.count + b].append((message, hosts[a].incarnation, hosts[b].incarnation))
    }

    func newEpoch(_ change: (inout EpochRecord) -> Void) {
        var record = epochs[epochs.count - 1]
        change(&record)
        epochs.append(record)
    }

    /// The pool in an epoch.
    func pool(_ record: EpochRecord) -> Pool {
        var pool = pool
        pool.snapshots = record.snapshots
        if let minSize { pool.minSize = minSize }
        (pool.groupCount, pool.placementGroupCount) = (record.groupCount, record.groupCount)
        (pool.lowering, pool.merge) = (record.lowering, record.merge)
        return pool
    }

    // MARK: Events

    func step(faults: Bool) {
        switch Int.random(in: 0..<100, using: &random) {
        case 0..<45: deliver()
        case 45..<65: completeDisk()
        case 65..<69: completeRead()
        case 69: grantReservations()
        case 70..<78: deliverRequest()
        case 78..<84: advanceOneOSD()
        case 84..<94: startOperation()
        case 95..<97 where faults: crashOrRestart()
        case 97 where faults: changePlacement()
        case 98 where faults: resetSession()
        case 94 where faults && level.supports(.writeRefusals): exhaustSpace()
        case 94: startOperation()
        case 99: Bool.random(using: &random) ? commitUpThru() : commitActing()
        default: handleReplies()
        }
        checkInvariants()
        handleReplies()
    }

    /// Delivers one message and completes some transactions of one disk.
    func goOn() {
        deliver()
        completeDisk()
        checkInvariants()
    }

    private func checkInvariants() {
        for host in hosts where host.isRunning { host.pgs.forEach { $0.checkInvariants() } }
    }

    private func deliver() {
        let busy = links.indices.filter { !links[$0].isEmpty }
        guard let link = busy.randomElement(using: &random) else { return }
        let (message, sent, meant) = links[link].removeFirst()
        let (a, b) = (link / hosts.count, link % hosts.count)
        guard hosts[b].isRunning, hosts[b].incarnation == meant, hosts[a].incarnation == sent else { return }
        hosts[b].receive(message, from: OSDID(Int32(a)))
    }

    private func completeDisk() {
        guard let host = hosts.filter({ $0.isRunning && !$0.store.pending.isEmpty }).randomElement(using: &random)
        else { return }
        for _ in 0..<Int.random(in: 1...host.store.pending.count, using: &random) { host.completeCommit() }
    }

    private func completeRead() {
        guard let host = hosts.filter({ $0.isRunning && !$0.reads.isEmpty }).randomElement(using: &random)
        else { return }
        host.completeRead(at: Int.random(in: 0..<host.reads.count, using: &random))
    }

    private func advanceOneOSD() {
        let newest = epochs.count - 1
        let behind = hosts.filter { $0.isRunning && Int($0.epoch.rawValue) < newest }
        let pick = Int.random(in: 0...behind.count, using: &random)
        if pick < behind.count { return behind[pick].advance() }
        guard Int(clientEpoch.rawValue) < newest else { return }
        let old = epochs[Int(clientEpoch.rawValue)]
        clientEpoch = clientEpoch.next
        let new = epochs[Int(clientEpoch.rawValue)]
        for (_, operation) in pending.sorted(by: { $0.value.request.id.number < $1.value.request.id.number })
        where old.placement(operation.request.group) != new.placement(operation.request.group) {
            send(operation.request)
        }
    }

    func send(_ request: OperationRequest) {
        let record = epochs[Int(clientEpoch.rawValue)]
        guard let primary = record.placement(request.group).primary else { return }
        var request = request
        request.epoch = clientEpoch
        requests.append((request, primary, record.incarnations[primary] ?? 0))
    }

    private func deliverRequest() {
        guard !requests.isEmpty else { return }
        let (request, osd, incarnation) = requests.removeFirst()
        let host = hosts[Int(osd.rawValue)]
        guard host.isRunning, host.incarnation == incarnation else { return }
        host.receive(request, from: SessionID(1))
    }

    private func startOperation() {
        let idle = objects.filter { pending[$0] == nil }
        guard let object = idle.randomElement(using: &random) else { return }
        let number = nextNumber
        nextNumber += 1
        if let history { return history.start(number, on: object, in: self) }
        let isWrite = random.chance(60)
        let isRemoval = isWrite && random.chance(12)
        let steps: [ObjectOperation] =
            isRemoval
            ? [.create(exclusive: false), .remove]
            : isWrite ? write(number) : [.read(offset: 0, length: 8)]
        let request = OperationRequest(
            id: RequestID(client: 1, number: number), epoch: clientEpoch, group: pool.group(ofHash: object.hash),
            object: object, steps: steps)
        pending[object] = Operation(request: request, isWrite: isWrite, value: isRemoval ? 0 : number)
        send(request)
    }

    /// Each object holds the last request's number in eight bytes. Some writes overwrite instead of replacing the
    /// object, as is allowed during a push.
    private func write(_ number: UInt64) -> [ObjectOperation] {
        let data = Bytes.encoding { $0.writeU64(number) }
        if !writesMetadata, random.chance(50) { return [.write(offset: 0, data: data)] }
        return [.writeFull(data: data)] + metadata(number)
    }

    private func handleReplies() {
        let arrived = replies
        replies.removeAll()
        for reply in arrived {
            guard let (object, operation) = pending.first(where: { $0.value.request.id.number == reply.number })
            else { continue }
            if reply.outcome == .done(errno: Errno.noSpace), level.supports(.writeRefusals) {
                repeatAsNewRequest(operation)
                continue
            }
            pending[object] = nil
            completed += 1
            if let history {
                history.ended(operation, reply)
                continue
            }
            if operation.isWrite {
                #expect(reply.outcome == .done(errno: 0), "write \(operation.request.id) of \(object)")
                acknowledged[object] = operation.value
            } else {
                check(reply, of: object)
            }
        }
    }

    /// A write that was refused has had no effect. But a snapshot may count on it.
    private func repeatAsNewRequest(_ operation: Operation) {
        var operation = operation
        operation.request.id.number = nextNumber
        nextNumber += 1
        pending[operation.request.object] = operation
        send(operation.request)
    }

    /// With one operation at a time on an object, a read gives exactly the last acknowledged value.
    private func check(_ reply: OperationReply, of object: ObjectID) {
        guard let expected = acknowledged[object], expected != 0 else {
            #expect(reply.outcome == .done(errno: 2), "\(object) was never written, or removed")
            return
        }
        #expect(reply.outcome == .done(errno: 0), "\(object) has \(expected)")
        guard let data = reply.outputs.first else { return }
        var reader = ByteReader(data)
        #expect((try? reader.readU64()) == expected, "read of \(object)")
    }

    private func crashOrRestart() {
        // Usually one OSD is down, long enough for the others to write without it. Sometimes several crash at once,
        // preferably while writes are withheld from a member.
        let away = hosts.filter { !$0.isRunning }
        let isWithholding = hosts.contains { $0.isRunning && $0.pgs.contains(where: \.isWithholding) }
        if hasMultipleCrashes, away.count < 2, random.chance(isWithholding ? 90 : 15) {
            for host in hosts.shuffled(using: &random).dropFirst(Int.random(in: 0...1, using: &random))
            where host.isRunning { crash(host) }
            // Replace some of them, as after a disk replacement.
            return changePlacement()
        }
        let host = away.isEmpty || random.chance(35) ? hosts.randomElement(using: &random)! : away[0]
        if host.isRunning { crash(host) } else { restart(host, epochs[epochs.count - 1]) }
    }

    private func crash(_ host: TestHost) {
        host.isRunning = false
        let pendingCount = host.store.pending.count
        host.store.crash(keeping: Int.random(in: 0...pendingCount, using: &random))
        host.early.removeAll()
        host.earlyRequests.removeAll()
        host.reads.removeAll()
        // Its messages in flight may be lost.
        if random.chance(60) {
            for other in hosts.indices { links[Int(host.osd.rawValue) * hosts.count + other].removeAll() }
        }
        if random.chance(50) { newEpoch { $0.up.remove(host.osd) } }
    }

    func restart(_ host: TestHost, _ newest: EpochRecord) {
        if newest.up.contains(host.osd) { newEpoch { $0.up.remove(host.osd) } }
        host.incarnation += 1
        host.isRunning = true
        host.start()
        newEpoch {
            $0.up.insert(host.osd)
            $0.incarnations[host.osd] = host.incarnation
        }
    }

    /// The monitors answer one request, if that incarnation of its OSD is still up.
    func commitUpThru() {
        guard !upThruWanted.isEmpty else { return }
        let (osd, incarnation, epoch) = upThruWanted.removeFirst()
        let newest = epochs[epochs.count - 1]
        guard newest.up.contains(osd), newest.incarnations[osd] == incarnation, newest.upThru[osd] ?? .none < epoch
        else { return }
        newEpoch { $0.upThru[osd] = epoch }
    }

    func commitActing() {
        guard !actingWanted.isEmpty else { return }
        let (osd, incarnation, pg, osds) = actingWanted.removeFirst()
        let newest = epochs[epochs.count - 1]
        guard newest.up.contains(osd), newest.incarnations[osd] == incarnation,
            newest.placement(pg).primary == osd, newest.temporary[pg] ?? [] != osds
        else { return }
        newEpoch { $0.temporary[pg] = osds.isEmpty ? nil : osds }
    }

    /// Grants one reservation of each kind at a time, and wakes PGs that wait for a recovery slot.
    private func grantReservations() {
        guard let host = hosts.filter({ $0.isRunning && $0.isServing }).randomElement(using: &random) else { return }
        _ = tend(host)
    }

    /// True when something was granted.
    func tend(_ host: TestHost, ticks: Bool = true) -> Bool {
        guard host.isServing else { return false }
        var hasGranted = false
        for kind in ReservationKind.allCases {
            guard let index = host.reservations.firstIndex(where: { $0.kind == kind }),
                !host.reservations[index].isGranted
            else { continue }
            host.reservations[index].isGranted = true
            hasGranted = true
            host.pgs[Int(host.reservations[index].pg.index)].reservationGranted(kind)
        }
        let starved = host.starved
        host.starved.removeAll()
        for slot in starved { host.pgs[Int(slot.index)].recoveryMayResume() }
        let paused = host.paused
        host.paused.removeAll()
        for (number, slot) in paused { host.pgs[Int(slot.index)].pauseEnded(number) }
        let steps = host.scrubSteps
        host.scrubSteps.removeAll()
        for slot in steps { host.pgs[Int(slot.index)].scrubMayResume() }
        if !steps.isEmpty { hasGranted = true }
        for pg in host.pgs {
            if ticks { pg.tick() }
            pg.leaseTick()
        }
        return hasGranted || !paused.isEmpty || (!starved.isEmpty && host.starved.isEmpty)
    }

    /// One OSD has no space for what its primaries send, or all OSDs have space again.
    private func exhaustSpace() {
        guard random.chance(50) else { return freeSpace() }
        let host = hosts.randomElement(using: &random)!
        host.lacksSpace = { [unowned host, pool] in !host.pgs[Int(pool.group(ofHash: $0.hash).seed)].isPrimary }
    }

    private func freeSpace() { for host in hosts { host.lacksSpace = { _ in false } } }

    private func changePlacement() {
        let pg = pgs.randomElement(using: &random)!
        let chosen = hosts.map(\.osd).shuffled(using: &random).prefix(copies)
        newEpoch { $0.raw[pg] = Array(chosen) }
    }

    private func resetSession() {
        let a = Int.random(in: 0..<hosts.count, using: &random)
        let b = Int.random(in: 0..<hosts.count, using: &random)
        guard a != b else { return }
        links[a * hosts.count + b].removeAll()
        links[b * hosts.count + a].removeAll()
        for (host, peer) in [(hosts[a], hosts[b].osd), (hosts[b], hosts[a].osd)] where host.isRunning && host.isServing
        {
            for pg in host.pgs { pg.sessionReset(with: peer) }
        }
    }

    // MARK: The end

    /// Ends the faults, lets everything settle, and checks that nothing acknowledged is lost and all copies are equal.
    func heal() {
        freeSpace()
        for host in hosts where !host.isRunning { restart(host, epochs[epochs.count - 1]) }
        var quiet = 0
        for _ in 0..<200_000 {
            step(faults: false)
            quiet = isQuiet ? quiet + 1 : 0
            if quiet > 0 { break }
        }
    }

    private var isQuiet: Bool {
        let newest = epochs.count - 1
        return clientEpoch.rawValue == UInt32(newest) && pending.isEmpty && links.allSatisfy(\.isEmpty)
            && requests.isEmpty && upThruWanted.isEmpty && actingWanted.isEmpty
            && hosts.allSatisfy { $0.store.pending.isEmpty && Int($0.epoch.rawValue) == newest }
            && hosts.allSatisfy { $0.scrubSteps.isEmpty } && pgs.allSatisfy { isSettled($0) }
    }

    /// True if the PG is idle. It may still have known inconsistencies.
    private func isSettled(_ pg: PGID) -> Bool {
        leader(of: pg)?.statistics.state.subtracting(.inconsistent) == .activeClean
    }

    func isClean(_ pg: PGID) -> Bool {
        guard let primary = epochs[epochs.count - 1].placement(pg).primary else { return false }
        return hosts[Int(primary.rawValue)].pgs[Int(pg.seed)].statistics.state == .activeClean
    }

    func phase(of pg: PGID) -> PGPhase? {
        guard let primary = epochs[epochs.count - 1].placement(pg).primary else { return nil }
        return hosts[Int(primary.rawValue)].pgs[Int(pg.seed)].phase
    }
}
