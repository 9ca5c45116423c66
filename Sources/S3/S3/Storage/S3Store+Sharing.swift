import S3Format
import Wire

/// Access to a user's objects without the user's access keys: temporary URLs, policies and ACLs.
extension S3Store {
    package struct Sharing: Sendable {
        /// The keys that sign Swift's temporary URLs. A key without a bucket is valid for the whole account.
        package var urlKeys: [(bucket: Name?, key: String)] = []
        /// The buckets with a policy or an ACL.
        package var buckets: [Name] = []
    }

    package func sharing(of user: Name) async throws(S3Error) -> Sharing {
        var sharing = Sharing(
            urlKeys: SwiftMetadata(try await userDirectory.metadata(of: user)).secrets.map { (nil, $0) })
        for (name, _) in try await catalog.buckets(of: user) {
            guard let settings = try await catalog.findBucket(name)?.settings else { continue }
            sharing.urlKeys += SwiftMetadata(settings.documents[.metadata]).secrets.map { (name, $0) }
            if settings.policy != nil || settings.acl != nil { sharing.buckets.append(name) }
        }
        return sharing
    }

    /// Revokes all temporary URLs of a user, by removing their keys.
    package func removeURLKeys(of user: Name) async throws(S3Error) {
        while let old = try await userDirectory.metadata(of: user),
            case let new = SwiftMetadata(old).withoutSecrets.encoded,
            new != old
        {
            if try await userDirectory.replaceMetadata(of: user, old, with: new) { break }
        }
        for name in Set(try await sharing(of: user).urlKeys.compactMap(\.bucket)) {
            try await catalog.configure(try await catalog.bucket(name)) { _, documents in
                let rest = SwiftMetadata(documents[.metadata]).withoutSecrets.encoded
                documents[.metadata] = rest.isEmpty ? nil : rest
            }
        }
    }

    /// A bucket whose policy still names a removed user. A new user of that name would get those rights.
    package func bucket(namingFormerUser name: Name) async throws(S3Error) -> Name? {
        guard name.utf8.count <= S3FormatLimits.text, try await index.registry.value(.formerUser(name)) != nil,
            try await userDirectory.user(name) == nil
        else { return nil }
        for bucket in try await catalog.bucketNames()
        where try await catalog.findBucket(bucket)?.settings.policy?.users.contains(name) == true {
            return bucket
        }
        return nil
    }
}
