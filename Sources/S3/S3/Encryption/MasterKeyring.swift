import S3Format
import SecureTransport
import Synchronization
import Wire

/// Holds a gateway's master keys, and wraps and unwraps the keys of objects.
///
/// It encrypts only with a master key whose check value matches the one in the registry, so all gateways encrypt alike.
/// Reads never depend on that check.
package final class MasterKeyring: Sendable {
    /// A key number, and this gateway's secret for it, if it has one.
    private struct Key: Hashable, Sendable {
        var number: UInt32
        var secret: Bytes?

        /// A fingerprint that identifies the secret without revealing it.
        var checkValue: Bytes? { secret.map { Digest.hmac(Bytes("check value"), key: $0) } }
    }

    /// The result of testing a key on the stored objects that use its key number. `unused` means that no object uses
    /// that number.
    private enum SearchResult: Sendable { case opens, fails, unused }

    private struct State {
        var keys: MasterKeys?
        var searchResults: [Key: SearchResult] = [:]
        /// The uptime in milliseconds from which each search may be repeated.
        var repeatTimes: [Key: UInt64] = [:]
        var used: Set<UInt32> = []
        var verified: Set<Key> = []
    }

    private let index: IndexPool
    private let clock: GatewayClock
    private let keyScanner: WrappedKeyScanner

    private let state = Mutex(State())
    private let searchesInFlight = SingleFlight<Key, SearchResult>()

    init(index: IndexPool, clock: GatewayClock, keyScanner: WrappedKeyScanner) {
        self.index = index
        self.clock = clock
        self.keyScanner = keyScanner
    }

    private var keys: MasterKeys? { state.withLock { $0.keys } }

    /// Replaces the keys, and discards all results of their verification.
    package func load(_ keys: MasterKeys?) { state.withLock { $0 = State(keys: keys) } }

    // MARK: Object keys

    /// Sets the key of a new version, and wraps it. `old` is the key of content that is already encrypted; without it,
    /// a key is generated.
    func assignObjectKey(_ draft: inout VersionDraft, _ encryption: Encryption, keeping old: ObjectKey? = nil)
        async throws(S3Error)
    {
        switch encryption {
        case .cluster:
            let master = try await verifiedNewestKey()
            try await recordUse(ofMasterKey: master.number)
            draft.key = old ?? ObjectKey(usesClientKey: false)
            draft.details.key = draft.key?.wrapped(with: master.secret, number: master.number)
        case .client(let secret):
            draft.key = old ?? ObjectKey(usesClientKey: true)
            draft.details.key = draft.key?.wrapped(with: secret, number: nil)
        }
    }

    /// The key of an object or an upload; nil if it is not encrypted.
    func unwrap(_ wrapped: ObjectDetails.WrappedKey?, clientKey: Bytes?) throws(S3Error) -> ObjectKey? {
        guard let wrapped, wrapped.masterKey == nil else {
            guard clientKey == nil else {
                throw S3Error(.invalidRequest, "The encryption parameters are not applicable to this object.")
            }
            guard let wrapped, let number = wrapped.masterKey else { return nil }
            guard let secret = keys?.secrets[number],
                let key = ObjectKey(wrapped, wrapping: secret)
            else {
                markUsed(number)
                throw S3Error(
                    .internalError, "The object needs master key \(number), which this gateway lacks or has wrong")
            }
            return key
        }
        guard let clientKey else {
            throw S3Error(.invalidRequest, "The object is encrypted with a key of its client: send that key")
        }
        guard let key = ObjectKey(wrapped, wrapping: clientKey) else {
            throw S3Error(.invalidArgument, "The object is encrypted with another key")
        }
        return key
    }

    /// The object with its key, and with its inline content and checksum decrypted.
    func unlock(_ object: StoredObject, clientKey: Bytes?) throws(S3Error) -> StoredObject {
        guard let key = try unwrap(object.details.key, clientKey: clientKey) else { return object }
        var object = object
        object.key = key
        if !object.inlineData.isEmpty {
            object.inlineData = try key.cipher(for: nil).open(object.inlineData, 0..<object.entry.size)
        }
        object.details.mapChecksum(key.reveal)
        return object
    }

    // MARK: Verification

    /// Records that an object uses this key number, so an earlier search that found none is outdated.
    private func markUsed(_ number: UInt32) {
        state.withLock { state in
            state.used.insert(number)
            state.searchResults = state.searchResults.filter { $0.key.number != number || $0.value != .unused }
        }
    }

    private var usedNumbers: Set<UInt32> { state.withLock { $0.used } }

    /// The master key for new objects. Throws if the cluster uses another key under its number.
    func verifiedNewestKey() async throws(S3Error) -> (number: UInt32, secret: Bytes) {
        guard let newest = keys?.newest else {
            throw S3Error(
                .notImplemented, "This gateway has no master key: its administrator must give it --master-keys")
        }
        let key = Key(number: newest.number, secret: newest.secret)
        if !state.withLock({ $0.verified.contains(key) }),
            let fault = try await verify(key, against: try await index.registry.value(.masterKey(key.number)))
        {
            throw S3Error(.serviceUnavailable, "This gateway encrypts nothing, because \(fault)")
        }
        return newest
    }

    /// Records the first use of a key in the registry. Gateways without that key then search for objects that need it.
    private func recordUse(ofMasterKey number: UInt32) async throws(S3Error) {
        guard !usedNumbers.contains(number) else { return }
        try await index.registry.record(.usedMasterKey(number))
        markUsed(number)
    }

    /// Checks every key that this gateway has or the registry lists, and describes those that are wrong or missing.
    func findKeyFaults() async throws(S3Error) -> [String] {
        let (recorded, secrets) = (try await index.registry.masterKeys(), keys?.secrets ?? [:])
        var faults: [String] = []
        for number in Set(recorded.keys).union(secrets.keys) where !Task.isCancelled {
            let key = Key(number: number, secret: secrets[number])
            let isUseRecorded = try await index.registry.value(.usedMasterKey(number)) != nil
            if key.secret == nil, isUseRecorded {
                // Another gateway may store an object under this key at any time, so no search result is final.
                let now = clock.uptime().milliseconds
                state.withLock { if $0.repeatTimes[key] ?? 0 <= now { $0.searchResults[key] = nil } }
            } else if key.secret != nil, !isUseRecorded, usedNumbers.contains(number) {
                // The record was removed by `master-key forget`, or the registry was not available yet.
                try await index.registry.record(.usedMasterKey(number))
            }
            if let fault = try await verify(key, against: recorded[number]) { faults.append(fault) }
        }
        return faults
    }

    /// Returns the fault of a key, if any. If the registry has no check value for the key's number, this records the
    /// key's check value. It records nothing if the key fails to decrypt the stored objects.
    private func verify(_ key: Key, against recorded: Bytes?) async throws(S3Error) -> String? {
        let advice =
            "give it the right file, and send it SIGHUP. If the key is lost, run `nacre s3 master-key forget \(key.number)`"
        guard let own = key.checkValue else {
            return try await searchResult(of: key) == .unused
                ? nil : "it lacks master key \(key.number), which objects need: \(advice)"
        }
        var valid = recorded
        if recorded == nil {
            // Search again: other gateways may have used this number before the registry was available.
            if await index.registry.isAvailable {
                state.withLock { if $0.searchResults[key] == .unused { $0.searchResults[key] = nil } }
            }
            var fits = try await index.registry.value(.hasAllMasterKeys) != nil
            if !fits { fits = try await searchResult(of: key) != .fails }
            if fits { valid = try await index.registry.record(.masterKey(key.number), own) }
        }
        state.withLock { if valid == own { $0.verified.insert(key) } else { $0.verified.remove(key) } }
        return valid == own ? nil : "its master key \(key.number) is not the one that the cluster uses: \(advice)"
    }

    private func searchResult(of key: Key) async throws(S3Error) -> SearchResult {
        if let known = state.withLock({ $0.searchResults[key] }) { return known }
        return try await searchesInFlight.run(key) { [self] () async throws(S3Error) in
            var (result, numbers) = (SearchResult.unused, Set<UInt32>())
            let began = clock.uptime().milliseconds
            try await keyScanner.forEachWrappedKey { number, wrapped in
                numbers.insert(number)
                guard number == key.number else { return true }
                result = key.secret.flatMap { ObjectKey(wrapped, wrapping: $0) } == nil ? .fails : .opens
                // Gateways of earlier releases may have used different keys under one number.
                return result == .fails && key.secret != nil
            }
            // All keys in use have check values, so a key with a new number needs no search.
            if result == .unused, numbers.isSubset(of: try await index.registry.masterKeys().keys) {
                try await index.registry.record(.hasAllMasterKeys)
            }
            let ended = max(began, clock.uptime().milliseconds)
            let repeatTime = ended + (ended - began) * S3Limits.keySearchPauseFactor
            state.withLock { ($0.searchResults[key], $0.repeatTimes[key]) = (result, repeatTime) }
            return result
        }
    }

    /// How many versions and uploads each master key encrypts. This reads the whole index.
    package func versionCounts() async throws(S3Error) -> [UInt32: UInt64] {
        var counts = try await index.registry.masterKeys().mapValues { _ in UInt64(0) }
        try await keyScanner.forEachWrappedKey { number, _ in
            counts[number, default: 0] += 1
            return true
        }
        return counts
    }
}
