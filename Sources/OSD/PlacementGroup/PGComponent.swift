import ClusterMap
import Protocol
import Storage
import Wire

/// What the maps and peering say about a PG on this OSD.
final class PGStatus {
    /// The objects that belong to the PG.
    var range: ObjectRange
    var intervals: IntervalHistory
    /// The pool's snapshots in this OSD's map.
    var snapshots: PoolSnapshots?
    private(set) var phase = PGPhase.stray
    fileprivate var lastSerial: UInt32 = 0

    init(of id: PGID, in pool: Pool, intervals: IntervalHistory) {
        (range, self.intervals, snapshots) = (ObjectRange(of: id, in: pool), intervals, pool.snapshots)
    }

    func enter(_ next: PGPhase, in id: PGID) {
        precondition(phase.mayBecome(next), "group \(id) goes from \(phase) to \(next)")
        phase = next
    }
}

/// Connects the components of one PG. A component gets it only to pass it to `PGComponent.init`.
final class PGContext<Host: PGHost> {
    let id: PGID
    fileprivate let slot: PGSlot
    fileprivate let store: StoreView<Host>
    fileprivate let status: PGStatus
    fileprivate let copy: LocalCopy
    fileprivate let roster = Roster()
    private(set) var keeper: CopyKeeper<Host>!, counter: ObjectCounter<Host>!, peerer: Peerer<Host>!
    private(set) var scheduler: RequestScheduler<Host>!, executor: StepExecutor<Host>!, reader: ObjectReader<Host>!
    private(set) var replicator: Replicator<Host>!, replica: Replica<Host>!, watches: WatchRegistry<Host>!
    private(set) var recoverer: Recoverer<Host>!, backfiller: Backfiller<Host>!, resolver: UnfoundResolver<Host>!
    private(set) var sender: PushSender<Host>!, receiver: PushReceiver<Host>!, erasure: ErasureBackend<Host>?
    private(set) var scrubber: Scrubber<Host>!, salvager: Salvager<Host>!, trimmer: SnapTrimmer<Host>!

    init(id: PGID, slot: PGSlot, pool: Pool, intervals: IntervalHistory, host: Host) {
        (self.id, self.slot, store) = (id, slot, StoreView(host: host, erasure: pool.erasure))
        status = PGStatus(of: id, in: pool, intervals: intervals)
        copy = LocalCopy(of: id, cutAt: intervals.current.first)
        (keeper, counter, peerer, reader) = (CopyKeeper(self), ObjectCounter(self), Peerer(self), ObjectReader(self))
        // Each of these keeps constant references to earlier ones, so that the data path need not retain them.
        replicator = Replicator(self)
        executor = StepExecutor(self)
        scheduler = RequestScheduler(self)
        replica = Replica(self)
        (recoverer, backfiller, resolver) = (Recoverer(self), Backfiller(self), UnfoundResolver(self))
        (sender, receiver, watches) = (PushSender(self), PushReceiver(self), WatchRegistry(self))
        (scrubber, salvager, trimmer) = (Scrubber(self), Salvager(self), SnapTrimmer(self))
        erasure = pool.erasure.map { ErasureBackend(self, scheme: $0) }
    }

    /// Frees the components, which refer to this context.
    func releaseComponents() {
        (keeper, counter, peerer, scheduler, executor, reader) = (nil, nil, nil, nil, nil, nil)
        (replicator, replica, watches, recoverer, backfiller, resolver) = (nil, nil, nil, nil, nil, nil)
        (sender, receiver, erasure, scrubber, salvager, trimmer) = (nil, nil, nil, nil, nil, nil)
    }
}

/// The facts about its PG that every component may read. For anything else, a component adopts a `PGService`.
public class PGComponent<Host: PGHost> {
    public let id: PGID
    public let slot: PGSlot
    /// The host owns the PG. Unsafe, because a counted reference would cost an atomic operation at every effect.
    unowned(unsafe) let host: Host
    let store: StoreView<Host>
    fileprivate let context: PGContext<Host>

