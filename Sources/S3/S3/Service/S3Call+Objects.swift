import S3Format
import Wire

/// Requests about single objects.
extension S3Call {
    // MARK: Reading

    private func refuseEncryptionMethod() throws(S3Error) {
        guard options.encryption != nil else { return }
        throw S3Error(.invalidArgument, "\(Encryption.header) is only for new objects")
    }

    /// A version as its reader sees it: decrypted, and with its segments joined unless `isRaw`.
    func open(
        _ access: Access, in bucket: S3Bucket, hasContent: Bool, isRaw: Bool = false, isSource: Bool = false
    ) async throws(S3Error) -> StoredObject {
        let clientKey = try (isSource ? options.sourceKey : options.clientKey)?.secret.get()
        let object = try store.masterKeys.unlock(
            try await readAuthorizedObject(access, in: bucket, hasContent: hasContent), clientKey: clientKey)
        return isRaw ? object : try await resolveSegments(object, in: bucket, hasContent: hasContent)
    }

    func get(_ access: Access, in bucket: S3Bucket) async throws(S3Error) -> S3Response {
        try refuseEncryptionMethod()
        guard caller.user != nil || !address.query.contains(where: { $0.name.hasPrefix("response-") }) else {
            throw S3Error(
                .invalidRequest, "Request specific response headers cannot be used for anonymous GET requests.")
        }
        return try await download(access, in: bucket) { responseFields(of: $0, access, in: bucket) }
    }

    /// Answers a GET or HEAD. `present` gives the headers, and may change the ETag that conditions test.
    func download(
        _ access: Access, in bucket: S3Bucket, isRaw: Bool = false, present: (inout StoredObject) -> ResponseFields
    ) async throws(S3Error) -> S3Response {
        let isHead = request.method == "HEAD"
        let part = try requestedPart()
        while true {
            var object = try await open(access, in: bucket, hasContent: !isHead, isRaw: isRaw)
            var fields = present(&object)
            let entry = object.entry

            do throws(S3Error) { try Conditions(request.fields).check(entry, isRead: true) } catch {
                var error = error
                // A cache uses these headers to refresh its copy.
                if error.code == .notModified {
                    error.fields += fields.filter { ["cache-control", "expires"].contains($0.name) }
                }
                throw error
            }
            var range: Range<UInt64>?
            // A client that resumes the download of an older version gets the whole object.
            if Conditions.matchesIfRange(request.fields["if-range"], entry) {
                range = try ByteRange(request.fields["range"]).flatMap { wanted throws(S3Error) in
                    try wanted.range(of: entry.size)
                }
            }
            var checksum: (name: String, value: String)?
            if let part {
                let found = try await store.part(part, of: object)
                if let count = found.count {
                    fields.append(("x-amz-mp-parts-count", "\(count)"))
                    checksum = object.details.checksumKind.map { ($0.field, found.checksum) }
                }
                range = found.range
            }
            let bytes = range ?? 0..<entry.size
            if let range, entry.size > 0 {
                if !range.isEmpty {
                    fields.append(("Content-Range", "bytes \(range.lowerBound)-\(range.upperBound - 1)/\(entry.size)"))
                }
                // The stored checksum covers the whole object. Only a part has its own.
                fields.removeAll { $0.name.hasPrefix("x-amz-checksum-") }
                if let checksum, !checksum.value.isEmpty {
                    fields.append((checksum.name, checksum.value))
                    fields.append(("x-amz-checksum-type", object.details.checksumType))
                }
            }
            let status = range?.isEmpty == false ? 206 : 200
            let count = bytes.upperBound - bytes.lowerBound
            if isHead { return S3Response(status, fields, .head(count)) }
            if entry.location == .inline, object.segments == nil {
                return S3Response(
                    status, fields, .bytes(object.inlineData[Int(bytes.lowerBound)..<Int(bytes.upperBound)]))
            }
            let reader = try await content(of: object, bytes)
            guard entry.size <= Garbage.readAtOnce || object.segments != nil else {
                return S3Response(status, fields, .stream(count, reader))
            }
            do throws(S3Error) {
                let first = try await reader.next() ?? .empty
                if UInt64(first.count) == count { return S3Response(status, fields, .bytes(first)) }
                return S3Response(status, fields, .stream(count, ResumedContent(first, reader)))
            } catch {
                // The object was replaced after its index entry was read.
                guard error.isContentMissing, try await isReplaced(access, object, in: bucket) else { throw error }
            }
        }
    }

    /// The index of the requested part, starting at 1.
    private func requestedPart() throws(S3Error) -> Int? {
        guard let text = address["partNumber"] else { return nil }
        guard let number = Int(text), (1...Manifest.partLimit).contains(number), request.fields["range"] == nil else {
            throw S3Error(
                .invalidRequest, "Give a part number from 1 to \(Manifest.partLimit), and no range")
        }
        return number
    }

