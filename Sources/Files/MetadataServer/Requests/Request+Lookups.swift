import FileFormat
import FileStore
import FileWire
import Glibc
import Storage
import Wire

/// The entries for a reply to `readdir`.
struct Listing {
    var entries: [(name: Bytes, view: InodeView)]
    var directory: Place
    var isAtEnd: Bool
    var isWhole: Bool
    var isInHashOrder: Bool
}

/// In a snapshot, a listing may pass more rows than the cache holds before it finds an entry.
final class ListingProgress { var start: Bytes? }

extension Request {
    /// The most entries of one reply, and its size if the client names none.
    private static let (listingEntries, listingBytes) = (1024, 512 << 10)

    /// Waits until the fields that a mask names are current.
    func refresh(_ place: Place, mask: UInt32) throws {
        guard place.snapshot == nil, let number = place.target else { return }
        let asked = Rights(rawValue: mask)
        var need = Operation.Need(inode: number)
        if asked.contains(.cacheOwner) { need.fromOthers.formUnion(.changeOwner) }
        if asked.overlaps([.cacheSize, .read]) { need.fromOthers.formUnion([.changeSize, .write]) }
        try core.capabilities.require(need, for: operation)
    }

    /// With the entry in the reply, the client can cache that the name is absent.
    func absence(_ place: Place) -> Outcome { Outcome(errno: ENOENT, entry: message.wantsEntry ? place.entry : nil) }

    func lookup() throws -> Outcome {
        let place = try resolve(message.path)
        guard place.target != nil else { return absence(place) }
        guard place.directory == nil || place.entry != nil else { throw FileError(EACCES) }
        _ = try existing(place)
        try refresh(place, mask: message.argument(UInt32.self))
        return Outcome(entry: place.entry, target: place)
    }

    /// True if a program reads `ceph.dir.rbytes` or a similar attribute. libcephfs also sets the RSTAT bit for each
    /// subdirectory that it lists, but with other bits. Those requests must stay cheap.
    private var wantsTotals: Bool {
        let rstat = Rights(rawValue: 0x4000), mask = Rights(rawValue: message.argument(UInt32.self))
        return message.operation == .getattr && mask == (session.isLinux ? rstat : [rstat, .cacheAttributes])
    }

    func getattr() throws -> Outcome {
        let (place, number, inode) = try find(message.path)
        if wantsTotals, inode.isDirectory, operation.totals == nil {
            try DirectoryScan(core, for: operation, at: place.snapshot?.generation).start(at: number)
            throw Operation.Blocked()
        }
        if message.operation != .lookupSnapshot { try refresh(place, mask: message.argument(UInt32.self)) }
        return Outcome(target: place)
    }

    /// For clients that know an inode only by its number, such as NFS servers.
    func lookupInode() throws -> Outcome {
        let (number, snap) = (message.path.base, message.argument(UInt64.self, at: 4))
        guard snap != 0, snap < SnapID.head.rawValue else { return try getattr() }
        let subvolume = try tree.subvolume(of: number)
        guard subvolume.state == .complete, let snapshot = subvolume.snapshots.first(where: { $0.id == snap })
        else { throw FileError(ESTALE) }
        let inode = try tree.existingInode(number, at: snapshot.generation)
        // libcephfs would name such a directory without its snapshot in later requests, and show the present files.
        guard inode.links > 0, !inode.isDirectory || session.isLinux else { throw FileError(ESTALE) }
        let path = try tree.path(of: number, at: snapshot.generation) ?? tree.path(of: subvolume.root) ?? []
        guard let access = session.grants?.access(to: path), access.contains(.read) else { throw FileError(EACCES) }
        return Outcome(target: Place(target: number, snapshot: snapshot, access: access, directoryAccess: []))
    }

    func lookupParent() throws -> Outcome {
        let (place, _, inode) = try find(message.path)
        guard inode.parent != .none, place.snapshot == nil else { throw FileError(ESTALE) }
        guard message.operation == .lookupName else { return Outcome(target: try find(.init(inode.parent)).place) }
        // Linux takes a reply about another directory for a fatal error.
        guard inode.parent == message.secondPath.base else { throw FileError(ESTALE) }
        let named = try find(.init(inode.parent, inode.name)).place
        guard named.entry != nil, named.target == place.target else { throw FileError(ESTALE) }
        return Outcome(entry: named, target: named)
    }