    init(_ context: PGContext<Host>) {
        (id, slot, host, store, self.context) = (context.id, context.slot, context.store.host, context.store, context)
    }

    public final var intervals: IntervalHistory { @inline(__always) _read { yield context.status.intervals } }
    final var range: ObjectRange { context.status.range }
    final var me: OSDID { host.osd }
    final var interval: Epoch { context.status.intervals.current.first }
    final var acting: [OSDID] { context.status.intervals.current.acting }
    final var up: [OSDID] { context.status.intervals.current.up }
    final var primary: OSDID? { context.status.intervals.current.primary }
    public final var isPrimary: Bool { primary == me }
    /// The OSD for each shard position; `.none` where there is none, or it is down. Empty in a replicated pool.
    final var shardHolders: [OSDID] { context.status.intervals.current.shardHolders }
    final var isErasureCoded: Bool { store.isErasureCoded }
    /// True while the PG is paused for a merge and writes nothing.
    final var isPausedForMerge: Bool { context.status.intervals.current.isPausedForMerge }
    /// True when there are `min_size` members. With fewer, the PG recovers what members lack, and clients wait.
    final var mayServe: Bool { intervals.current.mayServe }

    /// The peering state.
    public final var phase: PGPhase { context.status.phase }
    final var isActivated: Bool { phase == .active || phase == .peered || phase == .leasing }
    final var members: [Member] { context.roster.members }
    final var others: [OSDID] { context.roster.others }

    public final var info: PGInfo { context.copy.info }
    public final var log: PGLog { @inline(__always) _read { yield context.copy.log } }
    final var history: ChangeHistory { context.copy.history }
    /// This copy's missing set.
    public final var missing: MissingSet { context.copy.missing }
    final var lastUpdate: Version { context.copy.info.lastUpdate }

    final var snapshots: PoolSnapshots? { @inline(__always) _read { yield context.status.snapshots } }
    final var snapIndex: SnapshotIndex<Host> { SnapshotIndex(id: id, store: store) }
    final var sharing: SharingRestorer<Host> { SharingRestorer(host: host, isErasureCoded: isErasureCoded) }

    final func isRemoved(_ snap: SnapID) -> Bool { snapshots?.removed.contains(snap) ?? false }

    /// The clone that a request needs besides the head, if any. The head must exist.
    final func clone(neededBy request: OperationRequest) -> ObjectID? {
        // A request that lists the versions needs all of them, so it waits for each absent one in turn.
        if !missing.isEmpty, request.steps.contains(.listSnaps),
            let lacked = store.snapSet(of: request.object).clones.first(where: {
                missing[request.object.at($0)] != nil
            })
        {
            return request.object.at(lacked)
        }
        var snap = request.snap
        if case .rollback(let target)? = request.steps.first { snap = target }
        guard snap != .head else { return nil }
        return store.snapSet(of: request.object).candidateClone(for: snap).map { request.object.at($0) }
    }

    final func neededVersion(_ object: ObjectID) -> Version { missing[object]?.need ?? store.version(of: object) }

    /// The version of the next log entry, after skipping `others` entries.
    final func nextVersion(after others: Int = 0) -> Version {
        Version(epoch: interval, counter: lastUpdate.counter + 1 + UInt64(others))
    }

    /// True when this OSD's map blocklists the client: none of its requests begins any more, even if it waited here
    /// before.
    final func isFenced(_ request: OperationRequest) -> Bool {
        host.hasBlocklist && host.isBlocklisted(request.id.client)
    }

    final func isRuleDisabled(_ rule: ReplicaReadRule) -> Bool { host.tuning.omittedRule == rule }

    final func send(_ body: PGMessage.Body, to osd: OSDID) {
        precondition(osd != me, "group \(id) sends to itself")
        host.send(PGMessage(group: id, interval: interval, body: body), to: osd)
    }

    /// A new number for a read, a pause, a scrub map or a request to another OSD.
    final func nextSerial() -> UInt32 {
        context.status.lastSerial &+= 1
        return context.status.lastSerial
    }
}

