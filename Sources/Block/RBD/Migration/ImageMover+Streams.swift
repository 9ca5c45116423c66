import Protocol
import RADOS
import Synchronization
import Wire

extension ImageMover {
    /// Moves images of a connected cluster from or to this pool.
    public init(in pool: RADOSPool) {
        self.init(migrating: ImageStore(pool: pool)) { old, new, from, to async throws(RBDError) -> UInt64 in
            let copied = Mutex<UInt64>(0)
            do {
                let source = try await pool.sibling(old.store.pool.id, namespace: old.store.pool.namespace)
                let target = try await pool.sibling(new.store.pool.id, namespace: new.store.pool.namespace)
                let importer = DiffImporter(new.info.name, in: target, as: .migration, isNew: false)
                importer.pin(new.info)
                do {
                    try await ImageHistory.read(old.info, at: to, since: from, in: source, as: .migration) { record in
                        if case .bytes(let bytes) = record { copied.withLock { $0 += UInt64(bytes.count) } }
                        try await importer.take(record)
                    }
                } catch {
                    await importer.end()
                    throw error
                }
                await importer.end()
            } catch let error as RBDError {
                throw error
            } catch let error as RADOSError {
                throw RBDError(error, old.info.name.text)
            } catch {
                throw RBDError(errno: Errno.canceled, "image '\(old.info.name)' was not copied: \(error)")
            }
            return copied.withLock { $0 }
        }
    }
}
