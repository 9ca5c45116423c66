import JSONTree
import S3Format
import SecureTransport
import Tasks
import Wire

/// Static large objects, and removing many objects at once.
extension SwiftCall {
    /// Checks that the writer of a dynamic large object may read all objects under its segment prefix. Readers of the
    /// large object receive the content of all these objects.
    func authorizeManifest(in bucket: S3Bucket, listing prefix: String?) async throws(S3Error) {
        try await store.index.require(.swiftAPI, for: "a large object")
        guard !bucket.record.hasLock else { throw S3Call.lockedManifestError }
        guard let prefix, !isOwner else { return }
        let resource = Resource(path: "/" + (PercentCoding.decode(prefix) ?? ""), bucketOfHost: nil)
        // A policy may treat each object differently.
        guard call.caller.user == account else { throw .denied }
        let segments = try await call.lookUpBucket(
            resource.bucket ?? "", for: Access(listing: resource.key ?? ""))
        try await call.authorize(Access(.getObject, resource.key ?? ""), in: segments)
    }

    /// Checks the client's manifest against its segments, and returns the manifest to store.
    func validatedManifest(for draft: inout VersionDraft, of key: Name, in bucket: S3Bucket) async throws(S3Error)
        -> RequestBody
    {
        try await authorizeManifest(in: bucket, listing: nil)
        guard case .list(let list)? = JSONValue(parsing: try await call.body.document(within: store.memory)),
            !list.isEmpty
        else {
            throw S3Error(
                .invalidArgument, "A manifest is a JSON list of segments, each with path, etag and size_bytes")
        }
        guard list.count <= S3Limits.maxSegments else {
            throw S3Error(.entityTooLarge, "A manifest has at most \(S3Limits.maxSegments) segments")
        }
        var (segments, described) = ([Segment](), [JSONValue]())
        for result in await list.concurrentResults(width: S3Limits.removalsInFlight, validateSegment) {
            let (segment, value) = try result.get()
            guard segment.bucket != bucket.name || segment.key != key else {
                throw S3Error(.invalidArgument, "A manifest cannot list itself")
            }
            segments.append(segment)
            described.append(value)
        }
        draft.joined = try segments.combinedSizeAndETag()
        if let tag = request.fields["etag"], !tag.isEmpty, Self.digest(in: tag) != draft.joined?.tag.digest {
            throw S3Error(.badDigest, "The ETag is not the MD5 of the segments' ETags")
        }
        let stored = JSONValue.list(described).bytes
        guard stored.count <= S3Limits.maxDocumentBytes else {
            throw S3Error(
                .entityTooLarge, "The manifest has more than \(S3Limits.maxDocumentBytes) bytes: use larger segments")
        }
        return RequestBody(copying: SingleContent(stored), length: UInt64(stored.count))
    }

    @Sendable private func validateSegment(_ stated: JSONValue) async throws(S3Error) -> (Segment, JSONValue) {
        let path = stated["path"]?.scalar ?? ""
        func invalid(_ reason: String) -> S3Error { S3Error(.invalidArgument, "The segment '\(path)' \(reason)") }
        let resource = Resource(named: path)
        guard case .object(let members) = stated, let container = resource.bucket, let key = resource.key else {
            throw invalid("needs a path like /CONTAINER/OBJECT")
        }
        for (name, value) in members where !["path", "etag", "size_bytes"].contains(name) && value != .null {
            throw invalid("has \(name), which is not supported")
        }
        try key.checkKey()
        let object: StoredObject
        do throws(S3Error) {
            object = try await call.readAuthorizedObject(
                Access(.getObject, key), in: try await call.lookUpBucket(container))
        } catch {
            throw error.status == 404 ? invalid("does not exist") : error
        }
        let segment = Segment(container, key, object.entry)
        guard object.details.segmentPrefix == nil, object.details.key.map({ $0.masterKey != nil }) ?? true else {
            throw invalid("is a dynamic large object, or has a key of its client")
        }
        guard members["size_bytes"]?.scalar ?? "\(segment.size)" == "\(segment.size)" else {
            throw invalid("has another size")
        }
        if let tag = members["etag"]?.scalar, !tag.isEmpty, Self.digest(in: tag) != segment.digest {
            throw invalid("has another ETag")
        }
        var stored = Dictionary(Self.listingFields(of: object.entry, object.details)) { $1 }
        (stored["name"], stored["slo_etag"]) = (.text(segment.path), nil)
        if object.entry.joined != nil { stored["sub_slo"] = .flag(true) }
        return (segment, .object(stored))
    }

    /// The manifest of a static large object; nil for other objects. An S3 multipart object has an empty manifest.
    func showManifest(_ access: Access, in bucket: S3Bucket) async throws(S3Error) -> S3Response? {
        var object = try await call.open(access, in: bucket, hasContent: true, isRaw: true)
        guard object.entry.joined != nil || object.entry.tag.parts > 0 else { return nil }
        var manifest = object.entry.joined == nil ? Bytes("[]") : try await call.manifest(of: object)
        if query["format"] == "raw" {
            let list = try Segment.parseSegments(in: manifest).map {
                JSONValue.object([
                    "path": .text($0.path), "etag": .text($0.digest.hexadecimal), "size_bytes": JSONValue($0.size),
                ])
            }
            manifest = JSONValue.list(list).bytes
        }
        object.details.fields.removeAll { $0.name.hasPrefix("content-") }
        object.details.fields.append(.init("content-type", "application/json; charset=utf-8"))
        let fields = fields(of: object).filter { $0.name != "Etag" } + [("Etag", Digest.of(manifest, .md5).hexadecimal)]
        return S3Response(200, fields, request.method == "HEAD" ? .head(UInt64(manifest.count)) : .bytes(manifest))
    }

