import S3Format
import Wire

/// What a request wants to do in a bucket.
struct Access: Sendable {
    var action: S3Action
    var key: Name?
    var version: VersionID?
    /// The prefix of a listing.
    var prefix: Name?
    /// The tags that the object is to get.
    var newTags: [TagSet.Tag] = []
    /// For a part: what its upload has instead of the request's headers.
    var upload: ObjectDetails?

    init(_ action: S3Action, _ key: Name? = nil, _ version: VersionID? = nil, prefix: Name? = nil) {
        (self.action, self.key, self.version, self.prefix) = (action, key, version, prefix)
    }

    /// Another action on the same object.
    func with(_ action: S3Action) -> Access {
        var access = self
        access.action = action
        return access
    }
}

/// Permissions.
extension S3Call {
    /// The user of a signed request.
    func user() throws(S3Error) -> Name {
        guard let user = caller.user else { throw .denied }
        return user
    }

    /// Looks up a bucket. The caller needs `access`, and the owner must match the header `ownerField`, if present.
    func bucket(
        _ name: Name, for access: Access? = nil, ownerField: String = "x-amz-expected-bucket-owner"
    ) async throws(S3Error) -> Bucket {
        guard caller.scope?.reaches(name) ?? true else { throw .denied }
        var bucket = try await store.bucket(name)
        // The cached bucket may have been removed, and created again by this user.
        if bucket.record.owner != caller.user, !bucket.isConfigured {
            bucket = try await store.bucket(name, isFresh: true)
        }
        guard request.fields[ownerField].map({ Name($0) == bucket.record.owner }) ?? true,
            bucket.isConfigured || bucket.record.owner == caller.user
        else { throw .denied }
        if let access { try await authorize(access, in: bucket) }
        return bucket
    }

    /// Throws AccessDenied. The object's tags are read if the policy tests them.
    func authorize(_ access: Access, in bucket: Bucket) async throws(S3Error) {
        var tags: [TagSet.Tag] = []
        if let key = access.key, bucket.settings.policy?.needsObjectTags == true {
            tags = try await store.version(access.version, of: key, in: bucket)?.details.tags ?? []
        }
        guard isAllowed(access, in: bucket, tags: tags) else { throw .denied }
    }

    func isAllowed(_ access: Access, in bucket: Bucket, tags: [TagSet.Tag] = [], by other: Caller? = nil) -> Bool {
        let action = access.version == nil ? access.action : access.action.forVersion
        let caller = other ?? caller
        var request = AccessRequest(caller, action, bucket: bucket.name, key: access.key, prefix: access.prefix)
        if bucket.settings.policy != nil {
            request.value = { [self] in $0 == "aws:username" ? caller.user?.text : value(of: $0, access, tags) }
        }
        return request.isAllowed(in: bucket.settings, ownedBy: bucket.record.owner)
    }

    /// The value for a condition key of a policy.
    private func value(of key: String, _ access: Access, _ tags: [TagSet.Tag]) -> String? {
        if let name = Name(key).dropping(PolicyCondition.existingTag) {
            return tags.first { Name($0.name) == name }?.value
        }
        if let name = Name(key).dropping(PolicyCondition.requestedTag) {
            return (access.upload?.tags ?? access.newTags).first { Name($0.name) == name }?.value
        }
        let word = String(key.drop { $0 != ":" }.dropFirst())
        switch key {
        case "aws:currenttime": return store.now().text
        case "aws:referer": return origin.fields["referer"]
        case "aws:useragent": return origin.fields["user-agent"]
        case "aws:securetransport": return "\(origin.isSecure)"
        case "aws:sourceip": return origin.address
        case "s3:prefix": return access.prefix?.text
        case "s3:delimiter", "s3:max-keys": return access.prefix == nil ? nil : address[word]
        case "s3:versionid": return access.version?.description
        case "s3:x-amz-copy-source":
            return origin.fields[word].flatMap { PercentCoding.decode($0) }.map { String($0.trimmingPrefix("/")) }
        default:
            guard let upload = access.upload else { return origin.fields[word] }
            let stated = Encryption.fields(for: upload.key, answering: HeaderFields())
            return stated.first { $0.name == word }?.value ?? origin.fields[word]
        }
    }

    /// Reads the version that a request names. The permission is checked against the tags that were read with it.
    func object(_ access: Access, in bucket: Bucket, hasContent: Bool = false) async throws(S3Error) -> S3Store.Object {
        let key = access.key ?? ""
        let found = try await store.version(access.version, of: key, in: bucket, hasContent: hasContent)
        guard isAllowed(access, in: bucket, tags: found?.details.tags ?? []) else { throw .denied }
        let isCurrent = access.version == nil || bucket.record.versioning == .off
        if let found, isCurrent ? found.entry.isVisible(at: store.now()) : !found.entry.isMarker {
            return found
        }
        // Only who may list learns which objects exist.
        guard isAllowed(Access(.listBucket, prefix: key), in: bucket) else { throw .denied }
        var error = access.version == nil ? S3Store.noSuchKey : Self.noSuchVersion
        error.fields = [("x-amz-delete-marker", "false")]
        if let marker = found?.entry, marker.isMarker {
            if access.version != nil { error = S3Error(.methodNotAllowed, "The specified version is a delete marker.") }
            error.fields = [("x-amz-delete-marker", "true"), ("x-amz-version-id", marker.version.description)]
        }
        throw error
    }

    /// Whether the request asks to bypass governance retention, and may.
    func bypassesGovernance(_ access: Access, in bucket: Bucket, of object: S3Store.Object) -> Bool {
        request.fields["x-amz-bypass-governance-retention"]?.lowercased() == "true"
            && isAllowed(access.with(.bypassGovernanceRetention), in: bucket, tags: object.details.tags)
    }
}
