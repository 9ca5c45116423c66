import FileFormat
import FileStore
import FileWire
import Glibc
import Wire

/// The requests that create, open and remove names.
extension Request {
    private enum OpenFlag {
        static let (exclusive, truncate, directory): (UInt32, UInt32, UInt32) = (0x80, 0x200, 0x10000)
    }

    private var openFlags: UInt32 { message.argument(UInt32.self) }

    /// The rights that a file needs while it is open.
    var openRights: Rights {
        let mode = openFlags & 3
        return (mode == 1 ? [] : Rights.reading).union(mode == 0 ? [] : Rights.changing)
    }

    func open() throws -> Outcome {
        let resolved = try resolve(message.path)
        guard resolved.target != nil else { return negativeLookup(resolved) }
        let (number, inode) = try requireTarget(resolved)
        let truncates = openFlags & OpenFlag.truncate != 0, writes = truncates || openFlags & 3 != 0
        if openFlags & OpenFlag.directory != 0, !inode.isDirectory, inode.type != S_IFLNK { throw FileError(ENOTDIR) }
        if writes, inode.isDirectory { throw FileError(EISDIR) }
        if writes, inode.isRegular { try resolved.checkWritable() }
        guard core.capabilities.mayGetCapability(session) || session.inodes.contains(number) else {
            throw FileError(EMFILE)
        }
        if truncates, inode.isRegular {
            try core.capabilities.require(Operation.Requirement(inode: number, fromAll: .content), for: operation)
            try change(number) { inode in
                inode.resize(to: 0)
                inode.modified = message.time
            }
            for holder in core.capabilities[number] { holder.recordResize() }
        } else {
            try awaitFlushedFields(resolved, mask: message.argument(UInt32.self, at: 24))
        }
        return Outcome(
            entry: message.wantsEntry ? resolved.entry : nil, target: resolved, opens: inode.isRegular ? openRights : []
        )
    }

    func create() throws -> Outcome {
        let resolved = try resolve(message.path)
        if resolved.target != nil, openFlags & OpenFlag.exclusive == 0 { return try open() }
        // The stripe unit, the stripe count, the object size and the pool; 0 or -1 for the default.
        let layout = [
            UInt32(FileLimits.objectSize), 1, UInt32(FileLimits.objectSize),
            UInt32(truncatingIfNeeded: core.dataPool.rawValue),
        ]
        for (index, standard) in layout.enumerated() {
            guard [0, .max, standard].contains(message.argument(UInt32.self, at: 8 + 4 * index)) else {
                throw FileError(EINVAL)
            }
        }
        guard core.capabilities.mayGetCapability(session) else { throw FileError(EMFILE) }
        var outcome = try createInode(newInode(S_IFREG | message.argument(UInt32.self, at: 4) & 0o7777), at: resolved)
        (outcome.opens, outcome.extra) = (openRights, Self.encodeCreatedInode(outcome.target?.target ?? .none))
        return outcome
    }

    func makeNode() throws -> Outcome {
        let mode = message.argument(UInt32.self)
        var inode: Inode
        switch message.operation {
        case .mkdir: inode = newInode(S_IFDIR | mode & 0o7777)
        case .symlink:
            inode = newInode(S_IFLNK | 0o777)
            inode.linkTarget = message.secondPath.text
            inode.size = UInt64(inode.linkTarget.count)
            guard inode.linkTarget.count < FileLimits.linkTarget else { throw FileError(ENAMETOOLONG) }
            // Linux rejects a reply whose link target contains a zero byte.
            guard !inode.linkTarget.array.contains(0) else { throw FileError(EINVAL) }
        default:
            let type = mode & S_IFMT == 0 ? S_IFREG : mode & S_IFMT
            guard [S_IFREG, S_IFCHR, S_IFBLK, S_IFIFO, S_IFSOCK].contains(type) else { throw FileError(EINVAL) }
            inode = newInode(type | mode & 0o7777)
            inode.device = message.argument(UInt32.self, at: 4)
        }
        return try createInode(inode, at: try resolve(message.path))
    }

    private func newInode(_ mode: UInt32) -> Inode {
        Inode(mode: mode, uid: message.uid, gid: message.gid, time: message.time)
    }

