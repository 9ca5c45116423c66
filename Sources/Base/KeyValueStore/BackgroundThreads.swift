import CRocksDB
import Synchronization

/// RocksDB's threads for flushes and compactions, shared by all stores of the process.
///
/// By itself, RocksDB has only as many as a single store asks for. A disk that hangs occupies a thread, and must not
/// take the last one from the stores on other disks. So there is one of each kind for each store.
package enum BackgroundThreads {
    private static let stores = Mutex(0)

    /// Another store is open, which needs a thread of each kind.
    static func addStore() {
        stores.withLock { count in
            count += 1
            let environment = rocksdb_create_default_env()
            defer { rocksdb_env_destroy(environment) }
            let needed = Int32(count)
            if rocksdb_env_get_high_priority_background_threads(environment) < needed {
                rocksdb_env_set_high_priority_background_threads(environment, needed)
            }
            if rocksdb_env_get_background_threads(environment) < needed {
                rocksdb_env_set_background_threads(environment, needed)
            }
        }
    }

    /// A store is closed. Its threads stay.
    static func removeStore() { stores.withLock { $0 -= 1 } }

    /// The number of threads of the kind that has fewer.
    package static var least: Int {
        let environment = rocksdb_create_default_env()
        defer { rocksdb_env_destroy(environment) }
        return Int(
            min(
                rocksdb_env_get_high_priority_background_threads(environment),
                rocksdb_env_get_background_threads(environment)))
    }
}