    /// Whether the object has been replaced or removed.
    func isReplaced(_ access: Access, _ old: StoredObject, in bucket: S3Bucket) async throws(S3Error) -> Bool {
        try await store.bucketReader.version(access.version, of: access.key ?? "", in: bucket)?.row != old.row
    }

    // MARK: Writing

    func put(_ key: Name, in bucket: S3Bucket) async throws(S3Error) -> S3Response {
        try requireContentLength()
        var draft = try await makeDraft(of: key, in: bucket)
        let kind = try requestedChecksum() ?? body.declaredKind
        try checkWholeChecksum()
        let (entry, content) = try await write(body, as: key, &draft, checksum: kind, in: bucket)
        var fields = [(name: "ETag", value: "\"\(entry.tag)\"")] + content.checksumFields
        if kind != nil { fields.append(("x-amz-checksum-type", "FULL_OBJECT")) }
        return S3Response(200, fields + self.responseFields(ofNew: entry, key, draft.details, in: bucket))
    }

    /// Stores content as a new version, if the request's conditions hold, and adds its checksum to `draft`. For a copy
    /// onto itself, `row` is the source's entry: the write fails if that entry has been replaced.
    func write(
        _ source: RequestBody, as key: Name, _ draft: inout VersionDraft, checksum kind: ChecksumKind? = nil,
        in bucket: S3Bucket,
        replacing row: Bytes? = nil
    ) async throws(S3Error) -> (entry: ObjectEntry, content: StoredContent) {
        let conditions = try Conditions(ofChange: request.fields)
        if let kind { source.addChecksumAlgorithm(kind) }
        let reservation = try await store.quotas.reserve(source.length ?? 0, for: .object(key), in: bucket)
        defer { withExtendedLifetime(reservation) {} }
        // Check the conditions first, so that a rejected client need not send the whole body.
        var expected = try await expectedEntry(conditions, key, in: bucket)
        if let row { expected = .exactly(row) }
        var target = ContentTarget(object: key, in: bucket, draft.key)
        var content = try await store.store(source, to: target, within: reservation)
        if let kind, let value = content.checksums[kind] { draft.details.fields.append(.init(kind.field, value)) }
        while true {
            do throws(S3Error) {
                if let entry = try await store.put(key, content, draft, in: bucket, expecting: expected) {
                    return (entry, content)
                }
                guard row == nil else { throw ContentReader.removedError }
                expected = try await expectedEntry(conditions, key, in: bucket)
            } catch {
                guard error.refusal == .notInline else {
                    store.contentTracker.abandon(content.location, after: error)
                    throw error
                }
                target.mayBeInline = false
                let inline = RequestBody(copying: SingleContent(content.inlineData), length: content.size)
                content.location = try await store.store(inline, to: target, within: nil).location
                content.inlineData = .empty
            }
        }
    }

    /// The checksum that the client wants the object to have.
    func requestedChecksum() throws(S3Error) -> ChecksumKind? {
        guard let text = request.fields["x-amz-checksum-algorithm"] else { return nil }
        guard let kind = ChecksumKind(rawValue: text.uppercased()) else {
            let known = ChecksumKind.allCases.map(\.rawValue).joined(separator: ", ")
            throw S3Error(.invalidRequest, "The checksum algorithm \(text) is not supported: use one of \(known)")
        }
        return kind
    }

    private func checkWholeChecksum() throws(S3Error) {
        guard request.fields["x-amz-checksum-type"]?.uppercased() ?? "FULL_OBJECT" == "FULL_OBJECT" else {
            throw S3Error(.invalidRequest, "An object in one request has the checksum type FULL_OBJECT")
        }
    }

    /// Rejects a request with neither a length nor a transfer encoding, which has no body.
    func requireContentLength() throws(S3Error) {
        guard body.length != nil || request.fields["transfer-encoding"] != nil else {
            throw S3Error(.missingContentLength, "You must provide the Content-Length HTTP header.")
        }
    }

    /// The index entry that a conditional write expects at commit time. Throws if the conditions do not hold now.
    func expectedEntry(
        _ conditions: Conditions, _ key: Name, in bucket: S3Bucket
    ) async throws(S3Error) -> ExpectedEntry {
        guard !conditions.isEmpty else { return .any }
        let old = try await store.bucketReader.version(nil, of: key, in: bucket)
        var visible: ObjectEntry?
        if let old, old.entry.isVisible(at: store.clock.now()) {
            visible = try await resolveSegments(old, in: bucket, hasContent: false).entry
        }
        try conditions.requireWriteAllowed(over: visible)
        return .exactly(old?.entry.isMarker == true ? nil : old?.row)
    }
}
