import FileFormat
import FileStore
import FileWire
import Glibc
import Protocol
import Wire

/// Works on the data objects of files: truncates them, recovers a file's size after its writer has died, and purges
/// removed files.
///
/// Each file has at most one job. A job starts only when the metadata change that requires it is durable, and no client
/// can write to the file.
final class FileDataWorker: ServerComponent {
    let context: ServerContext
    private let sessions: SessionTable
    private let capabilities: CapabilityManager
    /// The files that have a running job.
    private(set) var busyInodes: Set<InodeNumber> = []
    /// The next key for `scanWork`.
    private var cursor = RowKey.work
    private var isScanning = false

    private static let (concurrentPurges, requestsPerFile) = (64, 16)
    /// `findObjects` lists the pool for ranges of at least this many objects.
    static let listingThreshold = 1024

    init(_ context: ServerContext, sessions: SessionTable, capabilities: CapabilityManager) {
        self.context = context
        self.sessions = sessions
        self.capabilities = capabilities
    }

    /// An object of a file, with the current snap context or at a snapshot.
    func object(_ index: UInt64, of file: InodeNumber, in subvolume: Subvolume, at snap: SnapID = .head) -> DataObject {
        let snaps = subvolume.snapshots.reversed().map { SnapID($0.id) }
        let context = snap == .head ? SnapContext(sequence: SnapID(subvolume.sequence), snaps: snaps) : nil
        return DataObject(
            name: file.objectName(index), namespace: subvolume.namespace, context: context ?? .none, snap: snap)
    }

    /// Starts a pending purge, truncation or size recovery, once no client can write to the file.
    func beginWork(on view: InodeView) {
        let (number, inode) = (view.number, view.inode)
        guard inode.hasWork || sessions.hasPendingDataWork(inode), !busyInodes.contains(number) else { return }
        let holders = capabilities[number], isPurged = inode.links == 0 && holders.isEmpty
        guard isPurged ? busyInodes.count < Self.concurrentPurges : sessions.hasPendingDataWork(inode),
            !holders.contains(where: { $0.held.overlaps([.changeSize, .write, .buffer]) })
        else { return }
        busyInodes.insert(number)
        store.whenDurable { [self] in
            if isPurged {
                purge(view)
            } else if inode.needsTruncation {
                truncate(view)
            } else {
                recoverSize(of: view, below: inode.maxSize)
            }
        }
    }

    private func finishWork(on number: InodeNumber, errno: Int32, _ record: @escaping () throws -> Void) {
        precondition(busyInodes.contains(number), "a job for inode \(number) ends twice")
        guard errno == 0 else {
            environment.log("cannot work on the objects of inode \(number): \(String(cString: strerror(errno)))")
            return after(milliseconds: 5000) { [self] in
                busyInodes.remove(number)
                capabilities.scheduleGrantUpdate(number)
            }
        }
        perform { _ in
            try record()
        } then: { [self] _ in
            busyInodes.remove(number)
            if !capabilities[number].isEmpty || !capabilities.operations(waitingFor: number).isEmpty {
                capabilities.wakeWaiters(number)
            }
            scanWork()
        }
        environment.requestTurn()
    }

    /// Removes a file's objects from index `first` on. Even an empty file may have object 0, because clients write it
    /// to test their pool permissions.
    func removeObjects(
        of number: InodeNumber, _ inode: Inode, from first: UInt64, in subvolume: Subvolume,
        then done: @escaping (Int32) -> Void
    ) {
        let end = inode.isRegular ? max(first, inode.maxSize / FileLimits.objectSize, 1) : first
        findObjects(first..<end, of: number, in: subvolume) { [self] indexes in
            runConcurrently(
                indexes, limit: Self.requestsPerFile,
                { [self] index, removed in
                    environment.perform([.remove], onData: object(index, of: number, in: subvolume)) { errno, _ in
                        removed(errno == ENOENT ? 0 : errno)
                    }
                }, then: done)
        }
    }

    /// Calls back with the indexes in `range` whose objects might exist. For a short range, it calls back immediately
    /// with every index.
    ///
    /// A long range can be sparse, so this method lists the pool. It gives up before the listing costs more than trying
    /// every index. A listing also returns the file's objects beyond the end of the range, so that a removal leaves
    /// none behind.
    func findObjects(
        _ range: Range<UInt64>, of number: InodeNumber, in subvolume: Subvolume, at snap: SnapID = .head,
        then done: @escaping (AnyCollection<UInt64>) -> Void
    ) {
        guard range.count >= Self.listingThreshold else { return done(AnyCollection(range)) }
        let prefix = String(object(0, of: number, in: subvolume).fullName.dropLast(8))
        var (found, pages) = ([UInt64](), range.count / Self.requestsPerFile)
        func list(from position: ListingPosition) {
            environment.listData(from: position, prefix: prefix, at: snap) { errno, names, next in
                found += names.compactMap { UInt64(String(decoding: $0.bytes.suffix(8), as: UTF8.self), radix: 16) }
                pages -= 1
                guard errno == 0, pages > 0 else { return done(AnyCollection(range)) }
                if let next { list(from: next) } else { done(AnyCollection(found.filter { $0 >= range.lowerBound })) }
            }
        }
        list(from: ListingPosition(0))
    }

