import Synchronization

/// Records that are read again after `S3Limits.cacheLifetime`.
final class ExpiringCache<Key: Hashable & Sendable, Value: Sendable>: Sendable {
    private struct State {
        var entries: [Key: (value: Value, until: S3Timestamp)] = [:]
        var generation: UInt64 = 0
    }

    private let state = Mutex(State())
    private let limit: Int

    init(limit: Int = S3Limits.maxCachedRecords) { self.limit = limit }

    /// Counts invalidations.
    var generation: UInt64 { state.withLock { $0.generation } }

    func value(of key: Key, at now: S3Timestamp) -> Value? {
        state.withLock { state in
            guard let found = state.entries[key], now < found.until else { return nil }
            return found.value
        }
    }

    /// A value whose read began in an earlier `generation` may be outdated, and is not kept.
    func insert(_ value: Value, for key: Key, at now: S3Timestamp, generation: UInt64? = nil) {
        state.withLock { state in
            guard generation ?? state.generation == state.generation else { return }
            // Each evicted entry costs one request to load again.
            if state.entries.count >= limit { state.entries = [:] }
            state.entries[key] = (value, S3Timestamp(milliseconds: now.milliseconds + S3Limits.cacheLifetime))
        }
    }

    func forget(_ key: Key) { state.withLock { $0.entries[key] = nil } }

    /// Drops the value for `key`, or all values if it is nil. Reads that are in flight will not be cached.
    func invalidate(_ key: Key?) {
        state.withLock { state in
            state.generation += 1
            if let key { state.entries[key] = nil } else { state.entries = [:] }
        }
    }
}
