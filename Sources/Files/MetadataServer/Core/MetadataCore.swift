import CephWire
import DequeModule
import FileFormat
import FileStore
import Glibc
import Reports
import Wire

/// A metadata server as a state machine without I/O. It is a standby until `serve` gives it one rank of a file system.
///
/// - All metadata is rows of a `FileTree`. An operation changes its rows in one transaction.
/// - No message leaves before all earlier changes are durable.
/// - An operation waits until no client has a conflicting capability, and until its rows are in memory. It holds no
///   locks meanwhile, and then runs again from its start.
///
/// Events only queue work. The owner must call `endTurn` afterwards to run it.
///
/// This type connects the components. It also handles the life cycle of sessions, and dispatches messages and commands.
package final class MetadataCore: ServerComponent {
    let context: ServerContext
    package internal(set) var state = MetadataBeacon.State.standby
    /// True while a pool of the file system is full. Nothing is created then.
    package var isFull = false
    /// True once the store is open, until `shutdown`.
    private(set) var isOpen = false

    let sessions: SessionTable
    private(set) lazy var links: LinkTable = LinkTable(context, delegate: self)
    private(set) lazy var capabilities: CapabilityManager = CapabilityManager(
        context, links: links, sessions: sessions, didReview: { [unowned self] in fileData.beginWork(on: $0) },
        didRevokeFromStale: { [unowned self] in enforceRevocation(of: $0) })
    private(set) lazy var fileData: FileDataWorker = FileDataWorker(
        context, sessions: sessions, capabilities: capabilities)
    private(set) lazy var subvolumeWorker: SubvolumeWorker = SubvolumeWorker(
        context, capabilities: capabilities, fileData: fileData,
        isBeingChecked: { [unowned self] in commands.check?.subvolume == $0 })
    private(set) lazy var snapshots: SnapshotManager = SnapshotManager(
        context, links: links, sessions: sessions, capabilities: capabilities, subvolumeWorker: subvolumeWorker)
    private(set) lazy var transfer: SubvolumeTransfer = SubvolumeTransfer(
        context, subvolumeWorker: subvolumeWorker, reasonToStay: { [unowned self] in try reasonToStay(for: $0) })
    private(set) lazy var balancer: RankBalancer = RankBalancer(context) { [unowned self] name, directory, operation in
        try capabilities.require(.entries(of: directory), for: operation)
        try clearEntry(name, in: directory, isDirectory: true, at: environment.wallNanoseconds, by: operation)
    }
    let directoryScans = DirectoryScan.Queue()
    var locks = LockTable()
    var commands = CommandState()

    /// During a takeover: the clients that have not reconnected yet. They are evicted at the deadline.
    var awaitedClients: Set<UInt64> = []
    var reconnectDeadline: UInt64 = 0
    /// The descriptions of rows that could not be read.
    var damage: Set<String> = []
    var completedRequests: UInt64 = 0
    private var lastSecond: UInt64 = 0

    package init(environment: any ServerEnvironment, limits: ServerLimits = ServerLimits()) {
        context = ServerContext(environment: environment, limits: limits)
        sessions = SessionTable(context)
        scheduler.willComplete = { [unowned self] operation in
            capabilities.clearRequirements(of: operation)
            snapshots.thaw(after: operation)
            for inode in operation.changed { capabilities.scheduleGrantUpdate(inode) }
        }
    }

    var sessionTimeout: UInt64 { UInt64(fileSystem?.sessionTimeout ?? 0) * 1000 }

    /// Takes over a rank, or applies changed settings of its file system. The previous server must be blocklisted.
    package func serve(_ record: FileSystemRecord, as rank: Int) {
        context.fileSystem = record
        guard state == .standby else { return }
        let own = record.ranks[rank]
        state = .replay
        capabilities.start(barrier: own.since)
        store.open(rank: rank, mayCreate: !own.isFormatted) { [self] in
            do {
                try tree.load()
                isOpen = true
                tree.reportDamage = { [unowned self] in if damage.count < 100 { damage.insert($0) } }
                if rank == 0, tree.subvolumes.isEmpty { try tree.transaction(createRoot) }
                if rank > 0, !own.isFormatted { try sessions.removeStoredSessions() }
                try beginReconnectPhase()
                if let address = own.silentAddress.flatMap({ CephAddress($0) }) {
                    takeOver(fromSilentServerAt: address)
                }
            } catch {
                environment.fail("the records of its sessions or subvolumes are damaged: \(error)")
            }
        }
    }

    private func createRoot() throws {
        let time = environment.wallNanoseconds
        try tree.put(Subvolume(id: try tree.allocateRange(), group: "", name: "", created: time))
        try tree.create(.root, Inode(mode: S_IFDIR | 0o755, uid: 0, gid: 0, time: time))
    }

    /// Does the queued work, and passes its changes to the log.
    package func endTurn() {
        guard isOpen else { return }
        scheduler.runTasks(poll: snapshots.continueFreezes)
        capabilities.announceQuotas()
        store.commit()
        if scheduler.hasRunnableTasks { environment.requestTurn() }
    }

    /// Call it about ten times a second.
    package func tick() {
        guard isOpen else { return }
        store.renewLease()
        scheduler.fireTimers(now: now)
        if state == .active { fileData.scanWork() }
        guard now - lastSecond >= 1000 else { return }
        lastSecond = now
        checkSessions()
        if state == .active { tree.updateGroupLimits() }
        if rank == 0, state == .active { balancer.tick() }
    }

    /// Drops all state, which breaks the reference cycles of pending closures.
    package func shutdown() {
        (state, isOpen, locks, commands) = (.stopping, false, LockTable(), CommandState())
        sessions.shutdown()
        links.shutdown()
        capabilities.shutdown()
        snapshots.shutdown()
        balancer.shutdown()
        directoryScans.shutdown()
        scheduler.shutdown()
        store.close()
    }
}
