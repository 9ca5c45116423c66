import FileFormat
import FileStore
import FileWire
import Glibc
import Wire

/// Where a path ends.
struct Place {
    /// The directory and the last name; nil if the path has no name.
    var directory: InodeNumber?
    var name = Bytes.empty
    /// Nil if the directory has no such name.
    var target: InodeNumber?
    var snapshot: Subvolume.Snapshot?
    /// What the client's key allows there, and in the directory.
    var access: Access
    var directoryAccess: Access

    /// This place, if the client may see its directory.
    var entry: Place? { directory != nil && directoryAccess.contains(.read) ? self : nil }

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
    /// Follows a path. Rights are checked first, so that errors tell nothing about names outside the key's paths.
    func resolve(_ path: FileRequest.Path) throws -> Place {
        var (names, inode) = (path.names[...], try tree.existingInode(path.base))
        // Its purge may have begun.
        if inode.links == 0, core.capabilities[path.base].isEmpty { throw FileError(ESTALE) }
        var place = try rights(to: names, below: path.base, inode)
        guard place.access.contains(.read) else { throw FileError(EACCES) }
        try checkState(of: path.base, entering: !names.isEmpty)
        while let name = names.popFirst() {
            guard let current = place.target else { throw FileError(ENOENT) }
            if current != path.base || place.snapshot != nil {
                inode = try tree.existingInode(current, at: place.snapshot?.generation)
                try checkState(of: current, entering: true)
            }
            guard inode.isDirectory else { throw FileError(ENOTDIR) }
            guard name.count <= FileLimits.name else { throw FileError(ENAMETOOLONG) }
            if !name.isEmpty {
                (place.directory, place.name) = (current, name)
                place.target = try tree.entry(name, in: current, at: place.snapshot?.generation)?.inode
                if place.snapshot != nil, let found = place.target, !isInSameSubvolume(found, current) {
                    place.target = nil
                }
            } else if let wanted = names.popFirst() {
                guard
                    let snapshot = try tree.subvolume(of: current).snapshots.first(where: {
                        Bytes($0.name.text) == wanted
                    }),
                    try tree.inode(current, at: snapshot.generation) != nil
                else { throw FileError(ENOENT) }
                (place.directory, place.snapshot) = (nil, snapshot)
            }
        }
        return place
    }

    /// Like `resolve`, but the target must exist.
    func find(_ path: FileRequest.Path) throws -> (place: Place, number: InodeNumber, inode: Inode) {
        let place = try resolve(path), (number, inode) = try existing(place)
        return (place, number, inode)
    }

    func existing(_ place: Place) throws -> (number: InodeNumber, inode: Inode) {
        guard let number = place.target else { throw FileError(ENOENT) }
        guard let inode = try tree.inode(number, at: place.snapshot?.generation) ?? core.stub(of: number)?.inode else {
            tree.reportDamage("a name in directory \(place.directory ?? .none) has no inode")
            throw FileError(EIO)
        }
        return (number, inode)
    }

    func isInSameSubvolume(_ one: InodeNumber, _ other: InodeNumber) -> Bool {
        tree.subvolumeID(of: one) == tree.subvolumeID(of: other)
    }

    /// Only the root of an unfinished clone can be seen, and only the open files of a removed subvolume.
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

    private func rights(to names: ArraySlice<Bytes>, below base: InodeNumber, _ inode: Inode) throws -> Place {
        if let uniform = session.uniformAccess { return Place(target: base, access: uniform, directoryAccess: uniform) }
        guard let grants = session.grants else { throw FileError(EACCES) }
        let known = try tree.path(of: base)
        var access = grants.access(to: try known ?? tree.path(of: try tree.subvolume(of: base).root) ?? [])
        // A file stays open when it is renamed or unlinked, and a directory when it is removed.
        if !inode.isDirectory || known == nil, let capability = core.capabilities[base, session] {
            access.formUnion(capability.mayWrite ? [.read, .write] : .read)
        }
        guard var path = known, inode.isDirectory else {
            return Place(target: base, access: access, directoryAccess: access)
        }
        // An empty name and the one after it choose a snapshot.
        var isSnapshotName = false
        for name in names {
            if !name.isEmpty, !isSnapshotName { path.append(name) }
            isSnapshotName = name.isEmpty && !isSnapshotName
        }
        return Place(target: base, access: grants.access(to: path), directoryAccess: grants.access(to: path.dropLast()))
    }
}