    private func createInode(_ new: Inode, at resolved: ResolvedPath) throws -> Outcome {
        guard resolved.target == nil else { throw FileError(EEXIST) }
        let directory = try resolved.writableDirectory(), parent = try tree.existingInode(directory)
        let subvolume = try tree.subvolume(of: directory)
        if subvolume.quotaFiles > 0, try tree.usage(of: subvolume.id).files >= subvolume.quotaFiles {
            throw FileError(EDQUOT)
        }
        try core.capabilities.require(.entries(of: directory), for: operation)
        var inode = new
        // The initial extended attributes, such as inherited ACLs.
        guard let values = try? ExtendedAttributes.values(in: message.data) else { throw FileError(EINVAL) }
        inode.attributes = try ExtendedAttributes(values)
        if parent.mode & S_ISGID != 0 {
            inode.gid = parent.gid
            if inode.isDirectory { inode.mode |= S_ISGID }
        }
        var made = resolved
        made.target = try core.create(inode, as: resolved.name, in: directory, by: operation)
        return Outcome(entry: made, target: made, offered: [.changeOwner, .changeSize])
    }

    func link() throws -> Outcome {
        let (source, number, inode) = try resolveExisting(message.secondPath)
        var resolved = try resolve(message.path)
        guard resolved.target == nil else { throw FileError(EEXIST) }
        let directory = try resolved.writableDirectory()
        try source.checkWritable()
        guard !inode.isDirectory else { throw FileError(EPERM) }
        guard isInSameSubvolume(number, directory) else { throw FileError(EXDEV) }
        guard inode.links > 0 else { throw FileError(ENOENT) }
        guard inode.links < FileLimits.links else { throw FileError(EMLINK) }
        guard !core.isFull else { throw FileError(ENOSPC) }
        try core.capabilities.require(.entries(of: directory), .links(of: number), for: operation)
        try change(number) { $0.links += 1 }
        try core.addEntry(resolved.name, in: directory, for: number, at: message.time, by: operation)
        resolved.target = number
        return Outcome(entry: resolved, target: resolved)
    }

    /// Only `fs subvolume rm` removes the root of a subvolume.
    private func checkRemovable(_ number: InodeNumber, _ inode: Inode, from directory: InodeNumber, asDirectory: Bool)
        throws
    {
        guard inode.isDirectory == asDirectory else { throw FileError(asDirectory ? ENOTDIR : EISDIR) }
        guard isInSameSubvolume(number, directory) else { throw FileError(EBUSY) }
        guard try !inode.isDirectory || tree.isEmpty(number) else { throw FileError(ENOTEMPTY) }
    }

    func unlink() throws -> Outcome {
        let (resolved, number, inode) = try resolveExisting(message.path), directory = try resolved.writableDirectory()
        try checkRemovable(number, inode, from: directory, asDirectory: message.operation == .rmdir)
        try core.capabilities.require(.entries(of: directory), .links(of: number), for: operation)
        try core.removeEntry(resolved.name, in: directory, of: number, at: message.time, by: operation)
        return Outcome(entry: resolved)
    }

    func rename() throws -> Outcome {
        let (source, number, inode) = try resolveExisting(message.secondPath)
        var resolved = try resolve(message.path)
        let (from, to) = (try source.writableDirectory(), try resolved.writableDirectory())
        guard resolved.target != number else {
            try invalidateCachedNames()
            return Outcome(entry: resolved, target: resolved)
        }
        guard isInSameSubvolume(number, from) else { throw FileError(EBUSY) }
        guard isInSameSubvolume(from, to) else { throw FileError(EXDEV) }
        if inode.isDirectory, from != to, let own = try tree.path(of: number),
            try tree.path(of: to)?.starts(with: own) == true
        {
            throw FileError(EINVAL)
        }
        if inode.isDirectory { try checkNoRemoteSubvolume(below: number) }
        var hasOtherNames = false
        if resolved.target != nil {
            let replaced = try requireTarget(resolved)
            try checkRemovable(replaced.number, replaced.inode, from: to, asDirectory: inode.isDirectory)
            hasOtherNames = replaced.inode.links > 1
        }
        try core.capabilities.require(
            .entries(of: from), .entries(of: to), .links(of: number), .links(of: resolved.target ?? number),
            for: operation
        )
        if hasOtherNames { try invalidateCachedNames() }
        if let replaced = resolved.target {
            try core.removeEntry(resolved.name, in: to, of: replaced, at: message.time, by: operation)
        }
        try core.removeEntry(source.name, in: from, of: number, unlinks: false, at: message.time, by: operation)
        try core.addEntry(resolved.name, in: to, for: number, at: message.time, by: operation)
        resolved.target = number
        return Outcome(entry: resolved, target: resolved)
    }

