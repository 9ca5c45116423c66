import DequeModule
import Protocol
import Storage
import Wire

/// What the shard holder needs from its OSD. Its commits, loads and reads use `PGSlot.shardHolder`.
public protocol ShardHolderHost: PGStore {
    /// The object range of a PG; nil if `interval` is not the PG's current interval.
    func range(of pg: PGID, in interval: Epoch) -> ObjectRange?
    /// Whether the store has space for a shard.
    func canStore(_ transaction: Transaction, for purpose: ShardPut.Purpose) -> Bool
    /// Sends a message to a PG's primary, which may be this OSD. It never arrives before this method returns.
    func send(_ message: PGMessage, toPrimary osd: OSDID)
    /// The copy of an object on this OSD is damaged, and will be replaced.
    func foundDamage(in object: ObjectID)
}

extension PGSlot {
    /// The slot of an OSD's `ShardHolder`.
    public static var shardHolder: PGSlot { PGSlot(index: .max) }
}

/// Stores the shards of all erasure-coded PGs on one OSD, for their primaries. It has no log and no state besides the
/// shards, and does not need the PG to be hosted. It ignores requests of past intervals.
public final class ShardHolder<Host: ShardHolderHost> {
    private struct Job {
        var request: ShardRequest
        var number: UInt32
        var pg: PGID
        var interval: Epoch
        var primary: OSDID
    }

    /// A `get` or a `check` that waits for the store.
    private struct Read {
        var job: Job
        var shard: ShardID
        /// For a `check`: the checksums, and the stripes that are being read.
        var progress: (table: ChunkChecksums, stripes: Range<Int>)?
        /// For a `check`: the shard whose blocks are not read again.
        var verified: ShardID?
        /// True if the shard was removed or replaced meanwhile.
        var isInvalidated = false
    }

    /// The host owns this object.
    private unowned(unsafe) let host: Host
    /// Changes and listings, in order of arrival. The queue is non-empty only while its first job waits for a disk
    /// read.
    private var queue: Deque<Job> = []
    /// For each transaction in progress, the replies that wait until it is durable.
    private var commits: Deque<[(Job, ShardReply)]> = []
    private var reads: [UInt32: Read] = [:]
    /// The checks of data that wait for another one of the same object, in order.
    private var waitingChecks: [Read] = []
    private var verified = VerifiedShards()
    private var lastRead: UInt32 = 0
    /// The ID that is reserved for loads by queued jobs. Reads never use this ID.
    private static var queueLoad: UInt32 { 0 }

    public init(host: Host) { self.host = host }

    // MARK: Events

    /// A request from a primary. The OSD's map is at least as new as the sender's interval.
    public func received(_ request: ShardRequest, number: UInt32, in pg: PGID, interval: Epoch, from primary: OSDID) {
        let job = Job(request: request, number: number, pg: pg, interval: interval, primary: primary)
        switch request {
        case .check(let shard, readsData: true):
            waitingChecks.append(Read(job: job, shard: shard))
            beginWaitingChecks()
        case .get(let shard, _, _), .check(let shard, _):
            beginRead(Read(job: job, shard: shard))
        default:
            queue.append(job)
            if queue.count == 1 { continueQueue() }
        }
    }

    /// The oldest uncommitted transaction is durable.
    public func committed() {
        for (job, reply) in commits.removeFirst() { send(reply, for: job) }
    }

    public func loadCompleted(_ number: UInt32) {
        guard number != Self.queueLoad else { return continueQueue() }
        if let read = reads.removeValue(forKey: number) { beginRead(Read(job: read.job, shard: read.shard)) }
        beginWaitingChecks()
    }

    /// Removes shards of a pool that was deleted.
    public func remove(_ shards: [ShardID]) { commit(Transaction(shards.map { .remove($0.stored) })) }

    /// True while a transaction is in progress.
    public var isCommitting: Bool { !commits.isEmpty }

    // MARK: Changes and listings

    private func continueQueue() {
        while let job = queue.first, tryPerform(job) { queue.removeFirst() }
    }

