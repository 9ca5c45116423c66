import FileFormat
import FileStore
import Glibc
import Protocol
import Storage
import Wire

/// Runs the background jobs of subvolumes: cloning, deleting, and cleaning up after removed snapshots.
///
/// Each subvolume has at most one job. Its record says which job is due, so a new server restarts that job.
final class SubvolumeWorker: ServerComponent {
    let context: ServerContext
    private let capabilities: CapabilityManager
    private let fileData: FileDataWorker
    /// Whether `fs check` is reading the temporary snapshot of a subvolume.
    private let isBeingChecked: (UInt32) -> Bool
    /// The subvolumes that have a running job.
    private(set) var busySubvolumes: Set<UInt32> = []
    /// For each removed subvolume that cannot be deleted yet: the reason.
    private(set) var delayedRemovals: [UInt32: String] = [:]

    init(
        _ context: ServerContext, capabilities: CapabilityManager, fileData: FileDataWorker,
        isBeingChecked: @escaping (UInt32) -> Bool
    ) {
        self.context = context
        self.capabilities = capabilities
        self.fileData = fileData
        self.isBeingChecked = isBeingChecked
    }

    /// Begins the next job that a subvolume needs, unless one is running.
    func scheduleJob(_ id: UInt32) {
        scheduler.addBackgroundTask { [self] in
            guard let subvolume = tree.subvolumes[id], !busySubvolumes.contains(id), let job = job(for: subvolume)
            else { return }
            busySubvolumes.insert(id)
            store.whenDurable { [self] in
                job(subvolume) { [self] error in
                    if let error {
                        environment.log("the work on subvolume '\(subvolume.name)' waits: \(error.errno) \(error)")
                    }
                    after(milliseconds: error == nil ? 0 : 10_000) { [self] in
                        precondition(busySubvolumes.contains(id), "a job for subvolume \(id) ends twice")
                        busySubvolumes.remove(id)
                        scheduleJob(id)
                    }
                }
            }
        }
    }

    private func job(for subvolume: Subvolume) -> ((Subvolume, @escaping Completion) -> Void)? {
        if !subvolume.removedSnaps.isEmpty { return removeSnap }
        if subvolume.state == .removing { return delete }
        if subvolume.state == .cloning { return copy }
        if subvolume.checkedGeneration != nil, !isBeingChecked(subvolume.id) { return endCheck }
        return subvolume.needsTrim ? trimHistory : nil
    }

    private func removeSnap(of subvolume: Subvolume, then done: @escaping Completion) {
        let snap = subvolume.removedSnaps[0]
        environment.removeSnap(snap) { [self] isRemoved in
            guard isRemoved else { return done(FileError(EIO, "the monitors have not removed a snap id")) }
            perform(
                { [self] _ in try tree.update(subvolume: subvolume.id) { $0.removedSnaps.removeAll { $0 == snap } } },
                then: done)
        }
    }

    /// Removes the temporary snapshot of a check.
    private func endCheck(of subvolume: Subvolume, then done: @escaping Completion) {
        perform(
            { [self] _ in
                guard !isBeingChecked(subvolume.id) else { return }
                try tree.update(subvolume: subvolume.id) { ($0.checkedGeneration, $0.needsTrim) = (nil, true) }
            }, then: done)
    }

    /// Removes the history rows that no snapshot needs. If another snapshot is removed meanwhile, the job runs again.
    private func trimHistory(of subvolume: Subvolume, then done: @escaping Completion) {
        let prefixes = subvolume.ranges.flatMap { range in
            [RowKey.Kind.entry, .inode].map { RowKey.togglingHistory(RowKey.rows($0, ofRange: range)) }
        }
        scheduler.scan(prefixes[...]) { [self] rows, next in
            perform(
                { [self] _ in
                    let current = try tree.subvolume(of: subvolume.root)
                    for row in rows where RowKey.kind(ofHistory: row.key) != nil {
                        let last = RowKey.parts(ofHistory: row.key).generation
                        if !current.needs(rowOf: FileTree.generation(of: row.value), upTo: last) {
                            try store.set(row.key, to: nil)
                        }
                    }
                }, then: next)
        } then: { [self] error in
            guard error == nil else { return done(error) }
            perform(
                { [self] _ in
                    try tree.update(subvolume: subvolume.id) {
                        if $0.sequence == subvolume.sequence { $0.needsTrim = false }
                    }
                }, then: done)
        }
    }

