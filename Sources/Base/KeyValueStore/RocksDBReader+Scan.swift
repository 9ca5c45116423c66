import CRocksDB
import Wire

extension RocksDBReader {
    /// A scan of more keys than this counts as long.
    private static let maxShortScanKeys = 128

    /// Iterates over the range. A long scan does not fill the block cache: otherwise startup, which reads everything
    /// once, would fill it.
    func scan(from lower: Bytes, to upper: Bytes, _ body: (Bytes, Bytes) -> Bool) throws(KeyValueError) {
        guard lower < upper else { return }
        let short = try scan(from: lower, to: upper, atMost: Self.maxShortScanKeys, ScanOptions(), body)
        var end = short.end
        if short.hasMore {
            end = try scan(from: end, to: upper, atMost: .max, ScanOptions(fillsCache: false), body).end
        }
        try checkReadable(from: lower, to: end)
    }

    /// One iterator is enough: it ignores range deletions, and so keeps its errors (see `checkReadable`).
    func scanRemovedSingly(
        from lower: Bytes, to upper: Bytes, _ body: (Bytes, Bytes) -> Bool
    ) throws(KeyValueError) {
        guard lower < upper else { return }
        _ = try scan(from: lower, to: upper, atMost: .max, ScanOptions(seesRemovedRanges: false), body)
    }

    /// Throws if any file data with keys in the range, including deleted keys, is unreadable.
    ///
    /// An iterator of RocksDB 7.8 loses a read error when it moves to the next file of a level, and skips the rest of
    /// the level. Allocated units would then look free. An iterator that ignores range deletions keeps the error, but
    /// also returns removed keys. So this method repeats the scan with that second kind of iterator, and checks only
    /// its error.
    private func checkReadable(from lower: Bytes, to upper: Bytes) throws(KeyValueError) {
        guard lower < upper else { return }
        let options = ScanOptions(fillsCache: false, seesRemovedRanges: false)
        _ = try walk(from: lower, to: upper, options) { _ in true }
    }

    /// Scans at most `limit` keys. Returns the key at which the scan stopped, and whether the caller must resume there
    /// because the limit was reached.
    private func scan(
        from lower: Bytes, to upper: Bytes, atMost limit: Int, _ options: ScanOptions, _ body: (Bytes, Bytes) -> Bool
    ) throws(KeyValueError) -> (end: Bytes, hasMore: Bool) {
        var passed = 0
        var end: (Bytes, Bool) = (upper, false)
        try walk(from: lower, to: upper, options) { iterator in
            var count = 0
            let key = rocksdb_iter_key(iterator, &count)
            let keyBytes = Bytes(copying: UnsafeRawBufferPointer(start: key, count: count))
            guard passed < limit else {
                end = (keyBytes, true)
                return false
            }
            let value = rocksdb_iter_value(iterator, &count)
            guard body(keyBytes, Bytes(copying: UnsafeRawBufferPointer(start: value, count: count))) else {
                end = (keyBytes, false)
                return false
            }
            passed += 1
            return true
        }
        return end
    }

    /// Passes an iterator to `body` at each key of the range, until it returns false.
    ///
    /// The iterator has an upper bound. Otherwise it would look for the next key after the range, past all tombstones
    /// that are not compacted yet. While an image is removed, each object's scan would pass the tombstones of all
    /// objects removed so far.
    private func walk(
        from lower: Bytes, to upper: Bytes, _ options: ScanOptions, _ body: (OpaquePointer?) -> Bool
    ) throws(KeyValueError) {
        var message: UnsafeMutablePointer<CChar>?
        upper.withUnsafeBytes { end in
            // The iterator refers to the bound while it exists.
            rocksdb_readoptions_set_iterate_upper_bound(options.handle, end.chars, end.count)
            let iterator = rocksdb_create_iterator(handle, options.handle)
            defer { rocksdb_iter_destroy(iterator) }
            lower.withUnsafeBytes { rocksdb_iter_seek(iterator, $0.chars, $0.count) }
            while rocksdb_iter_valid(iterator) != 0 {
                guard body(iterator) else { return }
                rocksdb_iter_next(iterator)
            }
            rocksdb_iter_get_error(iterator, &message)
        }
        // The iterator uses the bound that is stored in the options.
        withExtendedLifetime(options) {}
        if let message { throw RocksDBStore.error("metadata store: scan failed", message) }
    }
}

/// The options of one scan. Another scan may begin before this one has ended, and each has its own bound.
private final class ScanOptions {
    let handle = rocksdb_readoptions_create()

    /// Without `fillsCache`, nothing that is read is cached. Without `seesRemovedRanges`, keys that were removed by a
    /// range deletion are returned too.
    init(fillsCache: Bool = true, seesRemovedRanges: Bool = true) {
        if !fillsCache { rocksdb_readoptions_set_fill_cache(handle, 0) }
        if !seesRemovedRanges { rocksdb_readoptions_set_ignore_range_deletions(handle, 1) }
    }

    deinit { rocksdb_readoptions_destroy(handle) }
}