    private func purge(_ view: InodeView) {
        removeObjects(of: view.number, view.inode, from: 0, in: view.subvolume) { [self] errno in
            finishWork(on: view.number, errno: errno) { [self] in
                try store.withLazyCommit {
                    try tree.set(view.number, to: nil)
                    try store.set(RowKey.work(view.number), to: nil)
                }
            }
        }
    }

    /// Removes the data beyond the new size. All data rights were revoked, so no write is in flight.
    private func truncate(_ view: InodeView) {
        let (number, size) = (view.number, view.inode.size), kept = FileLimits.roundUpToObjectSize(size)
        func finish(_ errno: Int32) {
            finishWork(on: number, errno: errno) { [self] in
                try tree.update(number) {
                    ($0.needsTruncation, $0.writers, $0.maxSize) = (false, [], min($0.maxSize, kept))
                }
            }
        }
        removeObjects(of: number, view.inode, from: kept / FileLimits.objectSize, in: view.subvolume) { [self] errno in
            guard errno == 0, kept > size else { return finish(errno) }
            let (last, length) = (
                object(size / FileLimits.objectSize, of: number, in: view.subvolume), size % FileLimits.objectSize
            )
            status(of: last) { [self] errno, status in
                guard let status, status.size > length else { return finish(errno) }
                environment.perform([.tryWhenFull, .truncate(size: length)], onData: last) { errno, _ in finish(errno) }
            }
        }
    }

    /// Calls back with nil and no errno for an object that does not exist.
    private func status(of object: DataObject, then done: @escaping (Int32, ObjectStatus?) -> Void) {
        environment.perform([.stat], onData: object) { errno, outputs in
            guard errno == 0 else { return done(errno == ENOENT ? 0 : errno, nil) }
            guard let status = try? ObjectStatus(decoding: outputs.first ?? .empty) else { return done(EIO, nil) }
            done(0, status)
        }
    }

    /// Looks for the last object with data, from the write limit down to the recorded size.
    private func recoverSize(of view: InodeView, below end: UInt64) {
        let (number, lowest) = (view.number, view.inode.size / FileLimits.objectSize)
        let top = max(lowest, end / FileLimits.objectSize), bottom = max(lowest, top - min(top, 64))
        var found: (size: UInt64, modified: UInt64) = (0, 0)
        runConcurrently(bottom..<top, limit: Self.requestsPerFile) { [self] index, done in
            status(of: object(index, of: number, in: view.subvolume)) { errno, status in
                if let status, status.size > 0 {
                    let size = index * FileLimits.objectSize + min(status.size, FileLimits.objectSize)
                    if size > found.size { found = (size, status.modified) }
                }
                done(errno)
            }
        } then: { [self] errno in
            if errno == 0, found.size == 0, bottom > lowest {
                return recoverSize(of: view, below: bottom * FileLimits.objectSize)
            }
            finishWork(on: number, errno: errno) { [self] in
                try tree.update(number) { inode in
                    (inode.size, inode.modified) = (max(inode.size, found.size), max(inode.modified, found.modified))
                    inode.changeCount &+= 1
                    inode.writers.removeAll(where: sessions.isLostWriter)
                }
            }
        }
    }

    /// Reads the next part of the stored queue of purges and truncations, and starts their jobs.
    func scanWork() {
        guard !isScanning, busyInodes.count < Self.concurrentPurges / 2 else { return }
        isScanning = true
        perform { [self] _ in
            let rows = try store.rows(from: cursor, prefix: RowKey.work, limit: Self.concurrentPurges / 2)
            var views: [InodeView] = []
            for row in rows {
                let number = InodeNumber(row.key.number(at: RowKey.work.count, bytes: 6))
                guard capabilities[number].isEmpty, !busyInodes.contains(number) else { continue }
                do {
                    views.append(try view(of: number))
                } catch let error as FileError {
                    if error.errno == ESTALE { try store.set(row.key, to: nil) }
                }
            }
            for view in views { beginWork(on: view) }
            cursor = rows.last?.key.successor ?? RowKey.work
        } then: { [self] _ in
            isScanning = false
        }
    }
}