    /// Removes all files and rows of a subvolume, and then its record.
    private func delete(_ subvolume: Subvolume, then done: @escaping Completion) {
        precondition(subvolume.state == .removing, "subvolume \(subvolume.id) is deleted in state \(subvolume.state)")
        // Wait until clients have closed their files. They drop other inodes by themselves, after `announceRemoval`.
        let user = capabilities.holder { $0.usesData && tree.subvolumeID(of: $0.inode) == subvolume.id }
        delayedRemovals[subvolume.id] = user.map {
            "the removal of subvolume '\(subvolume.name)' waits for \($0.name) to close its files"
        }
        guard user == nil else { return after(milliseconds: 1000) { done(nil) } }
        scheduler.scan(subvolume.ranges.map(RowKey.rows(ofRange:))[...]) { [self] rows, next in
            runConcurrently(files(in: rows), limit: 4) { [self] file, removed in
                fileData.removeObjects(of: file.number, file.inode, from: 0, in: subvolume, then: removed)
            } then: { [self] errno in
                guard errno == 0 else { return next(FileError(errno)) }
                perform({ [self] _ in for row in rows { try store.set(row.key, to: nil) } }, then: next)
            }
        } then: { [self] error in
            guard error == nil else { return done(error) }
            perform({ [self] _ in try tree.remove(subvolume: subvolume.id) }, then: done)
        }
    }

    /// Decodes the regular files in these rows, and skips damaged ones.
    private func files(in rows: [KeyValue]) -> [(number: InodeNumber, inode: Inode)] {
        rows.filter { RowKey.kind(of: $0.key) == .inode }.compactMap { row in
            let number = RowKey.owner(of: row.key)
            return (try? tree.inode(number, in: row.value)).flatMap { $0.isRegular ? (number, $0) : nil }
        }
    }

    // MARK: Clones

    private func copy(_ clone: Subvolume, then done: @escaping Completion) {
        func finish(_ error: FileError?, _ usage: Usage = Usage()) {
            perform(
                { [self] _ in
                    guard tree.subvolumes[clone.id]?.state == .cloning else { return }
                    try tree.update(subvolume: clone.id) {
                        ($0.state, $0.failure) = (error == nil ? .complete : .failed, error?.errno)
                    }
                    try tree.changeUsage(of: clone) { $0 = usage }
                }, then: done)
        }
        guard let origin = clone.source, let source = tree.subvolumes[origin.subvolume],
            let snapshot = source.snapshots.first(where: { $0.id == origin.snap })
        else { return finish(FileError(ENOENT)) }
        let ranges = Dictionary(uniqueKeysWithValues: zip(source.ranges, clone.ranges))
        let numberInClone = { (number: InodeNumber) in
            ranges[number.range].map { InodeNumber(range: $0, index: number.index) } ?? .none
        }
        let prefixes = source.ranges.prefix(clone.ranges.count).flatMap { range in
            [RowKey.Kind.inode, .entry].map { RowKey.rows($0, ofRange: range) }
        }
        var usage = Usage()
        let sameLastRange = source.ranges.count == clone.ranges.count
        usage.nextIndex =
            (sameLastRange ? try? tree.usage(of: source.id).nextIndex : nil) ?? InodeNumber.indexes.upperBound
        // Copy the inodes before their data, so that deleting a failed clone finds all its objects.
        scheduler.scan(prefixes[...], at: snapshot.generation) { [self] rows, next in
            perform { [self] _ in
                guard tree.subvolumes[clone.id]?.state == .cloning else { throw FileError(EINTR) }
                let added = try rows.map { try copy($0, into: clone, numberInClone) }
                for usageContribution in added {
                    (usage.files, usage.bytes) = (
                        usage.files + usageContribution.files, usage.bytes &+ usageContribution.bytes
                    )
                }
            } then: { [self] error in
                guard error == nil else { return next(error) }
                let copies = files(in: rows).filter { $0.inode.links > 0 }.map {
                    FileCopy($0.inode, from: $0.number, to: numberInClone($0.number))
                }
                store.whenDurable { [self] in
                    copyData(copies, from: source, at: SnapID(snapshot.id), to: clone) {
                        next($0 == 0 ? nil : FileError($0))
                    }
                }
            }
        } then: { error in
            finish(error, usage)
        }
    }

