import FileFormat
import FileStore
import FileWire
import Glibc
import Wire

/// Finds the rank for a request. Rank 0 knows the owner of every subvolume. Other ranks forward to rank 0 if they are
/// not the owner.
extension MetadataCore {
    enum Route {
        /// This rank handles the request. Its paths have been rewritten to start at local inodes.
        case local(FileRequest)
        case remote(Int)
    }

    /// After this many forwards, the server concludes that no rank has the file.
    private static let forwardLimit = 32

    /// Throws `Blocked` while the subvolume is migrating.
    func route(_ request: FileRequest, of session: Session, _ operation: Operation) throws -> Route {
        guard rank > 0 || !tree.assignments.isEmpty else { return .local(request) }
        var local = request
        local.path = relativeToSubvolume(request.path, of: session, keepsName: request.operation?.usesName ?? true)
        let base = local.path.base
        if tree.subvolumeID(of: base) != nil {
            guard request.operation == .link || request.operation == .rename else { return .local(local) }
            local.secondPath = relativeToSubvolume(request.secondPath, of: session, keepsName: true)
            guard tree.subvolumeID(of: local.secondPath.base) != nil else { throw FileError(EXDEV) }
            return .local(local)
        }
        if rank > 0 {
            guard request.forwards < Self.forwardLimit else { throw FileError(ESTALE) }
            return .remote(0)
        }
        guard let assignment = tree.assignment(of: base) else {
            // The owner may have added an inode range that rank 0 does not know.
            guard otherRanks.contains(base.allocatingRank) else { throw FileError(ESTALE) }
            return .remote(base.allocatingRank)
        }
        guard assignment.state == .named else { throw FileError(ESTALE) }
        if assignment.move?.stage != .release { try balancer.awaitMigration(of: assignment.id, operation) }
        return .remote(assignment.rank)
    }

    /// Mount requests use absolute paths. If such a path leads into a subvolume that is not on rank 0, this makes it
    /// relative to the subvolume's root.
    private func relativeToSubvolume(_ path: FileRequest.Path, of session: Session, keepsName: Bool) -> FileRequest.Path
    {
        guard path.base == .root else { return path }
        let names = path.names, directories = names.dropLast(keepsName ? 1 : 0).map(\.array)
        // Check access first, because forwarding would reveal that the subvolume exists.
        guard !directories.isEmpty, session.grants?.access(to: names).contains(.read) == true else { return path }
        let roots =
            rank == 0
            ? tree.assignments.values.filter { $0.state == .named }.map { ($0.root, $0.path) }
            : tree.subvolumes.values.compactMap { each in each.path.map { (each.root, $0) } }
        guard let (root, prefix) = roots.first(where: { directories.starts(with: $0.1) }) else { return path }
        let length = min(path.text.count, prefix.reduce(0) { $0 + $1.count + 1 })
        return FileRequest.Path(root, path.text[length..<path.text.count])
    }
}

extension FileRequest.Operation {
    /// True if the operation acts on a directory entry. The rank of the parent directory handles it then.
    fileprivate var usesName: Bool {
        [.lookup, .open, .create, .mknod, .mkdir, .symlink, .link, .unlink, .rmdir, .rename].contains(self)
    }
}