    /// False if the job waits for a load.
    private func tryPerform(_ job: Job) -> Bool {
        guard let range = host.range(of: job.pg, in: job.interval) else { return true }
        switch job.request {
        case .put(let put):
            let source = put.source?.object ?? put.shard.object
            return !range.contains(put.shard.object) || source != put.shard.object || tryStoreShard(put, for: job)
        case .drop(let shards):
            let removals = shards.filter { range.contains($0.object) }.map { Transaction.Operation.remove($0.stored) }
            guard loadIfNeeded(.operations(removals)) else { return false }
            if !removals.isEmpty { commit(Transaction(removals)) }
            sendWhenDurable(.done, for: job)
        case .list(let after, let limit):
            sendWhenDurable(listShards(range, after: after, limit: limit), for: job)
        case .namedBases(let objects):
            send(bases(namedBy: objects.filter(range.contains), in: range), for: job)
        case .compare(let shard, let base):
            guard range.contains(shard.object) else { return true }
            let other = ShardID(shard.object, base, position: shard.position).stored
            guard loadIfNeeded(.operations([.clone(shard.stored, to: other)])) else { return false }
            send(
                host.delta(of: shard.stored, fromClosestOf: [other]).map { .differences($0.differences) } ?? .absent,
                for: job)
        case .get, .check:
            preconditionFailure("reads are not queued")
        }
        return true
    }

    private func tryStoreShard(_ put: ShardPut, for job: Job) -> Bool {
        let target = put.shard.stored
        var operations = Self.operations(for: put)
        // Writing less than an allocation unit may copy the rest of it from the source, so load that too.
        let inherited = put.source.map { Self.chunkOperations(of: put, to: $0.stored) } ?? []
        guard loadIfNeeded(.operations(operations + inherited)) else { return false }
        let isRecovery = put.purpose == .rebuild || put.purpose == .move
        // Overwrites in a full PG are compressed beforehand, too.
        if isRecovery || put.purpose == .overwrite, !loadIfNeeded(.recovery(operations)) { return false }
        let exists = host.size(of: target) != nil
        // Shards are immutable. If the shard already exists, this request is a duplicate.
        if exists, !isRecovery {
            sendWhenDurable(.done, for: job)
            return true
        }
        // Check that the source exists. Cloning an absent shard would succeed, and produce a shard with holes.
        guard var table = put.source.map({ checksums(of: $0.stored) }) ?? ChunkChecksums(chunkSize: put.chunkSize),
            table.chunkSize == put.chunkSize
        else {
            send(.absent, for: job)
            return true
        }
        operations.removeAll { operation in
            guard case .zero(_, let offset, _) = operation else { return !exists && operation == .remove(target) }
            return table.sum(ofStripe: Int(offset) / put.chunkSize, at: put.shard.position) == 0
        }
        if put.origins != nil, let source = put.source { table.inherit(from: source.base) }
        for (stripe, sums) in put.checksums { table[stripe] = sums }
        for (stripe, base) in put.origins ?? [] { table.setOrigin(base, of: stripe) }
        let transaction = Transaction(
            operations + [.setAttribute(target, name: ChunkChecksums.attribute, value: table.encoded)])
        // A repair frees the bad shard that it replaces, so it may use reserved space.
        let final = ShardID(put.shard.object, put.shard.base, position: put.shard.position).stored
        let isRepair = put.purpose == .rebuild && host.size(of: final) != nil
        guard host.canStore(transaction, for: isRepair ? .reclaim : put.purpose) else {
            send(.noSpace, for: job)
            return true
        }
        if exists, !put.shard.isPartial { host.foundDamage(in: put.shard.object) }
        commit(transaction)
        // Deduplicate the new shard against the object's other shards. Skip this after a repair, because they may have
        // the same bad chunks.
        if isRecovery, !put.shard.isPartial, !isRepair {
            restoreSharing(of: put.shard, table, for: job, withNewer: true)
        }
        sendWhenDurable(.done, for: job)
        return true
    }

