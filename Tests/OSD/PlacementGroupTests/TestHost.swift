import BuiltInClasses
import ClusterMap
import ObjectClass
import PlacementGroup
import Protocol
import Storage
import Wire

/// One OSD of the simulated cluster: its PGs, its store and its pending messages.
final class TestHost: PGHost, ShardHolderHost {
    let osd: OSDID
    unowned let cluster: PGCluster
    var store = MemoryStore()
    var pgs: [PlacementGroup<TestHost>] = []
    lazy var shardHolder = ShardHolder(host: self)
    var incarnation = 0
    var isRunning = true
    var isServing = false
    var epoch = Epoch(1)
    var early: [(from: OSDID, message: PGMessage)] = []
    var earlyRequests: [(OperationRequest, SessionID)] = []
    /// The last element is set for a verification.
    var reads: [(ObjectID, UInt64, Int, UInt32, PGSlot, ObjectID?)] = []
    var reservations: [(kind: ReservationKind, pg: PGSlot, isGranted: Bool)] = []
    var recoveries = 0
    var starved: [PGSlot] = []

    init(osd: OSDID, cluster: PGCluster) {
        self.osd = osd
        self.cluster = cluster
    }

    var nowMilliseconds: UInt64 { cluster.now }
    var wallNanoseconds: UInt64 { (1_700_000_000 + cluster.clockError) * 1_000_000_000 + cluster.now * 1_000_000 }
    var classes = ObjectClasses.builtIn
    /// The client instances that this OSD's map blocklists.
    var blocklist: Set<UInt64> { cluster.epochs[Int(epoch.rawValue)].blocklist }
    var hasBlocklist: Bool { !blocklist.isEmpty }
    func isBlocklisted(_ client: UInt64) -> Bool { blocklist.contains(client) }
    func sendEvent(_ event: WatchEvent, to client: SessionID) { cluster.events.append((event, client)) }
    var scrubSteps: [PGSlot] = []
    func requestScrubStep(for pg: PGSlot, isUrgent: Bool) {
        if !scrubSteps.contains(pg) { scrubSteps.append(pg) }
    }
    var leaseEnd = UInt64.max
    var promises: [OSDID: UInt32] = [:]
    /// The number of upcoming reads that fail.
    var failingReads = 0
    var isFull = false
    /// The flags of this OSD's map.
    var flags: MapFlags {
        get {
            var flags = ownFlags
            flags.level = max(flags.level, cluster.level)
            return flags
        }
        set { ownFlags = newValue }
    }
    private var ownFlags: MapFlags = []
    var takesOverwrites = true
    var hasStopped: Bool { false }
    /// True if the OSD is full but has a reserve for log-based recovery.
    var hasReserve = false
    func mayRecover(_ bytes: Int, usingReserve: Bool) -> Bool { !isFull || hasReserve && usingReserve || bytes == 0 }
    func spaceNeeded(toWrite ranges: [Range<UInt64>], of object: ObjectID) -> Int {
        4096 * ranges.flatMap(BlockLocations.blocks).count { !store.current.blocks.isOwn($0, by: object) }
    }
    /// Selects the objects for whose data the store has no space at all.
    var lacksSpace: (ObjectID) -> Bool = { _ in false }
    func hasSpace(for transaction: Transaction) -> Bool {
        !transaction.operations.contains { if case .write(let object, _, _) = $0 { lacksSpace(object) } else { false } }
    }
    var hasCompression = false
    func compresses(_ pool: PoolID) -> Bool { hasCompression }
    func admits(_ transaction: Transaction) -> Bool { hasSpace(for: transaction) }
    func hasSpace(for change: Overwrite) -> Bool { hasSpace(for: change.transaction) }
    /// The bytes of data that pushes and rebuilds have brought.
    var receivedBytes = 0
    /// The calls of `shareEqualData`.
    var reshared: [(version: ObjectID, older: ObjectID, ranges: [Range<UInt64>])] = []
    func shareEqualData(of version: ObjectID, with older: ObjectID, in ranges: [Range<UInt64>]) {
        reshared.append((version, older, ranges))
    }
    /// False if the remaining space is reserved for clients.
    var takesCopies = true
    var acceptsBackfill: Bool { takesCopies && !isFull }
    /// If true, short reads do not notice `badRanges`.
    var hasAllBlocksCached = false
    /// The objects that the store reports as damaged at its next start.
    var damaged: [ObjectID] = []
    func requestUpThru(_ epoch: Epoch) { cluster.upThruWanted.append((osd, incarnation, epoch)) }
    func requestActing(_ osds: [OSDID]?, for pg: PGID) {
        if let osds { cluster.actingWanted.append((osd, incarnation, pg, osds)) }
    }
    func requestReservation(_ kind: ReservationKind, for pg: PGSlot) {
        if let reservation = reservations.first(where: { $0.kind == kind && $0.pg == pg }) {
            if reservation.isGranted { pgs[Int(pg.index)].reservationGranted(kind) }
        } else {
            reservations.append((kind, pg, false))
        }
    }
    func releaseReservation(_ kind: ReservationKind, for pg: PGSlot) {
        reservations.removeAll { $0.kind == kind && $0.pg == pg }
    }
    func beginRecovery(for pg: PGSlot, as job: BackgroundJob) -> Bool {
        if recoveries >= 3 {
            if !starved.contains(pg) { starved.append(pg) }
            return false
        }
        recoveries += 1
        return true
    }
    func endRecovery() { recoveries -= 1 }
    /// The free slots for folds that nothing waits for.
    var foldSlots = Int.max
    func beginFold(_ urgency: FoldUrgency) -> Bool {
        guard foldSlots > 0 || urgency == .awaited else { return false }
        foldSlots -= 1
        return true
    }
    func endFold() { foldSlots += 1 }
    func reportSoon() {}
    var recoveredObjects = 0
    func recovered(bytes: UInt64) { recoveredObjects += 1 }
    var areClientsIdle: Bool { cluster.random.chance(50) }
    /// Pauses that have not ended yet.
    var paused: [(number: UInt32, pg: PGSlot)] = []
    func pause(_ number: UInt32, after work: BackgroundJob, for pg: PGSlot, took: UInt64) -> Bool {
        guard cluster.random.chance(30) else { return false }
        paused.append((number, pg))
        return true
    }
    var isTimeForScrubs = true
    var repairsAutomatically = false
    var omittedRule: ReplicaReadRule?