    /// Removes the segments first, so that a failure leaves the manifest that names them.
    func deleteWithSegments(_ key: Name, in container: Name) async throws(S3Error) -> S3Response {
        _ = try await call.lookUpBucket(container, for: Access(.deleteObject, key))
        var levels = [[Resource(container, key)]]
        var (manifests, seen) = (levels[0], Set(levels[0]))
        while !manifests.isEmpty {
            var (level, nested) = ([Resource](), [Resource]())
            for manifest in manifests {
                for value in try await entries(ofManifest: manifest, mustExist: levels.count == 1) {
                    let resource = Resource(named: value["name"]?.scalar ?? "")
                    guard resource.key != nil, seen.insert(resource).inserted else { continue }
                    level.append(resource)
                    if value["sub_slo"] != nil { nested.append(resource) }
                }
                guard seen.count <= 10 * S3Limits.maxSegments else {
                    throw S3Error(.entityTooLarge, "The object has too many segments for one request")
                }
            }
            levels.append(level)
            manifests = nested
        }
        return await remove(inStages: levels.reversed(), stopsAtFailure: true)
    }

    private func entries(ofManifest resource: Resource, mustExist: Bool) async throws(S3Error) -> [JSONValue] {
        do throws(S3Error) {
            let bucket = try await call.lookUpBucket(resource.bucket ?? "")
            let object = try await call.open(
                Access(.getObject, resource.key), in: bucket, hasContent: true, isRaw: true)
            guard !mustExist || object.entry.joined != nil || object.entry.tag.parts > 0 else {
                throw S3Error(.invalidRequest, "The object is no static large object: leave out multipart-manifest")
            }
            guard object.entry.joined != nil else { return [] }
            return JSONValue(parsing: try await call.manifest(of: object))?.elements ?? []
        } catch {
            guard error.status == 404, !mustExist else { throw error }
            return []
        }
    }

    func deleteInBulk(in container: Name?) async throws(S3Error) -> S3Response {
        guard call.caller.user != nil else { throw .denied }
        let lines = String(try await call.body.document(within: store.memory)).split(whereSeparator: {
            $0 == "\n" || $0 == "\r\n"
        })
        guard lines.count <= SwiftLimits.namesPerRequest else {
            throw S3Error(.entityTooLarge, "A bulk delete has at most \(SwiftLimits.namesPerRequest) names")
        }
        let resources = try lines.map { line throws(S3Error) in
            let resource = Resource(named: PercentCoding.decode(line) ?? "")
            guard let first = resource.bucket else {
                throw S3Error(.invalidArgument, "Each line must be CONTAINER or CONTAINER/OBJECT")
            }
            return container.map { Resource($0, Name(first.text + (resource.key.map { "/\($0)" } ?? ""))) } ?? resource
        }
        return await remove(
            inStages: [resources.filter { $0.key != nil }, resources.filter { $0.key == nil }], stopsAtFailure: false)
    }

    /// Removes the groups in order, and returns one report for all of them. As in Swift, the status is in the response
    /// body.
    private func remove(inStages groups: [[Resource]], stopsAtFailure: Bool) async -> S3Response {
        var (deleted, missing, errors) = (0, 0, [(name: String, status: Int, reason: String)]())
        for group in groups where errors.isEmpty || !stopsAtFailure {
            let results = await group.concurrentResults(width: S3Limits.deletesInFlight) { resource throws(S3Error) in
                try await remove(resource)
            }
            for (resource, result) in zip(group, results) {
                do throws(S3Error) {
                    try result.get()
                    deleted += 1
                } catch {
                    let path = "/\(resource.bucket ?? "")" + (resource.key.map { "/\($0)" } ?? "")
                    if error.status == 404 {
                        missing += 1
                    } else {
                        errors.append(
                            (PercentCoding.encode(path, keepsSlashes: true), error.swiftStatus, error.code.rawValue))
                    }
                }
            }
        }
        let status =
            errors.isEmpty ? "200 OK" : errors.contains { $0.status >= 500 } ? "502 Bad Gateway" : "400 Bad Request"
        let summary: [(name: String, value: JSONValue)] = [
            ("Number Deleted", .number(Int64(deleted))), ("Number Not Found", .number(Int64(missing))),
            ("Response Body", .text("")), ("Response Status", .text(status)),
        ]
        let failures = errors.map { [$0.name, "\($0.status) \($0.reason)"] }
        guard SwiftListing.Format(request, Address(path: "")) == .json else {
            let lines =
                summary.map { "\($0.name): \($0.value.scalar ?? "")" } + ["Errors:"]
                + failures.map { $0.joined(separator: ", ") }
            return S3Response(text: lines.map { $0 + "\n" }.joined())
        }
        let list = JSONValue.list(failures.map { .list($0.map(JSONValue.text)) })
        return S3Response(json: .object(Dictionary(summary + [("Errors", list)]) { $1 }))
    }
}
