import FileFormat
import FileStore
import FileWire
import Glibc
import Storage
import Wire

/// The entries for a reply to `readdir`.
struct Listing {
    var entries: [(name: Bytes, view: InodeView)]
    var directory: ResolvedPath
    var isAtEnd: Bool
    var isWhole: Bool
    var isInHashOrder: Bool
}

/// Keeps the position of a `readdir` when the operation restarts. A listing of a snapshot might have to skip more rows
/// than fit in the cache, so it cannot start over each time.
final class ListingProgress { var start: Bytes? }

extension Request {
    /// The maximum number of entries and bytes in one `readdir` reply.
    private static let (listingEntries, listingBytes) = (1024, 512 << 10)

    /// Waits until other clients have flushed the fields in `mask`.
    func awaitFlushedFields(_ resolved: ResolvedPath, mask: UInt32) throws {
        guard resolved.snapshot == nil, let number = resolved.target else { return }
        let asked = Rights(rawValue: mask)
        var requirement = Operation.Requirement(inode: number)
        if asked.contains(.cacheOwner) { requirement.fromOthers.formUnion(.changeOwner) }
        if asked.overlaps([.cacheSize, .read]) { requirement.fromOthers.formUnion([.changeSize, .write]) }
        try core.capabilities.require(requirement, for: operation)
    }

    /// Replies with ENOENT and the dentry, so that the client can cache the negative lookup.
    func negativeLookup(_ resolved: ResolvedPath) -> Outcome {
        Outcome(errno: ENOENT, entry: message.wantsEntry ? resolved.entry : nil)
    }

    func lookup() throws -> Outcome {
        let resolved = try resolve(message.path)
        guard resolved.target != nil else { return negativeLookup(resolved) }
        guard resolved.directory == nil || resolved.entry != nil else { throw FileError(EACCES) }
        _ = try requireTarget(resolved)
        try awaitFlushedFields(resolved, mask: message.argument(UInt32.self))
        return Outcome(entry: resolved.entry, target: resolved)
    }

    /// True if an application is reading `ceph.dir.rbytes` or a similar attribute. The RSTAT bit alone does not show
    /// this: libcephfs also sets it for each subdirectory in a listing. Those requests ask for other rights, and must
    /// not start an expensive scan.
    private var wantsTotals: Bool {
        let rstat = Rights(rawValue: 0x4000), mask = Rights(rawValue: message.argument(UInt32.self))
        return message.operation == .getattr && mask == (session.isLinux ? rstat : [rstat, .cacheAttributes])
    }

    func getattr() throws -> Outcome {
        let (resolved, number, inode) = try resolveExisting(message.path)
        if wantsTotals, inode.isDirectory, operation.totals == nil {
            try DirectoryScan(core, for: operation, at: resolved.snapshot?.generation).start(at: number)
            throw Operation.Blocked()
        }
        if message.operation != .lookupSnapshot {
            try awaitFlushedFields(resolved, mask: message.argument(UInt32.self))
        }
        return Outcome(target: resolved)
    }

    /// For clients that know an inode only by its number, such as NFS servers.
    func lookupInode() throws -> Outcome {
        let (number, snap) = (message.path.base, message.argument(UInt64.self, at: 4))
        guard snap != 0, snap < SnapID.head.rawValue else { return try getattr() }
        let subvolume = try tree.subvolume(of: number)
        guard subvolume.state == .complete, let snapshot = subvolume.snapshots.first(where: { $0.id == snap })
        else { throw FileError(ESTALE) }
        let inode = try tree.existingInode(number, at: snapshot.generation)
        // Refuse directories for libcephfs. Its later requests would omit the snapshot, and so show the live files.
        guard inode.links > 0, !inode.isDirectory || session.isLinux else { throw FileError(ESTALE) }
        let path = try tree.path(of: number, at: snapshot.generation) ?? tree.path(of: subvolume.root) ?? []
        let paths = [path] + (try tree.otherPaths(of: inode, at: snapshot.generation))
        let access = paths.reduce(Access()) { $0.union(session.grants?.access(to: $1) ?? []) }
        guard access.contains(.read) else { throw FileError(EACCES) }
        return Outcome(target: ResolvedPath(target: number, snapshot: snapshot, access: access, directoryAccess: []))
    }

    func lookupParent() throws -> Outcome {
        let (resolved, _, inode) = try resolveExisting(message.path)
        guard inode.parent != .none, resolved.snapshot == nil else { throw FileError(ESTALE) }
        guard message.operation == .lookupName else {
            let readable = try inode.recordedLinks.first { link in
                try tree.path(of: link.parent).flatMap { session.grants?.access(to: $0) }?.contains(.read) == true
            }
            return Outcome(target: try resolveExisting(.init(readable?.parent ?? inode.parent)).resolved)
        }
        // Linux treats a reply with a different parent as a fatal error.
        guard let link = inode.recordedLinks.first(where: { $0.parent == message.secondPath.base }) else {
            throw FileError(ESTALE)
        }
        let named = try resolveExisting(.init(link.parent, link.name)).resolved
        guard named.entry != nil, named.target == resolved.target else { throw FileError(ESTALE) }
        return Outcome(entry: named, target: named)
    }

    // MARK: Listings