    var tuning: PGTuning {
        var tuning = PGTuning()
        (tuning.logCut, tuning.logKept, tuning.requestsKept, tuning.scan) = (16, 8, 24, 2)
        (tuning.scrubObjects, tuning.omittedRule) = (3, omittedRule)
        if cluster.sendsParts { tuning.part = 3 } else { tuning.scan = 1 }
        if cluster.sendsBlocks { tuning.part = 8192 }
        if cluster.pool.erasure != nil { (tuning.erasure, tuning.part) = (.small, 4096) }
        return tuning
    }
    func foundDamage(in object: ObjectID) {}
    func occurred(_ branch: RareBranch) { cluster.branches[branch, default: 0] += 1 }
    func leaseEnd(from members: [OSDID]) -> UInt64 { members.isEmpty ? .max : leaseEnd }
    func promise(to primary: OSDID) -> UInt32 { promises[primary] ?? 0 }
    func orphanedPromise(to osd: OSDID, afterServingUntil epoch: Epoch) -> UInt32 { 0 }
    func isKnownDead(_ osd: OSDID, afterServingUntil epoch: Epoch) -> Bool { !cluster.possiblyAlive.contains(osd) }
    func name(of client: SessionID) -> String? { "client" }
    var unread: Set<SessionID> = []
    func isUnread(_ client: SessionID?) -> Bool { client.map { unread.contains($0) } ?? !unread.isEmpty }
    func isUp(_ osd: OSDID) -> Bool { cluster.epochs[Int(epoch.rawValue)].up.contains(osd) }

    func send(_ message: PGMessage, to osd: OSDID) {
        // Through the codec, as on a network.
        guard let copy = try? Message(decoding: Message.group(message).encoded.joined), case .group(let decoded) = copy
        else {
            preconditionFailure("message does not decode: \(message)")
        }
        cluster.send(decoded, from: self.osd, to: osd)
    }
    func send(_ message: PGMessage, to osds: [OSDID]) { for osd in osds { send(message, to: osd) } }
    func reply(_ reply: OperationReply, output pieces: [Bytes], to client: SessionID) {
        var reply = reply
        reply.outputs = [Bytes(joining: pieces)]
        self.reply(reply, to: client)
    }

