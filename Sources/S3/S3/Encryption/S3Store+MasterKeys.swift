import S3Format
import Wire

/// Makes sure that all gateways encrypt with the same master keys. Reads never depend on this.
extension S3Store {
    package var registry: S3Registry { S3Registry(index: index) }

    /// The key for new objects. Throws unless it is the one that the cluster uses.
    func verifiedMasterKey() async throws(S3Error) -> (number: UInt32, secret: Bytes) {
        guard let newest = masterKeys.keys?.newest else {
            throw S3Error(
                .notImplemented, "This gateway has no master key: its administrator must give it --master-keys")
        }
        let key = MasterKeyring.Key(number: newest.number, secret: newest.secret)
        if !masterKeys.isVerified(key),
            let fault = try await verify(key, against: try await registry.value(.masterKey(key.number)))
        {
            throw S3Error(.serviceUnavailable, "This gateway encrypts nothing, because \(fault)")
        }
        return newest
    }

    /// Tells the gateways that lack a key to look for objects that need it.
    func recordUse(ofMasterKey number: UInt32) async throws(S3Error) {
        guard !masterKeys.usedNumbers.contains(number) else { return }
        try await registry.record(.usedMasterKey(number))
        masterKeys.noteUse(of: number)
    }

    func masterKeyFaults() async throws(S3Error) -> [String] {
        let (recorded, secrets) = (try await registry.masterKeys(), masterKeys.keys?.secrets ?? [:])
        var faults: [String] = []
        for number in Set(recorded.keys).union(secrets.keys) where !Task.isCancelled {
            let key = MasterKeyring.Key(number: number, secret: secrets[number])
            let isUseRecorded = try await registry.value(.usedMasterKey(number)) != nil
            if key.secret == nil, isUseRecorded {
                // Another gateway may store an object under this key at any time, so no search result is final.
                masterKeys.expireTrial(of: key, at: uptime().milliseconds)
            } else if key.secret != nil, !isUseRecorded, masterKeys.usedNumbers.contains(number) {
                // The record was removed by `master-key forget`, or the registry was not available yet.
                try await registry.record(.usedMasterKey(number))
            }
            if let fault = try await verify(key, against: recorded[number]) { faults.append(fault) }
        }
        return faults
    }

    /// Returns what is wrong with a key. The first one that fits the stored objects has its check value recorded.
    private func verify(_ key: MasterKeyring.Key, against recorded: Bytes?) async throws(S3Error) -> String? {
        let advice =
            "give it the right file, and send it SIGHUP. If the key is lost, run `nacre s3 master-key forget \(key.number)`"
        guard let own = key.checkValue else {
            return try await trial(of: key) == .unused
                ? nil : "it lacks master key \(key.number), which objects need: \(advice)"
        }
        var valid = recorded
        if recorded == nil {
            // Other gateways may have used the number while nothing could be recorded.
            if await registry.isAvailable, masterKeys.trial(of: key) == .unused { masterKeys.setTrial(nil, of: key) }
            var fits = try await registry.value(.hasAllMasterKeys) != nil
            if !fits { fits = try await trial(of: key) != .fails }
            if fits { valid = try await registry.record(.masterKey(key.number), own) }
        }
        masterKeys.setVerified(valid == own, key)
        return valid == own ? nil : "its master key \(key.number) is not the one that the cluster uses: \(advice)"
    }

    private func trial(of key: MasterKeyring.Key) async throws(S3Error) -> MasterKeyring.Trial {
        if let known = masterKeys.trial(of: key) { return known }
        return try await masterKeys.trialsInFlight.answer(key) { [self] () async throws(S3Error) in
            var (trial, numbers) = (MasterKeyring.Trial.unused, Set<UInt32>())
            let began = uptime().milliseconds
            try await forEachWrappedKey { number, wrapped in
                numbers.insert(number)
                guard number == key.number else { return true }
                trial = key.secret.flatMap { ObjectKey(wrapped, wrapping: $0) } == nil ? .fails : .opens
                // Gateways of earlier releases may have used different keys under one number.
                return trial == .fails && key.secret != nil
            }
            // From now on, a new key needs no search.
            if trial == .unused, numbers.isSubset(of: try await registry.masterKeys().keys) {
                try await registry.record(.hasAllMasterKeys)
            }
            let ended = max(began, uptime().milliseconds)
            masterKeys.setRepeatTime(ended + (ended - began) * S3Limits.keySearchPauseFactor, of: key)
            masterKeys.setTrial(trial, of: key)
            return trial
        }
    }

    /// How many versions and uploads each master key encrypts. This reads the whole index.
    package func masterKeyUse() async throws(S3Error) -> [UInt32: UInt64] {
        var counts = try await registry.masterKeys().mapValues { _ in UInt64(0) }
        try await forEachWrappedKey { number, _ in
            counts[number, default: 0] += 1
            return true
        }
        return counts
    }

    /// Passes the keys that master keys have wrapped to `body`, until it returns false.
    private func forEachWrappedKey(_ body: (UInt32, ObjectDetails.WrappedKey) -> Bool) async throws(S3Error) {
        func visit(_ details: ObjectDetails?) -> Bool {
            details?.key.flatMap { key in key.masterKey.map { body($0, key) } } ?? true
        }
        for name in try await bucketNames() {
            do throws(S3Error) {
                let bucket = try await bucket(name)
                // In this order, an upload that is completed meanwhile is not missed.
                guard try await visitUploads(of: bucket, visit), try await visitEncryptedVersions(of: bucket, visit)
                else { return }
            } catch {
                guard error.code == .noSuchBucket else { throw error }
            }
        }
    }

    private func visitUploads(of bucket: Bucket, _ visit: (ObjectDetails?) -> Bool) async throws(S3Error) -> Bool {
        var (after, hasMore) = (Bytes.empty, true)
        while hasMore {
            let page = try await uploads(of: bucket, after: after, prefix: "", limit: S3Limits.maxKeysPerRequest)
            for (name, entry) in page.found {
                after = UploadEntry.key(name, entry.number)
                do throws(S3Error) {
                    let upload = try await upload(entry.number, of: Name(String(name)), in: bucket.record.id)
                    guard visit(upload.record.details) else { return false }
                } catch {
                    guard error.code == .noSuchUpload else { throw error }
                }
            }
            hasMore = page.hasMore
        }
        return true
    }

    private func visitEncryptedVersions(of bucket: Bucket, _ visit: (ObjectDetails?) -> Bool) async throws(S3Error)
        -> Bool
    {
        var next = Optional(VersionPosition(before: .empty))
        while let after = next {
            let page = try await versions(after: after, prefix: .empty, in: bucket)
            let results = await page.versions.filter(\.entry.isEncrypted).map(width: S3Limits.expiriesInFlight) {
                [self] listed throws(S3Error) in
                try await version(listed.entry.version, of: Name(String(listed.name)), in: bucket)?.details
            }
            for result in results where !visit(try result.get()) { return false }
            next = page.next
        }
        return true
    }
}