    // MARK: Listings

    /// Fewer entries after each wait for rows, so that a small cache holds all that one reply needs.
    private var entryLimit: Int {
        let asked = Int(message.argument(UInt32.self, at: 4))
        return max(1, min(asked == 0 ? .max : asked, Self.listingEntries >> max(0, operation.loads - 8)))
    }

    /// As many entries as the client has room for, and at least one.
    private func fitting(_ entries: [(name: Bytes, view: InodeView)]) -> [(name: Bytes, view: InodeView)] {
        let asked = Int(message.argument(UInt32.self, at: 8))
        var room = asked == 0 ? Self.listingBytes : min(asked, Self.listingBytes)
        let count = entries.prefix { entry in
            room -=
                FileReply.entrySize + entry.name.count + entry.view.inode.linkTarget.count
                + entry.view.inode.attributes.encoded.count
            return room >= 0
        }.count
        return Array(entries.prefix(max(1, count)))
    }

    func readdir() throws -> Outcome {
        let (place, directory, inode) = try find(message.path)
        guard inode.isDirectory else { throw FileError(ENOTDIR) }
        try checkState(of: directory, entering: true)
        if place.snapshot == nil { try core.capabilities.prepareListing(of: directory, for: operation, of: session) }
        let (last, hash) = (message.secondPath.text, message.argument(UInt32.self, at: 14))
        let first =
            last.isEmpty
            ? RowKey.entry(.empty, in: directory, hash: hash) : FileTree.start(after: RowKey.entry(last, in: directory))
        var (entries, next): ([(name: Bytes, view: InodeView)], Bytes?) = ([], progress.start ?? first)
        while let start = next, entries.count < entryLimit {
            let page = try tree.page(
                from: start, prefix: RowKey.entries(of: directory), limit: entryLimit - entries.count,
                at: place.snapshot?.generation)
            entries += try views(of: page.rows, in: directory, at: place.snapshot)
            next = page.next
            if entries.isEmpty, place.snapshot != nil { progress.start = next ?? start }
        }
        let shown = fitting(Array(entries.prefix(entryLimit))), isAtEnd = next == nil && shown.count == entries.count
        let listing = Listing(
            entries: shown, directory: place, isAtEnd: isAtEnd, isWhole: isAtEnd && last.isEmpty && hash == 0,
            isInHashOrder: true)
        return Outcome(target: place, listing: listing)
    }

    /// Leaves out the entries that are damaged, and in a snapshot the roots of other subvolumes.
    private func views(of rows: [KeyValue], in directory: InodeNumber, at snapshot: Subvolume.Snapshot?) throws -> [(
        name: Bytes, view: InodeView
    )] {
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
        let (place, directory, inode) = try find(message.path)
        guard inode.isDirectory, place.snapshot == nil else { throw FileError(ENOTDIR) }
        let (all, last) = (try tree.subvolume(of: directory).snapshots, message.secondPath.text)
        guard let start = last.isEmpty ? 0 : all.firstIndex(where: { Bytes($0.name.text) == last }).map({ $0 + 1 })
        else {
            throw FileError(ENOENT)
        }
        let entries = try all[start...].filter { try tree.inode(directory, at: $0.generation) != nil }.map {
            (name: Bytes($0.name.text), view: try core.view(of: directory, at: $0))
        }
        let shown = fitting(Array(entries.prefix(entryLimit))), isAtEnd = shown.count == entries.count
        return Outcome(
            target: place,
            listing: Listing(
                entries: shown, directory: place, isAtEnd: isAtEnd, isWhole: isAtEnd && start == 0, isInHashOrder: false
            ))
    }

    /// Issues the capabilities of a listing. The roots of other subvolumes get none, since the reply lacks their realms.
    func encode(_ listing: Listing) throws -> Bytes {
        var entries = listing.entries
        let place = listing.directory
        for index in entries.indices where isInSameSubvolume(entries[index].view.number, place.target ?? .none) {
            let mayAdd = session.inodes.count < core.capabilities.recallThreshold
            try core.capabilities.issue(&entries[index].view, to: session, mayWrite: place.access.contains(.write), mayAdd: mayAdd)
        }
        return FileReply.listing(
            entries, isAtEnd: listing.isAtEnd, isWhole: listing.isWhole, isInHashOrder: listing.isInHashOrder,
            from: core.rank)
    }
}
