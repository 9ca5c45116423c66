import FileFormat
import FileStore
import Glibc
import Protocol
import Wire

/// `fs check --data-objects`. A file's row is durable before its first object, and outlives its last one. So an object has no
/// file if it still exists after the row was found missing.
extension Check {
    /// A position of nil ends it.
    func checkObjects(from position: ListingPosition?, then done: @escaping () -> Void) {
        guard let position else { return done() }
        core.environment.listData(from: position, prefix: "", at: .head) { [self] errno, names, next in
            guard errno == 0 else {
                note("the data pool cannot be listed: \(String(cString: strerror(errno)))")
                return done()
            }
            let objects = names.map(DataObject.init).sorted { $0.name < $1.name }
            runConcurrently(objects, limit: 32, judge) { [self] _ in checkObjects(from: next, then: done) }
        }
    }

    private func judge(_ object: DataObject, then done: @escaping (Int32) -> Void) {
        var isOrphan = false
        core.perform { [self] _ in
            isOrphan = try lacksFile(object)
        } then: { [self] error in
            guard error == nil, isOrphan else { return done(0) }
            core.environment.perform([.stat], onData: object) { [self] errno, _ in
                let place = object.namespace.isEmpty ? "" : " in namespace \(object.namespace)"
                if errno != ENOENT { note("the object '\(object.name)'\(place) has no file") }
                done(0)
            }
        }
    }

    /// Each rank judges the objects of its subvolumes, and rank 0 also those that cannot belong to any.
    private func lacksFile(_ object: DataObject) throws -> Bool {
        let tree = core.tree
        guard let number = InodeNumber(ofObject: object.name[...]), number.range < InodeNumber.rangeCount else {
            return core.rank == 0
        }
        guard let subvolume = try? tree.subvolume(of: number) else {
            return core.rank == 0 && number.issuer == 0 && tree.placement(of: number) == nil
        }
        return try subvolume.namespace != object.namespace || core.store.value(of: RowKey.inode(number)) == nil
    }
}

extension DataObject {
    /// The present object with a name from a listing.
    fileprivate init(_ listed: ObjectName) {
        let parts = listed.bytes.split(
            separator: ObjectName.namespaceSeparator, maxSplits: 1, omittingEmptySubsequences: false
        )
        .map { String(decoding: $0, as: UTF8.self) }
        self.init(
            name: parts[parts.count - 1], namespace: parts.count > 1 ? Name(parts[0]) : "", context: .none, snap: .head)
    }
}