    /// Makes the client drop its cached directory entries. After a rename, libcephfs would otherwise treat all hard
    /// links to the replaced file as removed.
    private func invalidateCachedNames() throws {
        if !session.isLinux { try core.capabilities.revokeCachedNames(of: session) }
    }

    /// Refuses to rename a directory if another rank owns a subvolume below it. That rank checks access against its own
    /// copy of the subvolume's path, which the rename would make stale.
    private func checkNoRemoteSubvolume(below directory: InodeNumber) throws {
        guard !tree.assignments.isEmpty, tree.subvolumeID(of: directory) == 0,
            let path = try tree.path(of: directory)?.map(\.array),
            let found = tree.assignments.values.first(where: { $0.state == .named && $0.path.starts(with: path) })
        else { return }
        core.environment.log(
            "\(session.name) has tried to rename \(try core.displayPath(directory)): first pin subvolume '\(found.name)' to rank 0"
        )
        throw FileError(EBUSY)
    }

    /// `mkdir`, `rmdir` and `rename` in `.snap`.
    func changeSnapshots() throws -> Outcome {
        func name(in path: FileRequest.Path) throws -> Name {
            let names = path.names.filter { !$0.isEmpty }
            guard names.count == 1, let text = String(validating: names[0].array, as: UTF8.self) else {
                throw FileError(EINVAL)
            }
            guard names[0].count <= FileLimits.name else { throw FileError(ENAMETOOLONG) }
            return Name(text)
        }
        var (resolved, directory, _) = try resolveExisting(.init(message.path.base))
        var subvolume = try tree.subvolume(of: directory)
        guard resolved.access.isSuperset(of: [.write, .snapshots]) else { throw FileError(EPERM) }
        guard directory == subvolume.root else {
            core.environment.log(
                "\(session.name) has tried to change snapshots in \(try core.displayPath(directory)): only the root of a subvolume has them, see `nacre fs subvolume create`"
            )
            throw FileError(EPERM)
        }
        // Refuse custom snapshot metadata, which only commands can set.
        guard message.data.number(at: 6, bytes: 4) == 0 else { throw FileError(EOPNOTSUPP) }
        let given = try name(in: message.path)
        switch message.operation {
        case .makeSnapshot: resolved.snapshot = try core.snapshots.takeSnapshot(given, of: subvolume, by: operation)
        case .removeSnapshot:
            try core.snapshots.removeSnapshot(given, of: subvolume, by: operation)
            // Reply without an inode, because libcephfs would treat that inode as the removed directory.
            return Outcome(realm: subvolume.id)
        default:
            let previous = try name(in: message.secondPath)
            guard message.secondPath.base == directory else { throw FileError(EXDEV) }
            guard let index = subvolume.snapshots.firstIndex(where: { $0.name == previous }) else {
                throw FileError(ENOENT)
            }
            guard !subvolume.snapshots.contains(where: { $0.name == given }) else { throw FileError(EEXIST) }
            subvolume.snapshots[index].name = given
            try tree.put(subvolume)
            resolved.snapshot = subvolume.snapshots[index]
        }
        return Outcome(target: resolved, realm: subvolume.id)
    }
}

extension Inode {
    /// Changes the size, and schedules a truncation if objects may have data beyond it.
    mutating func resize(to new: UInt64) {
        if new < size {
            (truncateSequence, truncateSize, needsTruncation) = (truncateSequence &+ 1, new, new < maxSize)
        }
        size = new
    }
}
