import Protocol
import S3Format
import Storage
import Wire

/// Looks up users and access keys for requests. A result may be up to `S3Limits.cacheLifetime` old.
final class UserDirectory: Sendable {
    private let index: IndexPool
    private let clock: GatewayClock

    private let keys = ExpiringCache<String, KeyRecord>()
    private let users = ExpiringCache<Name, UserRecord>()

    init(index: IndexPool, clock: GatewayClock) {
        self.index = index
        self.clock = clock
    }

    /// Looks up an access key and its secret; nil if it does not exist.
    func key(_ accessKey: String) async throws(S3Error) -> KeyRecord? {
        if let known = keys.value(of: accessKey, at: clock.uptime()) { return known }
        guard !accessKey.isEmpty, accessKey.utf8.count <= S3FormatLimits.text else { return nil }
        let what = "looking for an access key"
        let steps = [ObjectOperation.getOmap(keys: [Bytes(accessKey)])]
        guard
            let output = try await index.perform(steps, on: KeyRecord.object(accessKey), unless: [Errno.noEntry], what)
        else { return nil }
        let found = try decode(what) { () throws(WireError) in
            var reader = ByteReader(output[0])
            return try reader.readArray(atMost: 1) { r throws(WireError) in
                try KeyRecord(decoding: try KeyValue(from: &r).value)
            }.first
        }
        if let found { keys.insert(found, for: accessKey, at: clock.uptime()) }
        return found
    }

    /// Looks up a user; nil if it does not exist.
    func user(_ name: Name) async throws(S3Error) -> UserRecord? {
        if let known = users.value(of: name, at: clock.uptime()) { return known }
        let what = "reading user \(name)"
        let step = ObjectOperation.getAttribute(name: UserRecord.attribute)
        guard let output = try await index.perform([step], on: UserRecord.object(name), unless: [Errno.noEntry], what)
        else {
            return nil
        }
        let record = try decode(what) { () throws(WireError) in try UserRecord(decoding: output[0]) }
        users.insert(record, for: name, at: clock.uptime())
        return record
    }

    /// The Swift metadata of a user's account.
    func metadata(of user: Name) async throws(S3Error) -> Bytes? {
        try await index.value(UserRecord.metadataKey, of: UserRecord.object(user), "reading user \(user)")
    }

    /// Returns false if the metadata is no longer `old`.
    func replaceMetadata(of user: Name, _ old: Bytes?, with new: Bytes) async throws(S3Error) -> Bool {
        try await index.require(.swiftAPI, for: "the metadata of an account")
        let steps: [ObjectOperation] = [
            .assertExists, .compareOmap(key: UserRecord.metadataKey, expected: old),
            new.isEmpty
                ? .removeOmap(keys: [UserRecord.metadataKey])
                : .setOmap(entries: [KeyValue(UserRecord.metadataKey, new)]),
        ]
        // A leaked key must be removable from a full pool too.
        let first: [ObjectOperation] = new.count <= old?.count ?? 0 ? [.tryWhenFull] : []
        return try await index.perform(
            first + steps, on: UserRecord.object(user), unless: [Errno.canceled], "changing user \(user)")
            != nil
    }

    func displayName(of user: Name) async throws(S3Error) -> String {
        try await self.user(user)?.displayName ?? user.text
    }

    /// Drops a user from the cache.
    func evict(_ user: Name) { users.forget(user) }

    /// The faults of a bucket's settings, including a policy that names an unknown user.
    func faults(of settings: BucketSettings) async throws(S3Error) -> [String] {
        for name in settings.policy?.users.sorted() ?? [] {
            if name.utf8.count <= S3FormatLimits.text, try await user(name) != nil { continue }
            return settings.faults + ["Invalid principal in policy: there is no user '\(name)'"]
        }
        return settings.faults
    }
}