    private static func operations(for put: ShardPut) -> [Transaction.Operation] {
        let target = put.shard.stored
        let start: [Transaction.Operation] =
            switch put.source {
            case nil: [.remove(target)]
            case put.shard?: [.touch(target)]
            case let source?: [.clone(source.stored, to: target)] + (source.isPartial ? [.remove(source.stored)] : [])
            }
        return start + chunkOperations(of: put, to: target)
    }

    private static func chunkOperations(of put: ShardPut, to shard: ObjectID) -> [Transaction.Operation] {
        put.chunks.map { chunk in
            let offset = UInt64(chunk.stripe * put.chunkSize)
            return chunk.data.isEmpty
                ? .zero(shard, offset: offset, length: UInt64(put.chunkSize))
                : .write(shard, offset: offset, data: chunk.data)
        }
    }

    private func listShards(_ range: ObjectRange, after: ObjectID?, limit: Int) -> ShardReply {
        var stored = host.objects(in: range.shards, after: after?.inShardPool.last, limit: limit)
        let hasMore = stored.count == limit
        while hasMore, let last = stored.last {
            let rest = host.objects(in: range.shards, after: last, limit: limit).prefix { $0.isSameObject(as: last) }
            stored += rest
            if rest.count < limit { break }
        }
        return .listed(stored.compactMap(ShardID.init(stored:)), hasMore: hasMore)
    }

    private func bases(namedBy heads: [ObjectID], in range: ObjectRange) -> ShardReply {
        var bases: Set<BaseID> = []
        for version in heads.flatMap({ host.versions(of: $0, in: range) }) {
            guard let value = host.attribute(ObjectLayout.attribute, of: version) else { continue }
            guard let summary = try? ObjectLayout.Summary(decoding: value) else { return .unreadable }
            if let base = summary.base { bases.insert(base) }
        }
        return .bases(bases.sorted())
    }

    private func loadIfNeeded(_ need: StoreNeed) -> Bool { host.load(need, number: Self.queueLoad, for: .shardHolder) }

    private func commit(_ transaction: Transaction) {
        for (number, read) in reads where transaction.operations.contains(where: { $0.object == read.shard.stored }) {
            reads[number]?.isInvalidated = true
        }
        commits.append([])
        host.commit(transaction, for: .shardHolder)
    }

    // MARK: Reads

    /// Nil if the shard is absent, or its table cannot be read.
    private func checksums(of shard: ObjectID) -> ChunkChecksums? {
        host.attribute(ChunkChecksums.attribute, of: shard).flatMap { try? ChunkChecksums(decoding: $0) }
    }

    private func registerRead(_ read: Read) -> UInt32 {
        repeat { lastRead &+= 1 } while lastRead == Self.queueLoad || reads[lastRead] != nil
        reads[lastRead] = read
        return lastRead
    }

    private func beginWaitingChecks() {
        func isChecked(_ object: ObjectID) -> Bool {
            reads.values.contains {
                if case .check(_, true) = $0.job.request { $0.shard.object == object } else { false }
            }
        }
        while let next = waitingChecks.firstIndex(where: { !isChecked($0.shard.object) }) {
            beginRead(waitingChecks.remove(at: next))
        }
    }

    private func beginRead(_ read: Read) {
        guard host.range(of: read.job.pg, in: read.job.interval)?.contains(read.shard.object) == true else { return }
        let (stored, number) = (read.shard.stored, registerRead(read))
        // `.record` would also look for a head, which shards do not have.
        guard host.load(.operations([.touch(stored)]), number: number, for: .shardHolder) else { return }
        let exists = host.size(of: stored) != nil
        if exists, case .get(_, let offset, let length) = read.job.request {
            return host.read(stored, offset: UInt64(offset), length: length, number: number, for: .shardHolder)
        }
        reads[number] = nil
        guard let table = checksums(of: stored) else { return send(exists ? .unreadable : .absent, for: read.job) }
        continueCheck(read, table, from: 0)
    }

