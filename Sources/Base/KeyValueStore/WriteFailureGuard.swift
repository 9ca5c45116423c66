import CRocksDB
import Synchronization

/// Makes sure that RocksDB is not asked to write again after a write has failed.
///
/// The failed write may have been to the MANIFEST, RocksDB's list of files. The next attempt begins a new MANIFEST. If
/// that fails as well, RocksDB removes both (its pull request 12865), and the store is lost. A restart uses the old
/// MANIFEST, with everything that was durable.
final class WriteFailureGuard: @unchecked Sendable {
    private let handle: OpaquePointer
    private let reason = Mutex<KeyValueError?>(nil)

    /// Does not take ownership of `handle`.
    init(handle: OpaquePointer) { self.handle = handle }

    /// Throws the reason if a write has failed.
    func throwIfFailed() throws(KeyValueError) {
        if let reason = reason.withLock({ $0 }) { throw reason }
    }

    /// Runs `body`, which writes, and records its failure.
    func runRecordingFailure<Result>(_ body: () throws(KeyValueError) -> Result) throws(KeyValueError) -> Result {
        do throws(KeyValueError) {
            return try body()
        } catch {
            reason.withLock { $0 = $0 ?? error }
            // RocksDB may retry by itself when there is space, so stop it from deleting files.
            var message: UnsafeMutablePointer<CChar>?
            rocksdb_disable_file_deletions(handle, &message)
            if let message { rocksdb_free(message) }
            throw error
        }
    }
}