    /// The maximum number of entries in this reply. It shrinks after repeated cache misses, so that the rows of one
    /// reply fit in a small cache.
    private var entryLimit: Int {
        let asked = Int(message.argument(UInt32.self, at: 4))
        return max(1, min(asked == 0 ? .max : asked, Self.listingEntries >> max(0, operation.loads - 8)))
    }

    /// The entries that fit in the client's buffer, but at least one.
    private func entriesThatFit(_ entries: [(name: Bytes, view: InodeView)]) -> [(name: Bytes, view: InodeView)] {
        let asked = Int(message.argument(UInt32.self, at: 8))
        var space = asked == 0 ? Self.listingBytes : min(asked, Self.listingBytes)
        let count = entries.prefix { entry in
            space -=
                FileReply.entrySize + entry.name.count + entry.view.inode.linkTarget.count
                + entry.view.inode.attributes.encoded.count
            return space >= 0
        }.count
        return Array(entries.prefix(max(1, count)))
    }

    func readdir() throws -> Outcome {
        let (resolved, directory, inode) = try resolveExisting(message.path)
        guard inode.isDirectory else { throw FileError(ENOTDIR) }
        try checkState(of: directory, entering: true)
        if resolved.snapshot == nil { try core.capabilities.prepareListing(of: directory, for: operation, of: session) }
        let (last, hash) = (message.secondPath.text, message.argument(UInt32.self, at: 14))
        let first =
            last.isEmpty
            ? RowKey.entry(.empty, in: directory, hash: hash) : FileTree.start(after: RowKey.entry(last, in: directory))
        var (entries, next): ([(name: Bytes, view: InodeView)], Bytes?) = ([], progress.start ?? first)
        while let start = next, entries.count < entryLimit {
            let page = try tree.page(
                from: start, prefix: RowKey.entries(of: directory), limit: entryLimit - entries.count,
                at: resolved.snapshot?.generation)
            entries += try loadViews(of: page.rows, in: directory, at: resolved.snapshot)
            next = page.next
            if entries.isEmpty, resolved.snapshot != nil { progress.start = next ?? start }
        }
        let included = entriesThatFit(Array(entries.prefix(entryLimit))),
            isAtEnd = next == nil && included.count == entries.count
        let listing = Listing(
            entries: included, directory: resolved, isAtEnd: isAtEnd, isWhole: isAtEnd && last.isEmpty && hash == 0,
            isInHashOrder: true)
        return Outcome(target: resolved, listing: listing)
    }

    /// Loads the inodes of directory entries. It skips damaged entries, and nested subvolumes in a snapshot.
    private func loadViews(of rows: [KeyValue], in directory: InodeNumber, at snapshot: Subvolume.Snapshot?) throws
        -> [(
            name: Bytes, view: InodeView
        )]
    {
        let found = rows.compactMap { row in
            (try? tree.entry(of: directory, in: row.value)).map { (RowKey.name(ofEntry: row.key), $0.inode) }
        }
        for (_, number) in found where tree.subvolumeID(of: number) != nil { core.store.prefetch(RowKey.inode(number)) }
        return try found.compactMap { name, number in
            guard snapshot == nil || isInSameSubvolume(number, directory) else { return nil }
            do { return (name, try core.view(of: number, at: snapshot)) } catch let error as FileError {
                tree.reportDamage("a name in directory \(directory) has no readable inode: \(error)")
                return nil
            }
        }
    }

    func listSnapshots() throws -> Outcome {
        let (resolved, directory, inode) = try resolveExisting(message.path)
        guard inode.isDirectory, resolved.snapshot == nil else { throw FileError(ENOTDIR) }
        let (all, last) = (try tree.subvolume(of: directory).snapshots, message.secondPath.text)
        guard let start = last.isEmpty ? 0 : all.firstIndex(where: { Bytes($0.name.text) == last }).map({ $0 + 1 })
        else {
            throw FileError(ENOENT)
        }
        let entries = try all[start...].filter { try tree.inode(directory, at: $0.generation) != nil }.map {
            (name: Bytes($0.name.text), view: try core.view(of: directory, at: $0))
        }
        let included = entriesThatFit(Array(entries.prefix(entryLimit))), isAtEnd = included.count == entries.count
        return Outcome(
            target: resolved,
            listing: Listing(
                entries: included, directory: resolved, isAtEnd: isAtEnd, isWhole: isAtEnd && start == 0,
                isInHashOrder: false
            ))
    }

    /// Issues capabilities for the entries, and encodes them. Nested subvolumes get none, because the reply does not
    /// carry their snap realms.
    func encode(_ listing: Listing) throws -> Bytes {
        var entries = listing.entries
        let resolved = listing.directory
        for index in entries.indices where isInSameSubvolume(entries[index].view.number, resolved.target ?? .none) {
            let mayAdd = session.inodes.count < core.capabilities.recallThreshold
            try core.capabilities.issue(
                &entries[index].view, to: session, mayWrite: resolved.access.contains(.write), mayAdd: mayAdd)
        }
        return FileReply.listing(
            entries, isAtEnd: listing.isAtEnd, isWhole: listing.isWhole, isInHashOrder: listing.isInHashOrder,
            from: core.rank)
    }
}
