import CRocksDB
import Synchronization

/// RocksDB's threads for flushes and compactions, shared by all stores of the process.
///
/// By default, RocksDB has only as many as a single store asks for. A disk that hangs occupies a thread, and must not
/// take the last one from the stores on other disks. So each store adds its own threads.
package enum BackgroundThreads {
    private static let needed = Mutex((flushes: Int32(0), compactions: Int32(0)))

    /// Records that a store was opened. It needs one thread for flushes.
    static func addStore(compactions: Int) {
        needed.withLock { needed in
            needed = (needed.flushes + 1, needed.compactions + Int32(compactions))
            let environment = rocksdb_create_default_env()
            defer { rocksdb_env_destroy(environment) }
            if rocksdb_env_get_high_priority_background_threads(environment) < needed.flushes {
                rocksdb_env_set_high_priority_background_threads(environment, needed.flushes)
            }
            if rocksdb_env_get_background_threads(environment) < needed.compactions {
                rocksdb_env_set_background_threads(environment, needed.compactions)
            }
        }
    }

    /// Records that a store was closed. The threads stay.
    static func removeStore(compactions: Int) {
        needed.withLock { $0 = ($0.flushes - 1, $0.compactions - Int32(compactions)) }
    }

    /// The number of flush threads or of compaction threads, whichever is smaller.
    package static var minThreadCount: Int {
        let environment = rocksdb_create_default_env()
        defer { rocksdb_env_destroy(environment) }
        return Int(
            min(
                rocksdb_env_get_high_priority_background_threads(environment),
                rocksdb_env_get_background_threads(environment)))
    }
}
