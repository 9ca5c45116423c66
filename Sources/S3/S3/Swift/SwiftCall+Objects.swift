import Authentication
import S3Format
import SecureTransport
import Wire

/// Reads, writes and copies objects.
extension SwiftCall {
    static let defaultType = "application/octet-stream"
    /// Clients expect the server to choose a type. These are the ones that browsers need.
    private static let types = [
        "css": "text/css", "csv": "text/csv", "gif": "image/gif", "htm": "text/html", "html": "text/html",
        "jpeg": "image/jpeg",
        "jpg": "image/jpeg", "js": "text/javascript", "json": "application/json", "mp3": "audio/mpeg",
        "mp4": "video/mp4",
        "pdf": "application/pdf", "png": "image/png", "svg": "image/svg+xml", "txt": "text/plain",
        "wasm": "application/wasm",
        "wav": "audio/x-wav", "webp": "image/webp", "xml": "application/xml", "zip": "application/zip",
    ]

    func get(_ key: Name, in bucket: S3Bucket) async throws(S3Error) -> S3Response {
        let (access, isRaw) = (Access(.getObject, key), query["multipart-manifest"] == "get")
        if isRaw, let response = try await showManifest(access, in: bucket) { return response }
        return try await call.download(access, in: bucket, isRaw: isRaw) { object in
            let fields = fields(of: object) + disposition(of: key, object.details)
            object.entry.tag.parts = 0
            return fields
        }
    }

    /// The response headers for an object. Its ETag is quoted unless it is the MD5 of the content. S3 multipart objects
    /// appear as static large objects, so that clients do not check their ETag as an MD5.
    func fields(of object: StoredObject) -> ResponseFields {
        let (entry, details) = (object.entry, object.details)
        let digest = entry.tag.digest.hexadecimal
        var fields: ResponseFields = [
            ("Etag", entry.tag.parts > 0 ? "\"\(digest)\"" : digest), ("Accept-Ranges", "bytes"),
            Self.timestampHeader(entry.modified),
            ("Last-Modified", S3Timestamp(milliseconds: entry.modified).header),
        ]
        for field in details.fields where field.name != "content-disposition" {
            if let suffix = Name(field.name).dropping(S3Call.metadataPrefix) {
                // As in Swift, a temporary URL shows only public metadata.
                guard !query.has("temp_url_sig") || suffix.text.hasPrefix("public-") else { continue }
                fields.append((Self.metadataPrefix + suffix.text, field.value))
            } else if !field.name.hasPrefix("x-amz-") {
                fields.append((field.name, field.value))
            }
        }
        if !fields.contains(where: { $0.name == "content-type" }) { fields.append(("content-type", Self.defaultType)) }
        if let time = entry.expires { fields.append(("X-Delete-At", "\(time / 1000)")) }
        if let prefix = details.segmentPrefix {
            fields.append(("X-Object-Manifest", prefix))
        } else if entry.joined != nil || entry.tag.parts > 0 {
            fields.append(("X-Static-Large-Object", "True"))
        }
        return fields
    }

    /// The Content-Disposition header for a download through a temporary URL. The URL's query can set the file name.
    private func disposition(of key: Name, _ details: ObjectDetails) -> ResponseFields {
        var value = details.fields.first { $0.name == "content-disposition" }?.value
        if query.has("temp_url_sig"), value == nil || query.has("filename") || query.has("inline") {
            let name = PercentCoding.encode(query["filename"] ?? String(key.text.split(atByte: "/").last ?? ""))
            value = "\(query.has("inline") ? "inline" : "attachment"); filename=\"\(name)\"; filename*=UTF-8''\(name)"
        }
        return value.map { [("content-disposition", $0)] } ?? []
    }

    /// Builds a new version's metadata from Swift's headers.
    func makeDraft(of key: Name, in bucket: S3Bucket) async throws(S3Error) -> VersionDraft {
        var draft = try await call.makeDraft(of: key, in: bucket)
        if let prefix = request.fields["x-object-manifest"], !prefix.isEmpty {
            let resource = Resource(path: "/" + (PercentCoding.decode(prefix) ?? ""), bucketOfHost: nil)
            guard resource.bucket != nil, prefix.contains("/") || prefix.uppercased().contains("%2F"),
                query["multipart-manifest"] != "put"
            else { throw S3Error(.invalidArgument, "X-Object-Manifest must be CONTAINER/PREFIX") }
            try resource.key?.checkKey()
            try await authorizeManifest(in: bucket, listing: prefix)
            draft.details.segmentPrefix = prefix
        }
        draft.expires = try expiry()
        guard draft.expires != nil else { return draft }
        try await call.authorize(Access(.deleteObject, key), in: bucket)
        // The sweep walks only buckets that have rules, or this mark.
        if bucket.settings.documents[.expiring] == nil {
            try await store.catalog.configure(bucket) { $1[.expiring] = Bytes("1") }
        }
        return draft
    }

    private func expiry() throws(S3Error) -> UInt64? {
        let (after, now) = (request.fields["x-delete-after"], store.clock.now().seconds)
        guard let text = after ?? request.fields["x-delete-at"], !text.isEmpty else { return nil }
        guard let number = Int64(text), (after == nil ? now + 1 : 1)..<10_000_000_000 ~= number else {
            throw S3Error(
                .invalidArgument, "X-Delete-At and X-Delete-After are whole seconds, and must lie in the future")
        }
        return UInt64(number + (after == nil ? 0 : now)) * 1000
    }

