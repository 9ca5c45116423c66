import S3Format
import Wire

/// An action in a bucket, with the details needed to authorize it.
struct Access: Sendable {
    var action: S3Action
    var key: Name?
    var version: VersionID?
    var listing: RequestOptions.Listing?
    /// The object's new tags and retention, if they come from a document or a copy source instead of the headers.
    var newTags: [TagSet.Tag]?
    var newRetention: Retention?
    /// The ETag that an entry of a multi-object delete requires.
    var ifMatch: String?
    /// For a part: the tags, encryption and lock of its upload, which the part's request does not repeat.
    var upload: (details: ObjectDetails, lock: ObjectLock)?

    init(_ action: S3Action, _ key: Name? = nil, _ version: VersionID? = nil, listing: RequestOptions.Listing? = nil) {
        (self.action, self.key, self.version, self.listing) = (action, key, version, listing)
    }

    /// A listing of all objects with a prefix.
    init(listing prefix: Name) { self.init(.listBucket, listing: .init(prefix: prefix)) }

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
    func requireUser() throws(S3Error) -> Name {
        guard let user = caller.user else { throw .denied }
        return user
    }

    /// Looks up a bucket. The caller needs `access`, and the owner must match the header `ownerField`, if present.
    func lookUpBucket(
        _ name: Name, for access: Access? = nil, ownerField: String = "x-amz-expected-bucket-owner"
    ) async throws(S3Error) -> S3Bucket {
        guard caller.scope?.includes(name) ?? true else { throw .denied }
        var bucket = try await store.catalog.bucket(name)
        // The cached bucket may have been removed, and created again by this user.
        if bucket.record.owner != caller.user, !bucket.isConfigured {
            bucket = try await store.catalog.bucket(name, isFresh: true)
        }
        guard request.fields[ownerField].map({ Name($0) == bucket.record.owner }) ?? true,
            bucket.isConfigured || bucket.record.owner == caller.user
        else { throw .denied }
        if let access { try await authorize(access, in: bucket) }
        return bucket
    }

    /// Throws AccessDenied. The object's tags are read if the policy tests them.
    func authorize(_ access: Access, in bucket: S3Bucket) async throws(S3Error) {
        var tags: [TagSet.Tag] = []
        if let key = access.key, bucket.settings.policy?.needsObjectTags == true {
            tags = try await store.bucketReader.version(access.version, of: key, in: bucket)?.details.tags ?? []
        }
        guard isAllowed(access, in: bucket, tags: tags) else { throw .denied }
    }

    func isAllowed(_ access: Access, in bucket: S3Bucket, tags: [TagSet.Tag] = [], by other: Caller? = nil) -> Bool {
        let action = access.version == nil ? access.action : access.action.forVersion
        let caller = other ?? caller
        var request = AccessRequest(
            caller, action, bucket: bucket.name, key: access.key, prefix: access.listing?.prefix)
        if bucket.settings.policy != nil {
            request.values =
                PolicyContext(
                    caller: caller, access: access, options: options, origin: origin, tags: tags, now: store.clock.now()
                ).values
        }
        return request.isAllowed(in: bucket.settings, ownedBy: bucket.record.owner)
    }

    /// Reads the version that a request names. The permission is checked against the tags that were read with it.
    func readAuthorizedObject(_ access: Access, in bucket: S3Bucket, hasContent: Bool = false) async throws(S3Error)
        -> StoredObject
    {
        let key = access.key ?? ""
        let found = try await store.bucketReader.version(access.version, of: key, in: bucket, hasContent: hasContent)
        guard isAllowed(access, in: bucket, tags: found?.details.tags ?? []) else { throw .denied }
        let isCurrent = access.version == nil || bucket.record.versioning == .off
        if let found, isCurrent ? found.entry.isVisible(at: store.clock.now()) : !found.entry.isMarker {
            return found
        }
        // Only a caller who may list the bucket is told that an object is missing.
        guard isAllowed(Access(listing: key), in: bucket) else { throw .denied }
        var error = access.version == nil ? S3Error.noSuchKey : Self.noSuchVersion
        error.fields = [("x-amz-delete-marker", "false")]
        if let marker = found?.entry, marker.isMarker {
            if access.version != nil { error = S3Error(.methodNotAllowed, "The specified version is a delete marker.") }
            error.fields = [("x-amz-delete-marker", "true"), ("x-amz-version-id", marker.version.description)]
        }
        throw error
    }

    /// Whether the request asks to bypass governance retention, and has the permission to do so.
    func bypassesGovernance(_ access: Access, in bucket: S3Bucket, of object: StoredObject) -> Bool {
        options.bypassesGovernance
            && isAllowed(access.with(.bypassGovernanceRetention), in: bucket, tags: object.details.tags)
    }
}