    private final class FileCopy {
        let (source, target): (InodeNumber, InodeNumber)
        let size: UInt64
        let range: Range<UInt64>
        /// The indexes in `range` whose objects may exist.
        var objects: AnyCollection<UInt64>

        init(_ inode: Inode, from source: InodeNumber, to target: InodeNumber) {
            (self.source, self.target, size) = (source, target, inode.size)
            range = 0..<FileLimits.roundUpToObjectSize(min(inode.size, inode.maxSize)) / FileLimits.objectSize
            objects = AnyCollection(range)
        }
    }

    private func copyData(
        _ files: [FileCopy], from source: Subvolume, at snap: SnapID, to clone: Subvolume,
        then done: @escaping (Int32) -> Void
    ) {
        func copy(_ part: (file: FileCopy, index: UInt64), then copied: @escaping (Int32) -> Void) {
            let from = fileData.object(part.index, of: part.file.source, in: source, at: snap)
            let to = fileData.object(part.index, of: part.file.target, in: clone)
            let length = min(part.file.size - part.index * FileLimits.objectSize, FileLimits.objectSize)
            environment.perform([.read(offset: 0, length: UInt32(length))], onData: from) { [self] errno, outputs in
                guard tree.subvolumes[clone.id]?.state == .cloning else { return copied(EINTR) }
                guard errno == 0, let data = outputs.first, !data.isAllZero else {
                    return copied(errno == ENOENT ? 0 : errno)
                }
                environment.perform([.writeFull(data: data)], onData: to) { errno, _ in copied(errno) }
            }
        }
        runConcurrently(files.filter { $0.range.count >= FileDataWorker.listingThreshold }, limit: 4) {
            [self] file, listed in
            fileData.findObjects(file.range, of: file.source, in: source, at: snap) {
                file.objects = AnyCollection($0.lazy.filter(file.range.contains))
                listed(0)
            }
        } then: { _ in
            let parts = files.lazy.flatMap { file in file.objects.lazy.map { (file: file, index: $0) } }
            runConcurrently(parts, limit: 8, copy, then: done)
        }
    }

    /// Copies one row into the clone. Returns the row's contribution to the clone's usage.
    private func copy(_ row: KeyValue, into clone: Subvolume, _ numberInClone: (InodeNumber) -> InodeNumber) throws -> (
        files: UInt64, bytes: UInt64
    ) {
        let owner = RowKey.owner(of: row.key), number = numberInClone(owner)
        guard RowKey.kind(of: row.key) == .inode else {
            var entry = try tree.entry(of: owner, in: row.value)
            entry.inode = numberInClone(entry.inode)
            try tree.set(RowKey.name(ofEntry: row.key), in: number, to: entry)
            return (0, 0)
        }
        var inode = try tree.inode(owner, in: row.value)
        guard inode.links > 0 else { return (0, 0) }
        (inode.parent, inode.writers, inode.needsTruncation) = (numberInClone(inode.parent), [], false)
        inode.otherLinks = inode.otherLinks.map { Inode.Link($0.name, in: numberInClone($0.parent)) }
        inode.maxSize = min(inode.maxSize, FileLimits.roundUpToObjectSize(inode.size))
        if number == clone.root {
            let placeholder = try tree.existingInode(number)
            (inode.parent, inode.name, inode.version) = (placeholder.parent, placeholder.name, placeholder.version + 2)
            inode.attributesVersion += placeholder.attributesVersion
        }
        try tree.set(number, to: inode)
        return inode.usageContribution
    }
}