    func put(_ key: Name, in bucket: S3Bucket) async throws(S3Error) -> S3Response {
        try call.requireContentLength()
        var draft = try await makeDraft(of: key, in: bucket)
        let ending = key.text.split(atByte: ".").dropFirst().last?.lowercased() ?? ""
        if call.request.fields["content-type"] == nil, let type = Self.types[ending] {
            draft.details.fields.append(.init("content-type", type))
        }
        var body = call.body
        if query["multipart-manifest"] == "put" { body = try await validatedManifest(for: &draft, of: key, in: bucket) }
        return Self.createdResponse(try await call.write(body, as: key, &draft, in: bucket).entry)
    }

    private static func createdResponse(_ entry: ObjectEntry) -> S3Response {
        let tag = entry.joined.map { "\"\($0.tag.digest.hexadecimal)\"" } ?? entry.tag.digest.hexadecimal
        return S3Response(201, [("Etag", tag), ("Last-Modified", S3Timestamp(milliseconds: entry.modified).header)])
    }

    func copy(_ from: RequestOptions.Object, to: RequestOptions.Object) async throws(S3Error)
        -> S3Response
    {
        guard call.body.length ?? 0 == 0 else { throw S3Error(.invalidRequest, "A copy has no body.") }
        guard request.fields["range"] == nil else { throw .notImplemented("A copy of a range") }
        let bucket = try await call.lookUpBucket(to.bucket, for: Access(.putObject, to.key))
        let source = CopySource(
            bucket: try await call.lookUpBucket(from.bucket), access: Access(.getObject, from.key),
            isRaw: query["multipart-manifest"] == "get")
        let (stated, isFresh) = (
            try await makeDraft(of: to.key, in: bucket), SwiftListing.isTrue(request.fields["x-fresh-metadata"])
        )
        let digest = try expectedDigestOfCopy()
        let (entry, _) = try await call.withSource(source) { object throws(S3Error) in
            var (draft, source) = (stated, source)
            if let digest, source.isRaw, let joined = object.entry.joined {
                guard digest == joined.tag.digest else {
                    throw S3Error(.badDigest, "The ETag is not the MD5 of the segments' ETags")
                }
            } else {
                source.expectedMD5 = digest
            }
            draft.details.fields += object.details.fields.filter { old in
                !old.isChecksum && (!isFresh || old.name == "content-type")
                    && !stated.details.fields.contains { $0.name == old.name }
            }
            if source.isRaw {
                draft.joined = object.entry.joined
                draft.details.segmentPrefix = stated.details.segmentPrefix ?? object.details.segmentPrefix
                if object.isManifest { try await authorizeManifest(in: bucket, listing: draft.details.segmentPrefix) }
                if draft.joined != nil {
                    _ = try await call.resolveSegments(object, in: source.bucket, hasContent: true)
                }
            }
            try await call.copyTags(of: object, source, to: &draft, to.key, in: bucket)
            // A client of Swift cannot ask for encryption.
            if object.key != nil, draft.key == nil { try await store.masterKeys.assignObjectKey(&draft, .cluster) }
            if from == to { draft.expires = stated.expires ?? object.entry.expires }
            return try await call.copy(object, source, to: to.key, draft, in: bucket)?.entry
        }
        let path = PercentCoding.encode("\(from)", keepsSlashes: true)
        return Self.createdResponse(entry).adding([("X-Copied-From", path)])
    }

    /// The digest that `ETag` or `Content-MD5` states for a copy. The latter may also describe the empty body.
    private func expectedDigestOfCopy() throws(S3Error) -> Bytes? {
        var digests = request.fields.values("etag").filter { !$0.isEmpty }.map { Self.digest(in: $0) ?? .empty }
        digests += request.fields.values("content-md5").compactMap { Base64.decode($0) }
            .filter { !$0.isEmpty && $0 != Digest.of(.empty, .md5) }
        guard Set(digests).count <= 1 else { throw S3Error(.badDigest, "The ETag and Content-MD5 differ") }
        return digests.first
    }

    /// Replaces an object's metadata. In a bucket with versions, this makes a new version.
    func replaceMetadata(_ key: Name, in bucket: S3Bucket) async throws(S3Error) -> S3Response {
        let stated = try await makeDraft(of: key, in: bucket)
        let source = CopySource(bucket: bucket, access: Access(.putObject, key), isRaw: true)
        _ = try await call.withSource(source) { object throws(S3Error) in
            var draft = stated
            if call.request.fields["content-type"] == nil {
                draft.details.fields += object.details.fields.filter { $0.name == "content-type" }
            }
            (draft.joined, draft.details.tags) = (object.entry.joined, object.details.tags)
            // Keep the segment prefix: without it, a metadata update would empty a dynamic large object.
            if request.fields["x-object-manifest"] == nil { draft.details.segmentPrefix = object.details.segmentPrefix }
            if object.isManifest, bucket.record.hasLock { throw S3Call.lockedManifestError }
            if object.key != nil, draft.key == nil { try await store.masterKeys.assignObjectKey(&draft, .cluster) }
            return try await call.copy(object, source, to: key, draft, in: bucket)
        }
        return S3Response(202)
    }
}