/// Access to one other component of the PG. A component's declaration lists all that it uses.
///
/// These protocols have no requirements, so every call is direct and is specialised for the host. A call may come back
/// to the caller before it returns.
protocol PGService where Self: PGComponent<Host> { associatedtype Host: PGHost }

protocol ChangesStatus: PGService {}
extension ChangesStatus { @inline(__always) var status: PGStatus { context.status } }

protocol ChangesCopy: PGService {}
extension ChangesCopy { @inline(__always) var copy: LocalCopy { context.copy } }

protocol ChangesMembers: PGService {}
extension ChangesMembers { @inline(__always) var roster: Roster { context.roster } }

protocol UsesKeeper: PGService {}
extension UsesKeeper { @inline(__always) var keeper: CopyKeeper<Host> { context.keeper } }

protocol UsesCounter: PGService {}
extension UsesCounter { @inline(__always) var counter: ObjectCounter<Host> { context.counter } }

protocol ReadsPeering: PGService {}
extension ReadsPeering { var peering: Peering { @inline(__always) _read { yield context.peerer.peering } } }

protocol UsesPeerer: PGService {}
extension UsesPeerer { @inline(__always) var peerer: Peerer<Host> { context.peerer } }

protocol UsesScheduler: PGService {}
extension UsesScheduler { @inline(__always) var scheduler: RequestScheduler<Host> { context.scheduler } }

protocol UsesExecutor: PGService {}
extension UsesExecutor { @inline(__always) var executor: StepExecutor<Host> { context.executor } }

protocol UsesReader: PGService {}
extension UsesReader { @inline(__always) var reader: ObjectReader<Host> { context.reader } }

protocol UsesReplicator: PGService {}
extension UsesReplicator { @inline(__always) var replicator: Replicator<Host> { context.replicator } }

protocol UsesReplica: PGService {}
extension UsesReplica { @inline(__always) var replica: Replica<Host> { context.replica } }

protocol UsesWatches: PGService {}
extension UsesWatches { @inline(__always) var watches: WatchRegistry<Host> { context.watches } }

protocol ReadsRecovery: PGService {}
extension ReadsRecovery { var recovery: Recovery { @inline(__always) _read { yield context.recoverer.recovery } } }

protocol UsesRecoverer: PGService {}
extension UsesRecoverer { @inline(__always) var recoverer: Recoverer<Host> { context.recoverer } }

protocol ReadsBackfills: PGService {}
extension ReadsBackfills { var backfills: Backfills { @inline(__always) _read { yield context.backfiller.backfills } } }

protocol UsesBackfiller: PGService {}
extension UsesBackfiller { @inline(__always) var backfiller: Backfiller<Host> { context.backfiller } }

protocol UsesResolver: PGService {}
extension UsesResolver { @inline(__always) var resolver: UnfoundResolver<Host> { context.resolver } }

protocol UsesSender: PGService {}
extension UsesSender { @inline(__always) var sender: PushSender<Host> { context.sender } }

protocol UsesReceiver: PGService {}
extension UsesReceiver { @inline(__always) var receiver: PushReceiver<Host> { context.receiver } }

protocol ReadsDamage: PGService {}
extension ReadsDamage { var damage: KnownDamage { @inline(__always) _read { yield context.scrubber.damage } } }

protocol UsesScrubber: PGService {}
extension UsesScrubber { @inline(__always) var scrubber: Scrubber<Host> { context.scrubber } }

protocol UsesSalvager: PGService {}
extension UsesSalvager { @inline(__always) var salvager: Salvager<Host> { context.salvager } }

protocol UsesTrimmer: PGService {}
extension UsesTrimmer { @inline(__always) var trimmer: SnapTrimmer<Host> { context.trimmer } }

protocol UsesErasure: PGService {}
extension UsesErasure { @inline(__always) var erasure: ErasureBackend<Host>? { context.erasure } }
