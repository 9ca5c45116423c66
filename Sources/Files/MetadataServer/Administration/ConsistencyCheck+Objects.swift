import FileFormat
import FileStore
import Glibc
import Protocol
import Wire

/// Implements `fs check --data-objects`. The server stores an inode before any of its data objects exist, and removes
/// the inode only after all of them are gone. So an object is an orphan if the check finds no inode, and the object
/// still exists afterwards.
extension ConsistencyCheck {
    /// Checks the data pool from `position` on. Nil marks the end of the listing.
    func checkObjects(from position: ListingPosition?, then done: @escaping () -> Void) {
        guard let position else { return done() }
        core.environment.listData(from: position, prefix: "", at: .head) { [self] errno, names, next in
            guard errno == 0 else {
                recordProblem("the data pool cannot be listed: \(String(cString: strerror(errno)))")
                return done()
            }
            let objects = names.map(DataObject.init).sorted { $0.name < $1.name }
            runConcurrently(objects, limit: 32, checkObject) { [self] _ in checkObjects(from: next, then: done) }
        }
    }

    private func checkObject(_ object: DataObject, then done: @escaping (Int32) -> Void) {
        var isOrphan = false
        core.perform { [self] _ in
            isOrphan = try isOrphaned(object)
        } then: { [self] error in
            guard error == nil, isOrphan else { return done(0) }
            core.environment.perform([.stat], onData: object) { [self] errno, _ in
                let suffix = object.namespace.isEmpty ? "" : " in namespace \(object.namespace)"
                if errno != ENOENT { recordProblem("the object '\(object.name)'\(suffix) has no file") }
                done(0)
            }
        }
    }

    /// Each rank checks the objects of its own subvolumes. Rank 0 also reports objects that belong to no subvolume.
    private func isOrphaned(_ object: DataObject) throws -> Bool {
        let tree = core.tree
        guard let number = InodeNumber(ofObject: object.name[...]), number.range < InodeNumber.rangeCount else {
            return core.rank == 0
        }
        guard let subvolume = try? tree.subvolume(of: number) else {
            return core.rank == 0 && number.allocatingRank == 0 && tree.assignment(of: number) == nil
        }
        return try subvolume.namespace != object.namespace || core.store.value(of: RowKey.inode(number)) == nil
    }
}

extension DataObject {
    /// Parses a name from a pool listing.
    fileprivate init(_ listed: ObjectName) {
        let parts = listed.bytes.split(
            separator: ObjectName.namespaceSeparator, maxSplits: 1, omittingEmptySubsequences: false
        )
        .map { String(decoding: $0, as: UTF8.self) }
        self.init(
            name: parts[parts.count - 1], namespace: parts.count > 1 ? Name(parts[0]) : "", context: .none, snap: .head)
    }
}
