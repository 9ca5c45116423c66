import FileFormat
import FileStore
import FileWire
import Glibc
import Wire

/// The result of a path lookup.
struct ResolvedPath {
    /// The parent directory and the last component. `directory` is nil for an empty path.
    var directory: InodeNumber?
    var name = Bytes.empty
    /// Nil if the directory has no such name.
    var target: InodeNumber?
    var snapshot: Subvolume.Snapshot?
    /// What the client's key allows on the target and on its parent directory.
    var access: Access
    var directoryAccess: Access

    /// `self` if the reply may include the dentry, which needs read access to the parent directory.
    var entry: ResolvedPath? { directory != nil && directoryAccess.contains(.read) ? self : nil }

    /// Throws unless the client may change the target.
    func checkWritable() throws {
        guard snapshot == nil else { throw FileError(EROFS) }
        guard access.contains(.write) else { throw FileError(EACCES) }
    }

    /// The directory, if the client may change its entries.
    func writableDirectory() throws -> InodeNumber {
        guard snapshot == nil else { throw FileError(EROFS) }
        guard let directory else { throw FileError(EINVAL) }
        guard directoryAccess.contains(.write) else { throw FileError(EACCES) }
        return directory
    }
}

extension Request {
    /// Resolves a path. It checks access first, so that errors reveal nothing outside the key's paths.
    func resolve(_ path: FileRequest.Path) throws -> ResolvedPath {
        var (names, inode) = (path.names[...], try tree.existingInode(path.base))
        // The inode is unlinked and closed, so its purge may have started.
        if inode.links == 0, core.capabilities[path.base].isEmpty { throw FileError(ESTALE) }
        var resolved = try resolveAccess(to: names, below: path.base, inode)
        guard resolved.access.contains(.read) else { throw FileError(EACCES) }
        try checkState(of: path.base, entering: !names.isEmpty)
        while let name = names.popFirst() {
            guard let current = resolved.target else { throw FileError(ENOENT) }
            if current != path.base || resolved.snapshot != nil {
                inode = try tree.existingInode(current, at: resolved.snapshot?.generation)
                try checkState(of: current, entering: true)
            }
            guard inode.isDirectory else { throw FileError(ENOTDIR) }
            guard name.count <= FileLimits.name else { throw FileError(ENAMETOOLONG) }
            if !name.isEmpty {
                (resolved.directory, resolved.name) = (current, name)
                resolved.target = try tree.entry(name, in: current, at: resolved.snapshot?.generation)?.inode
                if resolved.snapshot != nil, let found = resolved.target, !isInSameSubvolume(found, current) {
                    resolved.target = nil
                }
            } else if let wanted = names.popFirst() {
                guard
                    let snapshot = try tree.subvolume(of: current).snapshots.first(where: {
                        Bytes($0.name.text) == wanted
                    }),
                    try tree.inode(current, at: snapshot.generation) != nil
                else { throw FileError(ENOENT) }
                (resolved.directory, resolved.snapshot) = (nil, snapshot)
            }
        }
        return resolved
    }

    /// Like `resolve`, but the target must exist.
    func resolveExisting(_ path: FileRequest.Path) throws -> (resolved: ResolvedPath, number: InodeNumber, inode: Inode)
    {
        let resolved = try resolve(path), (number, inode) = try requireTarget(resolved)
        return (resolved, number, inode)
    }

    func requireTarget(_ resolved: ResolvedPath) throws -> (number: InodeNumber, inode: Inode) {
        guard let number = resolved.target else { throw FileError(ENOENT) }
        guard let inode = try tree.inode(number, at: resolved.snapshot?.generation) ?? core.stub(of: number)?.inode
        else {
            tree.reportDamage("a name in directory \(resolved.directory ?? .none) has no inode")
            throw FileError(EIO)
        }
        return (number, inode)
    }

    func isInSameSubvolume(_ one: InodeNumber, _ other: InodeNumber) -> Bool {
        tree.subvolumeID(of: one) == tree.subvolumeID(of: other)
    }

    /// In an unfinished clone, clients can access only the root. In a removed subvolume, they can access only their
    /// open files.
    func checkState(of number: InodeNumber, entering: Bool) throws {
        let subvolume = try tree.subvolume(of: number)
        switch subvolume.state {
        case .complete: return
        case .cloning, .failed:
            if entering || number != subvolume.root || message.code & 0x1000 != 0 { throw FileError(EAGAIN) }
        case .retained, .removing:
            guard !entering, core.capabilities[number, session]?.usesData == true else { throw FileError(ESTALE) }
        }
    }

    private func resolveAccess(to names: ArraySlice<Bytes>, below base: InodeNumber, _ inode: Inode) throws
        -> ResolvedPath
    {
        if let uniform = session.uniformAccess {
            return ResolvedPath(target: base, access: uniform, directoryAccess: uniform)
        }
        guard let grants = session.grants else { throw FileError(EACCES) }
        let known = try tree.path(of: base)
        var access = grants.access(to: try known ?? tree.path(of: try tree.subvolume(of: base).root) ?? [])
        for path in try tree.otherPaths(of: inode) { access.formUnion(grants.access(to: path)) }
        // A client keeps its access to a file that was renamed or unlinked, and to a directory that was removed.
        if !inode.isDirectory || known == nil, let capability = core.capabilities[base, session] {
            access.formUnion(capability.mayWrite ? [.read, .write] : .read)
        }
        guard var path = known, inode.isDirectory else {
            return ResolvedPath(target: base, access: access, directoryAccess: access)
        }
        // An empty component stands for `.snap`, and the next one names the snapshot. Skip both.
        var isSnapshotName = false
        for name in names {
            if !name.isEmpty, !isSnapshotName { path.append(name) }
            isSnapshotName = name.isEmpty && !isSnapshotName
        }
        return ResolvedPath(
            target: base, access: grants.access(to: path), directoryAccess: grants.access(to: path.dropLast()))
    }
}
