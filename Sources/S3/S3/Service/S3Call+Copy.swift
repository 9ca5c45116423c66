import S3Format
import Wire

/// The version that a copy reads.
struct CopySource: Sendable {
    var bucket: S3Bucket
    var access: Access
    /// Whether the manifest of a large object is copied, instead of its segments.
    var isRaw = false
    /// The MD5 that the content must have.
    var expectedMD5: Bytes?
}

/// Server-side copies of objects.
extension S3Call {
    /// The version that the request copies.
    func resolveCopySource() async throws(S3Error) -> CopySource {
        guard let source = options.source else { preconditionFailure("a copy without a source") }
        let (name, access) = (source.bucket, Access(.getObject, source.key, source.version))
        guard body.length ?? 0 == 0 else { throw S3Error(.invalidRequest, "A copy has no body.") }
        return CopySource(
            bucket: try await lookUpBucket(name, ownerField: "x-amz-source-expected-bucket-owner"), access: access)
    }

    /// Calls `body` with the source object. Retries if the source is replaced while it is read, or if `body` returns
    /// nil. Returns the header with the source's version too.
    func withSource<Result>(
        _ source: CopySource, _ body: (StoredObject) async throws(S3Error) -> Result?
    ) async throws(S3Error) -> (result: Result, fields: ResponseFields) {
        let conditions = try Conditions(ofChange: request.fields, prefix: "x-amz-copy-source-")
        while true {
            let object = try await open(
                source.access, in: source.bucket, hasContent: true, isRaw: source.isRaw, isSource: true)
            try conditions.check(object.entry)
            let fields = Self.versionFields(of: object.entry, in: source.bucket).map {
                ("x-amz-copy-source-version-id", $0.value)
            }
            do throws(S3Error) { if let result = try await body(object) { return (result, fields) } } catch {
                guard error.isContentMissing, try await isReplaced(source.access, object, in: source.bucket) else {
                    throw error
                }
            }
        }
    }

    func copy(to key: Name, in bucket: S3Bucket) async throws(S3Error) -> S3Response {
        let stated = try await makeDraft(of: key, in: bucket)
        let (keepsMetadata, keepsTags) = (options.metadataDirective != .replace, options.tagDirective != .replace)
        let (kind, source) = (try requestedChecksum(), try await resolveCopySource())
        let redirect = stated.details.fields.first { $0.name == "x-amz-website-redirect-location" }
        let changesKey =
            stated.key != nil || options.sourceKey != nil
        let isChange = !keepsMetadata || !keepsTags || kind != nil || redirect != nil || changesKey
        guard
            isChange || source.access.version != nil || source.bucket.record.id != bucket.record.id
                || source.access.key != key
        else {
            throw S3Error(
                .invalidRequest,
                "This copy request is illegal because it is trying to copy an object to itself without changing the object's "
                    + "metadata, storage class, website redirect location or encryption attributes.")
        }
        let ((entry, details), fields) = try await withSource(source) { object throws(S3Error) in
            var draft = stated
            if keepsMetadata {
                draft.details.fields = object.details.fields.filter { !$0.isChecksum && $0.name != redirect?.name }
            }
            if keepsMetadata, let redirect { draft.details.fields.append(redirect) }
            if keepsTags, stated.details.tags.isEmpty {
                try await copyTags(of: object, source, to: &draft, key, in: bucket)
            }
            return try await copy(object, source, to: key, draft, checksum: kind, in: bucket)
        }
        return S3Response(
            XMLDocument("CopyObjectResult") { xml in
                xml.add("LastModified", S3Timestamp(milliseconds: entry.modified).inWholeSeconds.text)
                xml.add("ETag", "\"\(entry.tag)\"")
                xml.addChecksum(of: details)
            }
        ).adding(fields + self.responseFields(ofNew: entry, key, details, in: bucket))
    }

    func copyTags(
        of object: StoredObject, _ source: CopySource, to draft: inout VersionDraft, _ key: Name, in bucket: S3Bucket
    ) async throws(S3Error) {
        guard !object.details.tags.isEmpty else { return }
        guard isAllowed(source.access.with(.getObjectTagging), in: source.bucket, tags: object.details.tags) else {
            throw .denied
        }
        var access = Access(.putObjectTagging, key)
        (access.newTags, draft.details.tags) = (object.details.tags, object.details.tags)
        try await authorize(access, in: bucket)
        try await authorize(access.with(.putObject), in: bucket)
    }

    /// Creates a version with the content of `object`. Returns nil if the source has changed and must be read again.
    func copy(
        _ object: StoredObject, _ source: CopySource, to key: Name, _ draft: VersionDraft,
        checksum kind: ChecksumKind? = nil,
        in bucket: S3Bucket
    ) async throws(S3Error) -> (entry: ObjectEntry, details: ObjectDetails)? {
        try Self.checkSize(of: draft.details)
        var draft = draft
        let isOntoItself =
            source.bucket.record.id == bucket.record.id && source.access.key == key && source.access.version == nil
        let keys = [object.details.key, draft.details.key]
        let keepsKey = keys.allSatisfy { $0 == nil } || keys.allSatisfy { $0?.masterKey != nil }
        // Two versions cannot share content, but the null version can pass it on to its replacement.
        guard isOntoItself, kind == nil, keepsKey, object.segments == nil, !object.entry.isNumbered,
            bucket.record.versioning != .enabled, source.expectedMD5 == nil
        else {
            let body = RequestBody(
                copying: try await content(of: object, 0..<object.entry.size), length: object.entry.size,
                expectedMD5: source.expectedMD5)
            let kind = kind ?? object.details.checksumKind
            let row = isOntoItself ? object.row : nil
            return (
                try await write(body, as: key, &draft, checksum: kind, in: bucket, replacing: row).entry, draft.details
            )
        }
        try Conditions(ofChange: request.fields).requireWriteAllowed(over: object.entry)
        draft.details.fields += object.details.fields.filter(\.isChecksum)
        if object.key != nil { try await store.masterKeys.assignObjectKey(&draft, .cluster, keeping: object.key) }
        let old = object.entry
        let content = StoredContent(
            size: old.size, location: old.location, inlineData: object.inlineData, digest: old.tag.digest)
        return try await store.put(
            key, content, tag: old.tag, draft, in: bucket, expecting: .exactly(object.row), isNew: false
        )
        .map { ($0, draft.details) }
    }
}
