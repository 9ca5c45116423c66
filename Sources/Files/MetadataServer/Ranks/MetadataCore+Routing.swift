import FileFormat
import FileStore
import FileWire
import Glibc
import Wire

/// Finds the rank for a request. Rank 0 knows all owners, and the others send it what they do not have.
extension MetadataCore {
    enum Route {
        /// The paths of this request begin at inodes of this rank.
        case here(FileRequest)
        case elsewhere(Int)
    }

    /// A request that was forwarded so often is for a file that no rank has.
    private static let forwardLimit = 32

    /// Throws `Blocked` while the subvolume is moving.
    func route(_ request: FileRequest, of session: Session, _ operation: Operation) throws -> Route {
        guard rank > 0 || !tree.placements.isEmpty else { return .here(request) }
        var local = request
        local.path = shortened(request.path, of: session, keepsName: request.operation?.usesName ?? true)
        let base = local.path.base
        if tree.subvolumeID(of: base) != nil {
            guard request.operation == .link || request.operation == .rename else { return .here(local) }
            local.secondPath = shortened(request.secondPath, of: session, keepsName: true)
            guard tree.subvolumeID(of: local.secondPath.base) != nil else { throw FileError(EXDEV) }
            return .here(local)
        }
        if rank > 0 {
            guard request.forwards < Self.forwardLimit else { throw FileError(ESTALE) }
            return .elsewhere(0)
        }
        guard let placement = tree.placement(of: base) else {
            // A subvolume may have grown since rank 0 has learnt its ranges.
            guard otherRanks.contains(base.issuer) else { throw FileError(ESTALE) }
            return .elsewhere(base.issuer)
        }
        guard placement.state == .named else { throw FileError(ESTALE) }
        if placement.move?.stage != .release { try balancer.awaitMove(of: placement.id, operation) }
        return .elsewhere(placement.rank)
    }

    /// A mount names its whole path. If that leads into a subvolume of another rank than 0, the result begins at its root.
    private func shortened(_ path: FileRequest.Path, of session: Session, keepsName: Bool) -> FileRequest.Path {
        guard path.base == .root else { return path }
        let names = path.names, directories = names.dropLast(keepsName ? 1 : 0).map(\.array)
        // A forward would tell that a subvolume exists.
        guard !directories.isEmpty, session.grants?.access(to: names).contains(.read) == true else { return path }
        let roots =
            rank == 0
            ? tree.placements.values.filter { $0.state == .named }.map { ($0.root, $0.path) }
            : tree.subvolumes.values.compactMap { each in each.path.map { (each.root, $0) } }
        guard let (root, prefix) = roots.first(where: { directories.starts(with: $0.1) }) else { return path }
        let length = min(path.text.count, prefix.reduce(0) { $0 + $1.count + 1 })
        return FileRequest.Path(root, path.text[length..<path.text.count])
    }
}

extension FileRequest.Operation {
    /// True if it is about the last name of its path, and so belongs to the rank of the directory.
    fileprivate var usesName: Bool {
        [.lookup, .open, .create, .mknod, .mkdir, .symlink, .link, .unlink, .rmdir, .rename].contains(self)
    }
}
