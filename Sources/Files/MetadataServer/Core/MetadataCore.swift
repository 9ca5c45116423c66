import CephWire
import DequeModule
import FileFormat
import FileStore
import Glibc
import Reports
import Wire

/// A metadata server as a state machine without I/O. It begins as a standby, and has one rank of a file system from `serve` on.
///
/// - All metadata is rows of a `FileTree`. An operation changes its rows in one transaction.
/// - No message leaves before all earlier changes are durable.
/// - An operation waits until no client has a conflicting capability, and until its rows are in memory. It holds no
///   locks meanwhile, and then runs again from its start.
///
/// Events only queue work. The owner calls `endTurn` after them, which does it.
package final class MetadataCore {
    unowned let environment: any ServerEnvironment
    let limits: ServerLimits
    let store: RowStore
    /// Nil until the store is open.
    var openTree: FileTree?
    package internal(set) var state = MetadataBeacon.State.standby
    package internal(set) var fileSystem: FileSystemRecord?
    /// While true, nothing is created.
    package var isFull = false

    /// By the clients' global IDs.
    var links: [UInt64: Link] = [:]
    var sessions: [UInt64: Session] = [:]
    var connections: [SessionID: Link] = [:]
    /// The sessions by their tokens, and when the tokens of sessions that were closed cleanly expire.
    var tokens: [UInt64: Session] = [:]
    var closedTokens: [UInt64: UInt64] = [:]
    /// The sessions that have not reconnected yet, and the time at which they are evicted.
    var absent: Set<UInt64> = []
    var reconnectDeadline: UInt64 = 0
    /// An epoch in which all evicted clients, and the former server, are blocklisted.
    var barrier: UInt32 = 0

    var capabilities = CapabilityTable()
    var turns: [InodeNumber: Turn] = [:]
    var locks = LockTable()
    /// The operations that wait for the capabilities of each inode.
    var waiting: [InodeNumber: [Operation]] = [:]
    var freezes: [Freeze] = []
    var fileWork = FileWork()
    /// The subvolumes that a background job works on.
    var busySubvolumes: Set<UInt32> = []
    /// Why the files of a removed subvolume are still there.
    var delayedRemovals: [UInt32: String] = [:]
    var commands = CommandState()
    var placing = PlacingState()
    /// The descriptions of rows that could not be read.
    var damage: Set<String> = []
    var answeredRequests: UInt64 = 0

    var tasks: Deque<() -> Void> = []
    /// Background work, which lets other events in between.
    var nextTurn: [() -> Void] = []
    private var timers: [(due: UInt64, action: () -> Void)] = []
    private var lastSecond: UInt64 = 0

    package init(environment: any ServerEnvironment, limits: ServerLimits = ServerLimits()) {
        (self.environment, self.limits) = (environment, limits)
        store = RowStore(environment: environment, limits: limits.store)
    }

    var tree: FileTree {
        guard let openTree else { preconditionFailure("the store is not open") }
        return openTree
    }

    var rank: Int { store.rank }
    var now: UInt64 { environment.nowMilliseconds }
    var sessionTimeout: UInt64 { UInt64(fileSystem?.sessionTimeout ?? 0) * 1000 }
    var dataPool: PoolID { PoolID(fileSystem?.dataPool ?? 0) }

    /// Takes over a rank, or adopts the changed settings of its file system. The OSDs must refuse the former server.
    package func serve(_ record: FileSystemRecord, as rank: Int) {
        fileSystem = record
        guard state == .standby else { return }
        let own = record.ranks[rank]
        (state, barrier, capabilities.lastSerial) = (.replay, own.since, environment.random())
        store.open(rank: rank, mayCreate: !own.isFormatted) { [self] in
            do {
                openTree = try FileTree(store)
                tree.reportDamage = { [unowned self] in if damage.count < 100 { damage.insert($0) } }
                if rank == 0, tree.subvolumes.isEmpty { try tree.transaction(createRoot) }
                if rank > 0, !own.isFormatted { try forgetRecordedSessions() }
                try awaitRecordedSessions()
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
        try tree.put(Subvolume(id: try tree.newRange(), group: "", name: "", created: time))
        try tree.create(.root, Inode(mode: S_IFDIR | 0o755, uid: 0, gid: 0, time: time))
    }

    /// Does the queued work, and passes its changes to the log.
    package func endTurn() {
        guard openTree != nil else { return }
        tasks.append(contentsOf: nextTurn)
        nextTurn = []
        repeat {
            while !store.isBackedUp, let task = tasks.popFirst() { task() }
            continueFreezes()
        } while !tasks.isEmpty && !store.isBackedUp
        announceQuotas()
        store.commit()
        if !store.isBackedUp, !nextTurn.isEmpty || !tasks.isEmpty { environment.requestTurn() }
    }

    /// Call it about ten times a second.
    package func tick() {
        guard openTree != nil else { return }
        store.renewLease()
        let due = timers.filter { $0.due <= now }
        timers.removeAll { $0.due <= now }
        for timer in due { timer.action() }
        if state == .active { scanWork() }
        guard now - lastSecond >= 1000 else { return }
        lastSecond = now
        watchSessions()
        if state == .active { tree.updateGroupLimits() }
        if rank == 0, state == .active { watchPlacements() }
    }

    func after(milliseconds: UInt64, _ action: @escaping () -> Void) { timers.append((now + milliseconds, action)) }

    /// Drops all state. The closures in it refer to this object.
    package func shutdown() {
        state = .stopping
        for session in sessions.values { (session.requests, session.link) = ([:], nil) }
        (links, sessions, connections, tokens) = ([:], [:], [:], [:])
        (capabilities, locks, waiting, freezes, commands) = (CapabilityTable(), LockTable(), [:], [], CommandState())
        (tasks, nextTurn, timers, openTree, placing) = ([], [], [], nil, PlacingState())
        store.close()
    }
}