    func reply(_ reply: OperationReply, to client: SessionID) { cluster.replies.append(reply) }
    func commit(_ transaction: Transaction, for pg: PGSlot) {
        precondition(hasSpace(for: transaction), "\(osd) stops for lack of space")
        store.submit(transaction, for: pg)
    }
    func commit(_ change: Overwrite, for pg: PGSlot) { commit(change.transaction, for: pg) }
    func read(_ object: ObjectID, offset: UInt64, length: Int, number: UInt32, for pg: PGSlot) {
        reads.append((object, offset, length, number, pg, nil))
    }
    func verify(
        _ object: ObjectID, offset: UInt64, length: Int, after verified: ObjectID, number: UInt32, for pg: PGSlot
    ) {
        reads.append((object, offset, length, number, pg, verified))
    }
    func space(in range: ObjectRange) -> SpaceCount? { nil }
    func load(_ need: StoreNeed, number: UInt32, for pg: PGSlot) -> Bool {
        guard mustLoad(need) else { return true }
        loads.append((number, pg))
        return false
    }
    /// Selects the needs that are not in memory. `loads` has the pending loads.
    var mustLoad: (StoreNeed) -> Bool = { _ in false }
    var loads: [(number: UInt32, pg: PGSlot)] = []
    func completeLoad() {
        let (number, pg) = loads.removeFirst()
        pg == .shardHolder ? shardHolder.loadCompleted(number) : pgs[Int(pg.index)].loadCompleted(number)
    }
    /// Makes the oldest transaction durable.
    func completeCommit() {
        let slot = store.completeOldest()
        slot == .shardHolder ? shardHolder.committed() : pgs[Int(slot.index)].committed()
    }
    func widened(_ object: ObjectID, offset: UInt64, data: Bytes) -> (offset: UInt64, data: Bytes)? { nil }
    func size(of object: ObjectID) -> UInt64? { store.current.objects[object].map { UInt64($0.data.count) } }
    func extents(of object: ObjectID, offset: UInt64, length: UInt64) -> [Range<UInt64>] {
        let end = max(offset, min(size(of: object) ?? 0, offset + length))
        return ranges(of: store.current.blocks[object].keys, within: offset..<end)
    }
    private func ranges(of blocks: some Sequence<UInt64>, within bounds: Range<UInt64>) -> [Range<UInt64>] {
        Array(RangeSet(blocks.map { ($0 * 4096..<($0 + 1) * 4096).clamped(to: bounds) }).ranges)
    }
    func delta(of object: ObjectID, fromClosestOf candidates: [ObjectID]) -> ObjectDelta? {
        let blocks = store.current.blocks, own = blocks[object]
        func shared(_ other: ObjectID) -> Int { own.count { blocks[other][$0.key] == $0.value } }
        guard let base = candidates.max(by: { shared($0) < shared($1) }), shared(base) > 0 else { return nil }
        let different = Set(own.keys).union(blocks[base].keys).filter { own[$0] != blocks[base][$0] }
        return ObjectDelta(base: base, differences: ranges(of: different, within: 0..<(size(of: object) ?? 0)))
    }
    func attribute(_ name: Name, of object: ObjectID) -> Bytes? {
        store.current.objects[object]?.attributes[name]
    }
    func attributes(of object: ObjectID) -> [Attribute] {
        (store.current.objects[object]?.attributes ?? [:]).sorted { $0.key < $1.key }.map {
            Attribute($0.key, $0.value)
        }
    }
    func omapValue(of object: ObjectID, _ key: Bytes) -> Bytes? { store.current.objects[object]?.omap[key] }
    func omapSize(of object: ObjectID, limit: Int) -> Int {
        (store.current.objects[object]?.omap ?? [:]).reduce(0) { $0 + $1.key.count + $1.value.count }
    }
    func omap(of object: ObjectID, after: Bytes, prefix: Bytes, limit: Int) -> OmapPage {
        let entries = (store.current.objects[object]?.omap ?? [:]).filter {
            $0.key > after && $0.key.array.starts(with: prefix.array)
        }
        return OmapPage(entries.sorted { $0.key < $1.key }.map { KeyValue($0.key, $0.value) }, limit: limit)
    }
    func objects(matching query: ObjectQuery) -> ObjectPage {
        let examined = objects(in: query.range, after: query.after, limit: query.limit)
        return ObjectPage(
            objects: examined.filter(query.admits), last: examined.count == query.limit ? examined.last : nil)
    }
    func objects(in range: ObjectRange, after: ObjectID?, limit: Int) -> [ObjectID] {
        let within = store.current.objects.keys.filter { id in range.contains(id) && (after.map { id > $0 } ?? true) }
        return Array(within.sorted().prefix(limit))
    }
    func count(in range: ObjectRange, after: ObjectID?, limit: Int) -> ObjectCount {
        let found = objects(in: range, after: after, limit: limit)
        var count = ObjectCount()
        count.objects = found.count
        count.bytes = found.reduce(0) { $0 + (size(of: $1) ?? 0) }
        count.last = found.count == limit ? found.last : nil
        return count
    }
    func pgKeys(_ pg: PGID, from: Bytes, to: Bytes, limit: Int) -> [KeyValue] {
        let keys = (store.current.pgs[pg] ?? [:]).filter { $0.key >= from && $0.key < to }
        return keys.sorted { $0.key < $1.key }.prefix(limit).map { KeyValue($0.key, $0.value) }
    }

