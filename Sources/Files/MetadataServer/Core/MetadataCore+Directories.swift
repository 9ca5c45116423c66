import FileFormat
import FileStore
import Glibc
import Wire

/// Directory updates for both requests and commands. Callers must first wait for `Requirement.entries`.
extension MetadataCore {
    /// Changes an inode for an operation, and sets its ctime to `time`.
    func change(
        _ number: InodeNumber, at time: UInt64, by operation: Operation, _ body: (inout Inode) throws -> Void = { _ in }
    ) throws {
        try tree.update(number) { inode in
            (inode.changed, inode.changeCount) = (time, inode.changeCount &+ 1)
            try body(&inode)
        }
        if !operation.changed.contains(number) { operation.changed.append(number) }
    }

    /// Adds a directory entry, and records the parent and name in the inode.
    func addEntry(
        _ name: Bytes, in directory: InodeNumber, for number: InodeNumber, at time: UInt64, by operation: Operation
    ) throws {
        try change(number, at: time, by: operation) {
            $0.record(Inode.Link(name, in: directory), keepsOthers: environment.level.supports(.recordedLinks))
        }
        try setEntry(
            name, in: directory, to: DirectoryEntry(number, isDirectory: try tree.existingInode(number).isDirectory),
            at: time, by: operation)
    }

    private func setEntry(
        _ name: Bytes, in directory: InodeNumber, to entry: DirectoryEntry, at time: UInt64, by operation: Operation
    ) throws {
        guard !name.array.contains(0), name != Bytes("."), name != Bytes("..") else { throw FileError(EINVAL) }
        try tree.set(name, in: directory, to: entry)
        try change(directory, at: time, by: operation) { inode in
            guard inode.isDirectory else { throw FileError(ENOTDIR) }
            guard inode.links > 0 else { throw FileError(ENOENT) }
            inode.recordEntryChange(at: time)
            if entry.isDirectory { inode.subdirectories &+= 1 } else { inode.files &+= 1 }
        }
    }

    /// Removes a directory entry. With `unlinks`, it also decrements the link count.
    func removeEntry(
        _ name: Bytes, in directory: InodeNumber, of number: InodeNumber, unlinks: Bool = true, at time: UInt64,
        by operation: Operation
    ) throws {
        var isDirectory = false
        try change(number, at: time, by: operation) { inode in
            isDirectory = inode.isDirectory
            if unlinks { inode.links -= min(inode.links, 1) }
            inode.forget(Inode.Link(name, in: directory))
        }
        try clearEntry(name, in: directory, isDirectory: isDirectory, at: time, by: operation)
    }

    /// Removes a directory entry, and leaves its inode unchanged.
    func clearEntry(
        _ name: Bytes, in directory: InodeNumber, isDirectory: Bool, at time: UInt64, by operation: Operation
    ) throws {
        try tree.set(name, in: directory, to: nil)
        try change(directory, at: time, by: operation) { inode in
            inode.recordEntryChange(at: time)
            if isDirectory {
                inode.subdirectories -= min(inode.subdirectories, 1)
            } else {
                inode.files -= min(inode.files, 1)
            }
        }
    }

    /// Creates an inode and its directory entry, which must not exist. By default, it allocates a number in the
    /// directory's subvolume.
    func create(
        _ inode: Inode, as name: Bytes, in directory: InodeNumber, number given: InodeNumber? = nil,
        by operation: Operation
    ) throws -> InodeNumber {
        guard !isFull else { throw FileError(ENOSPC, "a pool of the file system is full") }
        if inode.isDirectory, try tree.path(of: directory)?.count ?? 0 >= FileLimits.depth {
            throw FileError(ENAMETOOLONG)
        }
        let number = try given ?? tree.newNumber(in: directory)
        var named = inode
        (named.parent, named.name) = (directory, name)
        try tree.create(number, named)
        try setEntry(
            name, in: directory, to: DirectoryEntry(number, isDirectory: inode.isDirectory), at: inode.created,
            by: operation)
        return number
    }

    /// The directory with this name, which is created if it is missing.
    func findOrCreateDirectory(
        _ name: Name, in parent: InodeNumber, like template: Inode? = nil, by operation: Operation
    ) throws
        -> InodeNumber
    {
        if let entry = try tree.entry(Bytes(name.text), in: parent) {
            guard entry.isDirectory else { throw FileError(ENOTDIR, "'\(name)' exists and is no directory") }
            return entry.inode
        }
        try capabilities.require(.entries(of: parent), for: operation)
        let inode = template ?? Inode(mode: S_IFDIR | 0o755, uid: 0, gid: 0, time: environment.wallNanoseconds)
        return try create(inode, as: Bytes(name.text), in: parent, by: operation)
    }

    /// The path of an inode for messages.
    func displayPath(_ number: InodeNumber) throws -> String {
        try tree.path(of: number).map { "/" + $0.map { String($0) }.joined(separator: "/") } ?? "inode \(number)"
    }
}

extension Inode {
    /// Sets the directory's mtime. A client might later flush an older mtime. The client adds 1 to `timeWarp` for each
    /// local mtime change, so the server adds 16 to give its own mtime precedence.
    fileprivate mutating func recordEntryChange(at time: UInt64) { (modified, timeWarp) = (time, timeWarp &+ 16) }
}