    private func continueCheck(_ read: Read, _ table: ChunkChecksums, from stripe: Int) {
        guard case .check(_, readsData: true) = read.job.request, stripe < table.stripeCount else {
            if stripe > 0 {
                verified.add(read.shard)
                restoreSharing(of: read.shard, table, for: read.job, withNewer: false)
            }
            // A shard that was just rebuilt must be durable before it is reported.
            return sendWhenDurable(.checksums(table.encoded), for: read.job)
        }
        let stripes = stripe..<min(table.stripeCount, stripe + max(1, ScrubLimits.readSize / table.chunkSize))
        let older = table.chunkSize % VerifiedBlocks.blockSize == 0 ? verified.predecessor(of: read.shard) : nil
        let number = registerRead(Read(job: read.job, shard: read.shard, progress: (table, stripes), verified: older))
        // A shorter read would be answered from the cache, and miss a bad sector.
        let (stored, offset, length) = (read.shard.stored, UInt64(stripe * table.chunkSize), ScrubLimits.readSize)
        guard let older else {
            return host.read(stored, offset: offset, length: length, number: number, for: .shardHolder)
        }
        host.verify(stored, offset: offset, length: length, after: older.stored, number: number, for: .shardHolder)
    }

    /// Deduplicates a shard's chunks against the object's other bases, nearest first. Checksums select the candidates,
    /// and the store compares their bytes.
    private func restoreSharing(of shard: ShardID, _ table: ChunkChecksums, for job: Job, withNewer: Bool) {
        guard let range = host.range(of: job.pg, in: job.interval) else { return }
        let others = host.versions(of: shard.stored, in: range.shards).compactMap(ShardID.init(stored:)).filter {
            $0.position == shard.position && !$0.isPartial
        }
        let nearest =
            others.filter { $0.base < shard.base }.reversed() + others.filter { withNewer && $0.base > shard.base }
        var unmatched = Set(table.stripes(at: shard.position))
        for other in nearest.prefix(PGLimits.baseCandidates) where !unmatched.isEmpty {
            guard let remote = checksums(of: other.stored) else { continue }
            let similar = table.stripes(at: shard.position, like: remote).filter { unmatched.remove($0) != nil }
            let units = similar.map { UInt64($0 * table.chunkSize) / PGLimits.unitSize * PGLimits.unitSize }
            guard !units.isEmpty else { continue }
            host.shareEqualData(of: shard.stored, with: other.stored, in: units.map { $0..<$0 + PGLimits.unitSize })
        }
    }

    public func readCompleted(_ number: UInt32, _ outcome: ReadOutcome) {
        guard let read = reads.removeValue(forKey: number) else { return }
        defer { beginWaitingChecks() }
        guard !read.isInvalidated else { return beginRead(Read(job: read.job, shard: read.shard)) }
        guard case .data(let data) = outcome else { return reportUnreadable(read) }
        guard let (table, stripes) = read.progress else { return send(.data(data), for: read.job) }
        let matches =
            read.verified == nil
            ? table.matches(data, stripes: stripes, at: read.shard.position)
            : table.matches(VerifiedBlocks(data), stripes: stripes, at: read.shard.position)
        matches ? continueCheck(read, table, from: stripes.upperBound) : reportUnreadable(read)
    }

    private func reportUnreadable(_ read: Read) {
        verified.forget(read.shard.object)
        send(.unreadable, for: read.job)
    }

    // MARK: Replies

    private func send(_ reply: ShardReply, for job: Job) {
        let message = PGMessage(group: job.pg, interval: job.interval, body: .shards(.reply(job.number, reply)))
        host.send(message, toPrimary: job.primary)
    }

    /// Sends a reply once everything that this shard holder has written is durable.
    private func sendWhenDurable(_ reply: ShardReply, for job: Job) {
        commits.isEmpty ? send(reply, for: job) : commits[commits.count - 1].append((job, reply))
    }
}

extension PGStore {
    /// Lists an object's clones and head by scanning the store, without consulting the snap set.
    func versions(of head: ObjectID, in range: ObjectRange) -> [ObjectID] {
        var versions: [ObjectID] = []
        while true {
            let page = objects(in: range, after: versions.last ?? head.at(.none), limit: 8)
            versions += page.prefix { $0.isSameObject(as: head) }
            if page.count < 8 || versions.last != page.last { return versions }
        }
    }
}