    /// Creates the PGs from the store and goes through the maps up to the newest.
    func start() {
        epoch = Epoch(1)
        reservations.removeAll()
        scrubSteps.removeAll()
        starved.removeAll()
        paused.removeAll()
        recoveries = 0
        shardHolder = ShardHolder(host: self)
        let first = cluster.epochs[1]
        pgs = cluster.pgs.enumerated().map { index, id in
            PlacementGroup(
                id: id, slot: PGSlot(index: UInt32(index)), pool: cluster.pool(first),
                intervals: IntervalHistory(
                    group: id, pool: cluster.pool, placement: first.placement(id), upThru: first.upThru(of: id)),
                host: self)
        }
        isServing = false
        if first.incarnations[osd] == incarnation, first.up.contains(osd) { serve() }
        while Int(epoch.rawValue) + 1 < cluster.epochs.count { advance() }
    }

    private func serve() {
        isServing = true
        let count = cluster.epochs[Int(epoch.rawValue)].groupCount
        for pg in pgs where pg.id.seed < count { pg.begin(damaged: damaged) }
        damaged = []
    }

    func advance() {
        epoch = epoch.next
        let record = cluster.epochs[Int(epoch.rawValue)]
        if let merge = record.merge, merge.epoch == epoch {
            pgs[0].merge(Array(pgs[1...]), cluster.pool(record), merge)
        }
        for pg in pgs where pg.id.seed < record.groupCount {
            pg.advance(
                to: epoch, pool: cluster.pool(record), placement: record.placement(pg.id),
                upThru: record.upThru(of: pg.id))
        }
        if !isServing, record.up.contains(osd), record.incarnations[osd] == incarnation { serve() }
        let held = early
        early.removeAll()
        for (from, message) in held { receive(message, from: from) }
        let requests = earlyRequests
        earlyRequests.removeAll()
        for (request, client) in requests { receive(request, from: client) }
    }

    func receive(_ message: PGMessage, from: OSDID) {
        guard isServing, message.interval <= epoch else { return early.append((from, message)) }
        if case .push(let part) = message.body {
            for case .data(_, let data) in part.pieces { receivedBytes += data.count }
        }
        if case .shards(.request(let number, let request)) = message.body {
            if case .put(let put) = request, put.purpose == .rebuild || put.purpose == .move {
                receivedBytes += put.chunks.reduce(0) { $0 + $1.data.count }
            }
            return shardHolder.received(
                request, number: number, in: message.group, interval: message.interval, from: from)
        }
        pgs[Int(message.group.seed)].received(message, from: from)
    }

    func receive(_ request: OperationRequest, from client: SessionID) {
        guard isServing, request.epoch <= epoch else { return earlyRequests.append((request, client)) }
        let pg = pgs[Int(request.group.seed)]
        if request.isForReplica {
            pg.readAsReplica(request, from: client)
        } else if pg.isPrimary {
            pg.request(request, from: client)
        }
    }

    func completeRead(at index: Int) {
        let (object, offset, length, number, slot, verified) = reads.remove(at: index)
        var outcome = outcome(ofReading: object, offset: offset, length: length, mayUseCache: verified == nil)
        if verified != nil, case .data(let data) = outcome {
            let blocks = stride(from: 0, to: data.count, by: 4096).map {
                Bytes(
                    (data[$0..<min(data.count, $0 + 4096)].array + repeatElement(0, count: 4096)).prefix(4096).map(
                        \.self))
            }
            outcome = .data(.encoding { for block in blocks { $0.writeU32(Checksum.crc32c(block)) } })
        }
        slot == .shardHolder
            ? shardHolder.readCompleted(number, outcome) : pgs[Int(slot.index)].readCompleted(number, outcome)
    }

    private func outcome(ofReading object: ObjectID, offset: UInt64, length: Int, mayUseCache: Bool) -> ReadOutcome {
        let isCached = mayUseCache && hasAllBlocksCached && length <= 64 << 10
        if !isCached, store.badRanges[object]?.overlaps(offset..<offset + UInt64(length)) == true {
            return .failed("bad checksum")
        }
        if store.rotten.contains(object), offset + UInt64(length) > store.soundBytes {
            return .failed("bad checksum")
        }
        if failingReads > 0 {
            failingReads -= 1
            return .failed("bad checksum")
        }
        let data = store.current.objects[object]?.data ?? []
        let slice = data.dropFirst(Int(offset)).prefix(length)
        return .data(Bytes(Array(slice)))
    }

    // MARK: The shard holder

    func range(of pg: PGID, in interval: Epoch) -> ObjectRange? {
        let current = pgs[Int(pg.seed)].intervals.current
        guard current.first == interval else { return nil }
        return ObjectRange(pool: pg.pool, seed: pg.seed, bits: Int(current.bits))
    }
    func canStore(_ transaction: Transaction, for purpose: ShardPut.Purpose) -> Bool {
        switch purpose {
        case .write, .rebuild: !isFull
        case .move: acceptsBackfill
        case .reclaim, .overwrite: !isFull || hasReserve
        }
    }
    func send(_ message: PGMessage, toPrimary osd: OSDID) { send(message, to: osd) }
}
