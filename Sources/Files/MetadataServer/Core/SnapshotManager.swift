import FileFormat
import FileStore
import FileWire
import Glibc
import Reports
import Wire

/// A snapshot in progress. Clients must flush their changes to the subvolume, and cannot buffer new ones.
private final class Freeze {
    /// The snapshot fails if the clients have not flushed within this time.
    static let milliseconds: UInt64 = 10_000

    let subvolume: UInt32
    let operation: Operation
    let deadline: UInt64
    /// The inodes for which clients may still have unflushed changes. Nil once the wait is over.
    var awaited: [InodeNumber]?

    init(_ subvolume: UInt32, for operation: Operation, awaiting inodes: [InodeNumber], now: UInt64) {
        (self.subvolume, self.operation, awaited, deadline) = (subvolume, operation, inodes, now + Self.milliseconds)
    }
}

/// Takes and removes the snapshots of subvolumes. A snapshot first freezes its subvolume, so that clients flush their
/// changes.
final class SnapshotManager: ServerComponent {
    let context: ServerContext
    private let links: LinkTable
    private let sessions: SessionTable
    private let capabilities: CapabilityManager
    private let subvolumeWorker: SubvolumeWorker
    private var freezes: [Freeze] = []

    init(
        _ context: ServerContext, links: LinkTable, sessions: SessionTable, capabilities: CapabilityManager,
        subvolumeWorker: SubvolumeWorker
    ) {
        self.context = context
        self.links = links
        self.sessions = sessions
        self.capabilities = capabilities
        self.subvolumeWorker = subvolumeWorker
    }

    func shutdown() { freezes = [] }

    func takeSnapshot(_ name: Name, of subvolume: Subvolume, by operation: Operation) throws -> Subvolume.Snapshot {
        guard !tree.snapshotNames(of: subvolume).contains(name) else {
            throw FileError(EEXIST, "snapshot '\(name)' exists already")
        }
        guard subvolume.snapshots.count < FileLimits.snapshots else {
            throw FileError(EMLINK, "the subvolume has \(FileLimits.snapshots) snapshots: remove one")
        }
        if !freezes.contains(where: { $0.operation === operation }) {
            freezes.append(Freeze(subvolume.id, for: operation, awaiting: capabilities.freeze(subvolume.id), now: now))
            throw Operation.Blocked()
        }
        var changed = subvolume
        changed.sequence = try allocateSnapID(for: operation, in: subvolume)
        changed.generation += 1
        let snapshot = Subvolume.Snapshot(
            name: name, id: changed.sequence, generation: changed.generation, created: environment.wallNanoseconds)
        changed.snapshots.append(snapshot)
        try tree.put(changed)
        return snapshot
    }

    func removableSnapshot(_ name: Name, of subvolume: Subvolume) throws -> Subvolume.Snapshot {
        guard let snapshot = subvolume.snapshots.first(where: { $0.name == name }) else {
            throw Self.missingSnapshotError(name)
        }
        guard tree.pendingClones(of: snapshot, in: subvolume).isEmpty else {
            throw FileError(EAGAIN, "snapshot '\(name)' has pending clones")
        }
        return snapshot
    }

    func removeSnapshot(_ name: Name, of subvolume: Subvolume, by operation: Operation) throws {
        let snapshot = try removableSnapshot(name, of: subvolume)
        var changed = subvolume
        // Clients ignore a snap realm update unless its sequence is higher.
        changed.sequence = try allocateSnapID(for: operation, in: subvolume)
        changed.snapshots.removeAll { $0.id == snapshot.id }
        changed.removedSnaps += [snapshot.id, changed.sequence]
        changed.needsTrim = true
        if changed.state == .retained, changed.snapshots.isEmpty { changed.state = .removing }
        try tree.put(changed)
    }

    static func missingSnapshotError(_ name: Name) -> FileError {
        FileError(ENOENT, "snapshot '\(Text.short(name))' does not exist")
    }

    /// Sends a subvolume's list of snapshots to all clients. Call this before the clients get their write rights back.
    func announceSnapshots(of id: UInt32) {
        guard let message = tree.subvolumes[id]?.realmMessage else { return }
        for session in sessions.sortedByID where !session.inodes.isEmpty { links.send(message, over: session.link) }
        subvolumeWorker.scheduleJob(id)
    }

    /// Allocates a snap id above the subvolume's sequence. Throws `Blocked` until the monitors have replied.
    private func allocateSnapID(for operation: Operation, in subvolume: Subvolume) throws -> UInt64 {
        if let id = try operation.snap?.get(), id > subvolume.sequence { return id }
        environment.createSnap { [self] id in
            operation.snap = id.map { .success($0) } ?? .failure(FileError(EIO, "the monitors have given no snap id"))
            scheduler.enqueue(operation)
        }
        throw Operation.Blocked()
    }

    /// Resumes each snapshot whose clients have flushed, and fails those that have timed out.
    func continueFreezes() {
        for freeze in freezes where freeze.awaited != nil {
            var holder: Capability?
            while holder == nil, let last = freeze.awaited?.last {
                holder = capabilities[last].first { $0.held.overlaps(.changing) }
                if holder == nil { freeze.awaited?.removeLast() }
            }
            if let holder {
                guard now >= freeze.deadline else { continue }
                let reason = "\(holder.session.name) has not written its changes within \(Freeze.milliseconds / 1000) s"
                environment.log("a snapshot fails: \(reason)")
                freeze.operation.snap = .failure(FileError(EBUSY, reason + ": try again"))
            }
            freeze.awaited = nil
            scheduler.enqueue(freeze.operation)
        }
    }

    func thaw(after operation: Operation) {
        guard let index = freezes.firstIndex(where: { $0.operation === operation }) else { return }
        capabilities.thaw(freezes.remove(at: index).subvolume)
    }
}
