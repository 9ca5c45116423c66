import S3Format
import Wire

/// CompleteMultipartUpload.
extension S3Call {
    func completeUpload(_ key: Name, in bucket: S3Bucket) async throws(S3Error) -> S3Response {
        let number = try uploadNumber()
        let completion = try Completion(try await readXMLDocument(), request.fields)
        do throws(S3Error) { return try await complete(number, completion, key, in: bucket) } catch {
            // An earlier response may have been lost, or the same request may be in flight twice.
            guard !error.isUncertain, let response = try await responseIfCompleted(number, completion, key, in: bucket)
            else { throw error }
            return response
        }
    }

    /// The response for an upload that is already completed; nil if it is not.
    private func responseIfCompleted(
        _ number: UInt64, _ completion: Completion, _ key: Name, in bucket: S3Bucket
    ) async throws(S3Error) -> S3Response? {
        func isResult(_ entry: ObjectEntry) -> Bool {
            if case .upload(number, _) = entry.location { true } else { false }
        }
        guard let entry = try await store.bucketReader.firstVersion(of: key, in: bucket, where: isResult),
            var object = try await store.bucketReader.version(entry.version, of: key, in: bucket),
            case .upload(number, let attempt) = object.entry.location
        else { return nil }
        var access = Access(.putObject, key)
        access.upload = (object.details, object.entry.lock)
        try await authorize(access, in: bucket)
        if object.details.checksumKind != nil {
            object = try store.masterKeys.unlock(object, clientKey: try options.clientKey?.secret.get())
        }
        // The gateway that completed the upload may have stopped before the cleanup.
        store.collector.queueUnusedParts(of: number, keeping: attempt)
        guard object.entry.tag == completion.tag else { throw Completion.invalidPart }
        try completion.check(size: object.entry.size)
        if let kind = completion.checksum?.kind {
            guard kind == object.details.checksumKind, completion.matchesChecksum(object.details.checksum) else {
                throw kind.mismatch
            }
        }
        return completionResponse(key, in: bucket, object.entry, object.details)
    }

    private func complete(
        _ number: UInt64, _ completion: Completion, _ key: Name, in bucket: S3Bucket
    ) async throws(S3Error) -> S3Response {
        let upload = try await readAuthorizedUpload(of: key, in: bucket)
        let hasChecksums =
            !upload.record.checksum.isEmpty || completion.checksum != nil
            || request.fields["x-amz-checksum-algorithm"] != nil
            || completion.parts.contains { !$0.checksums.isEmpty }
        // Only checksums need the key, but a wrong one is always refused.
        let secret =
            hasChecksums || options.clientKey != nil
            ? try self.encryptionKey(of: upload) : nil
        var (details, stated) = (upload.record.details, request.fields)
        for field in details.fields where Conditions.headers.contains(field.name) && request.fields[field.name] == nil {
            stated.add(field.name, field.value)
        }
        details.fields.removeAll { Conditions.headers.contains($0.name) }
        let conditions = try Conditions(ofChange: stated)
        // The parts already count against the quota.
        let reservation = try await store.quotas.reserve(0, for: .completion(key), in: bucket)
        defer { withExtendedLifetime(reservation) {} }
        let (attempt, size, checksum) = try await storeManifest(completion, of: upload, secret)
        if let checksum { details.fields.append(checksum) }
        let content = StoredContent(size: size, location: .upload(number, attempt: attempt), digest: .empty)
        let draft = VersionDraft(details: details, lock: upload.record.lock, key: secret)
        while true {
            let expected = try await expectedEntry(conditions, key, in: bucket)
            guard
                let entry = try await store.put(
                    key, content, tag: completion.tag, draft, in: bucket, expecting: expected, upload: number)
            else { continue }
            store.collector.queueUnusedParts(of: number, keeping: attempt)
            return completionResponse(key, in: bucket, entry, details)
        }
    }

    /// Validates the parts that the client selected, and stores their manifest.
    private func storeManifest(
        _ completion: Completion, of upload: OpenUpload, _ secret: ObjectKey?
    ) async throws(S3Error) -> (attempt: UInt32, size: UInt64, checksum: ObjectDetails.Field?) {
        while true {
            var parts = try completion.select(from: try await store.uploadStore.parts(of: upload.number))
            for index in parts.indices {
                parts[index].checksum = secret?.reveal(parts[index].checksum) ?? parts[index].checksum
            }
            let checksum = try await checksum(of: &parts, completion, upload.record, secret)
            for index in parts.indices {
                parts[index].checksum = secret?.conceal(parts[index].checksum) ?? parts[index].checksum
            }
            let numbered = zip(completion.parts, parts).map { (number: $0.number, part: $1) }
            if let attempt = try await store.uploadStore.storeManifest(numbered, of: upload.number) {
                return (attempt, parts.reduce(0) { $0 + $1.size }, checksum)
            }
        }
    }

    private func completionResponse(
        _ key: Name, in bucket: S3Bucket, _ entry: ObjectEntry, _ details: ObjectDetails
    ) -> S3Response {
        let host = request.fields["host"] ?? ""

        let path = PercentCoding.encode("/\(bucket.name)/\(key)", keepsSlashes: true)
        return S3Response(
            XMLDocument("CompleteMultipartUploadResult") { xml in
                xml.add("Location", "\(origin.scheme)://\(host)\(path)")
                xml.add("Bucket", bucket.name.text)
                xml.add("Key", PercentCoding.encodeForXML(key.text))
                xml.add("ETag", "\"\(entry.tag)\"")
                xml.addChecksum(of: details)
            }
        ).adding(responseFields(ofNew: entry, key, details, in: bucket))
    }

    // MARK: Checksums

    /// Verifies every checksum that the client sent, and returns the object's checksum. Afterwards all parts have
    /// checksums of that algorithm. A part is read again only if its stored checksum is not sufficient.
    private func checksum(
        of parts: inout [PartRecord], _ completion: Completion, _ record: UploadRecord, _ secret: ObjectKey?
    ) async throws(S3Error) -> ObjectDetails.Field? {
        let ofUpload = ChecksumKind(rawValue: record.checksum)
        for (part, stated) in zip(parts, completion.parts) {
            for (kind, value) in stated.checksums where value != part.checksum || kind != ofUpload ?? kind {
                guard try await store.checksum(kind, of: part, secret) == value else { throw Completion.invalidPart }
            }
        }
        let kinds = Set([ofUpload, completion.checksum?.kind, try requestedChecksum()].compactMap { $0 })
        guard let kind = kinds.first else { return nil }
        guard kinds.count == 1 else {
            throw S3Error(.invalidRequest, "The upload and its completion must have the same checksum algorithm.")
        }
        let all = ofUpload == nil ? ["FULL_OBJECT", "COMPOSITE"] : [record.checksumType]
        let types = all.filter { $0 == completion.checksumType ?? $0 }
        guard !types.isEmpty else {
            throw S3Error(.invalidRequest, "The checksum type of the upload is \(all.joined(separator: " or ")).")
        }
        func joined(_ parts: [PartRecord]) -> String? {
            let sums = parts.map { (value: $0.checksum, size: $0.size) }
            return types.lazy
                .compactMap {
                    $0 == "COMPOSITE"
                        ? MultipartChecksum.composite(sums, kind) : MultipartChecksum.fullObject(sums, kind)
                }
                .first { completion.checksum == nil || completion.matchesChecksum($0) }
        }
        // If the upload has no checksum algorithm, the algorithm of its parts' checksums is unknown.
        if ofUpload != nil || completion.checksum != nil, let sum = joined(parts) { return .init(kind.field, sum) }
        for index in parts.indices where ofUpload == nil || !kind.isWellFormed(parts[index].checksum) {
            parts[index].checksum = try await store.checksum(kind, of: parts[index], secret)
        }
        guard let sum = joined(parts) else { throw kind.mismatch }
        return ObjectDetails.Field(kind.field, sum)
    }
}

extension UploadRecord {
    var checksumType: String { checksumIsOfWhole ? "FULL_OBJECT" : "COMPOSITE" }
}
