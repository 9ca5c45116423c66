import S3Format
import Wire

/// Multipart uploads.
extension S3Call {
    func uploadNumber() throws(S3Error) -> UInt64 {
        guard let text = address["uploadId"], text.utf8.count == 16, let number = UInt64(text, radix: 16) else {
            throw .noSuchUpload
        }
        return number
    }

    private static func text(_ upload: UInt64) -> String {
        let digits = String(upload, radix: 16)
        return String(repeating: "0", count: 16 - digits.count) + digits
    }

    func beginUpload(_ key: Name, in bucket: S3Bucket) async throws(S3Error) -> S3Response {
        let draft = try await makeDraft(of: key, in: bucket)
        var record = UploadRecord(
            bucket: bucket.record.id, key: key, startTime: store.clock.now().milliseconds, details: draft.details)
        record.lock = draft.lock
        _ = try await expectedEntry(try Conditions(ofChange: request.fields), key, in: bucket)
        try await storeConditions(in: &record.details)
        _ = try await store.quotas.reserve(0, for: .object(key), in: bucket)
        var fields: [(name: String, value: String)] = []
        if let kind = try requestedChecksum() {
            let type = request.fields["x-amz-checksum-type"]?.uppercased()
            record.checksum = kind.rawValue
            record.checksumIsOfWhole = type == "FULL_OBJECT" || kind == .crc64nvme
            guard [nil, "FULL_OBJECT", "COMPOSITE"].contains(type),
                type != "FULL_OBJECT" || ![.sha1, .sha256].contains(kind), type != "COMPOSITE" || kind != .crc64nvme
            else {
                throw S3Error(
                    .invalidRequest,
                    "The \(type ?? "") checksum type cannot be used with the \(kind.rawValue) algorithm.")
            }
            fields = [
                ("x-amz-checksum-algorithm", kind.rawValue),
                ("x-amz-checksum-type", record.checksumType),
            ]
        } else if request.fields["x-amz-checksum-type"] != nil {
            throw S3Error(.invalidRequest, "x-amz-checksum-type needs an x-amz-checksum-algorithm.")
        }
        let number = try await store.beginUpload(record, in: bucket)
        var response = S3Response(
            XMLDocument("InitiateMultipartUploadResult") { xml in
                xml.add("Bucket", bucket.name.text)
                xml.add("Key", PercentCoding.encodeForXML(key.text))
                xml.add("UploadId", Self.text(number))
            })
        response.fields += fields + Encryption.fields(for: record.details.key, answering: request.fields)
        return response
    }

    /// Some clients send their conditions only when they create the upload. They are checked again on completion.
    private func storeConditions(in details: inout ObjectDetails) async throws(S3Error) {
        let stated = request.fields.all.filter { Conditions.headers.contains($0.name) }
        guard !stated.isEmpty else { return }
        try await store.index.require(.uploadConditions)
        details.fields += stated.map { ObjectDetails.Field($0.name, $0.value) }
        try Self.checkSize(of: details)
    }

    /// The upload that the request names, if the caller may add to it.
    func readAuthorizedUpload(of key: Name, in bucket: S3Bucket) async throws(S3Error) -> OpenUpload {
        var access = Access(.putObject, key)
        let upload: OpenUpload
        do throws(S3Error) {
            upload = try await store.uploadStore.upload(try uploadNumber(), of: key, in: bucket.record.id)
        } catch {
            try await authorize(access, in: bucket)
            throw error
        }
        access.upload = (upload.record.details, upload.record.lock)
        try await authorize(access, in: bucket)
        guard options.encryption == nil || upload.record.details.key?.masterKey != nil else {
            throw S3Error(.invalidArgument, "The upload was not begun with \(Encryption.header)")
        }
        return upload
    }

    /// The key that encrypts an upload's parts.
    func encryptionKey(of upload: OpenUpload) throws(S3Error) -> ObjectKey? {
        try store.masterKeys.unwrap(upload.record.details.key, clientKey: try options.clientKey?.secret.get())
    }

    private func partNumber() throws(S3Error) -> UInt16 {
        guard let number = address["partNumber"].flatMap({ UInt16($0) }), (1...Manifest.partLimit).contains(Int(number))
        else {
            throw S3Error(
                .invalidArgument, "Part number must be an integer between 1 and \(Manifest.partLimit), inclusive")
        }
        return number
    }

    func putPart(_ key: Name, in bucket: S3Bucket) async throws(S3Error) -> S3Response {
        let (number, upload) = (try partNumber(), try await readAuthorizedUpload(of: key, in: bucket))
        try requireContentLength()
        let content = try await storePart(body, as: number, of: upload, in: bucket)
        return S3Response(200, [("ETag", "\"\(EntityTag(content.digest))\"")] + content.checksumFields)
            .adding(Encryption.fields(for: upload.record.details.key, answering: request.fields))
    }

    /// Stores a range of another object as a part.
    func copyPart(_ key: Name, in bucket: S3Bucket) async throws(S3Error) -> S3Response {
        let (number, upload) = (try partNumber(), try await readAuthorizedUpload(of: key, in: bucket))
        let (content, fields) = try await withSource(try await resolveCopySource()) {
            object throws(S3Error) -> StoredContent? in
            let range = try rangeToCopy(of: object.entry.size)
            let source = RequestBody(copying: try await self.content(of: object, range), length: UInt64(range.count))
            return try await storePart(source, as: number, of: upload, in: bucket)
        }
        return S3Response(
            XMLDocument("CopyPartResult") { xml in
                xml.add("LastModified", store.clock.now().inWholeSeconds.text)
                xml.add("ETag", "\"\(EntityTag(content.digest))\"")
                for (kind, value) in content.checksums { xml.add(kind.element, value) }
            }
        ).adding(fields + Encryption.fields(for: upload.record.details.key, answering: request.fields))
    }

    /// A part's checksum uses the upload's algorithm, whichever one the client sent.
    private func storePart(
        _ source: RequestBody, as number: UInt16, of upload: OpenUpload, in bucket: S3Bucket
    ) async throws(S3Error) -> StoredContent {
        let kind = ChecksumKind(rawValue: upload.record.checksum) ?? source.declaredKind
        if let kind { source.addChecksumAlgorithm(kind) }
        let reservation = try await store.quotas.reserve(source.length ?? 0, for: .part(number, of: upload), in: bucket)
        defer { withExtendedLifetime(reservation) {} }
        let target = ContentTarget(partOf: upload.number, in: bucket, try encryptionKey(of: upload))
        let content = try await store.store(source, to: target, within: reservation)
        let checksum = kind.flatMap { content.checksums[$0] } ?? ""
        let part = PartRecord(
            digest: content.digest, size: content.size, location: content.location,
            modified: store.clock.now().milliseconds,
            checksum: target.key?.conceal(checksum) ?? checksum)
        do throws(S3Error) { try await store.uploadStore.addPart(part, as: number, of: upload) } catch {
            store.contentTracker.abandon(content.location, after: error)
            throw error
        }
        store.contentTracker.settle(content.location)
        return content
    }

    private func rangeToCopy(of size: UInt64) throws(S3Error) -> Range<UInt64> {
        guard let header = request.fields["x-amz-copy-source-range"] else { return 0..<size }
        guard let wanted = ByteRange(header), wanted.isWhole else {
            throw S3Error(
                .invalidArgument,
                "The x-amz-copy-source-range value must be of the form bytes=first-last where first and last are the zero-based "
                    + "offsets of the first and last bytes to copy")
        }
        guard let range = try wanted.range(of: size), wanted.isWithin(size) else {
            throw S3Error(.invalidRange, "Range specified is not valid for source object")
        }
        return range
    }

    func abortUpload(_ key: Name, in bucket: S3Bucket) async throws(S3Error) -> S3Response {
        let (number, name) = (try uploadNumber(), Bytes(key.text))
        guard try await store.bucketReader.isListed(number, of: name, in: bucket) else { throw .noSuchUpload }
        try await store.bucketIndex.apply([.abandon(name: name, upload: number)], at: name, of: bucket)
        return S3Response(204)
    }

    // MARK: Lists

    func listParts(of key: Name, in bucket: S3Bucket) async throws(S3Error) -> S3Response {
        let upload = try await store.uploadStore.upload(try uploadNumber(), of: key, in: bucket.record.id)
        let marker = try address.numericParameter("part-number-marker") ?? 0
        let limit = min(try address.numericParameter("max-parts") ?? .max, S3Limits.maxKeysPerRequest)
        let rest = try await store.uploadStore.parts(of: upload.number).filter { $0.number > marker }
        let parts = rest.prefix(limit)
        // Without the client's key, the checksums stay hidden.
        let (secret, isHidden) = (
            try? self.encryptionKey(of: upload), upload.record.details.key.map { $0.masterKey == nil } ?? false
        )
        let owner = try await self.owner(of: bucket)
        return S3Response(
            XMLDocument("ListPartsResult") { xml in
                xml.add("Bucket", bucket.name.text)
                xml.add("Key", PercentCoding.encodeForXML(key.text))
                xml.add("UploadId", Self.text(upload.number))
                xml.add(owner, as: "Initiator")
                xml.add(owner)
                xml.add("StorageClass", "STANDARD")
                xml.add("PartNumberMarker", marker)
                if let last = parts.last { xml.add("NextPartNumberMarker", last.number) }
                xml.add("MaxParts", limit)
                xml.add("IsTruncated", parts.count < rest.count)
                for (number, part) in parts {
                    xml.add("Part") { xml in
                        xml.add("PartNumber", number)
                        xml.add("LastModified", S3Timestamp(milliseconds: part.modified).text)
                        xml.add("ETag", "\"\(part.digest.hexadecimal)\"")
                        xml.add("Size", part.size)
                        let checksum = secret?.reveal(part.checksum) ?? (isHidden ? "" : part.checksum)
                        if !checksum.isEmpty, !upload.record.checksum.isEmpty {
                            xml.add("Checksum\(upload.record.checksum)", checksum)
                        }
                    }
                }
            })
    }

    func listUploads(of bucket: S3Bucket) async throws(S3Error) -> S3Response {
        var request = try ListRequest(options.listing, address, within: store.memory)
        let (keyMarker, uploadMarker) = (try address.keyParameter("key-marker"), address["upload-id-marker"] ?? "")
        request.listing.after = Bytes(keyMarker.text)
        let page = try await store.bucketReader.uploads(
            of: bucket, request.listing, afterUpload: UInt64(uploadMarker, radix: 16))
        let owner = try await self.owner(of: bucket)
        return S3Response(
            XMLDocument("ListMultipartUploadsResult") { [request] xml in
                func text(_ name: Bytes) -> String { request.encodedName(Name(String(name))) }
                xml.add("Bucket", bucket.name.text)
                xml.add("KeyMarker", request.encodedName(keyMarker))
                xml.add("UploadIdMarker", uploadMarker)
                if page.isTruncated, let last = page.items.last {
                    xml.add("NextKeyMarker", text(last.name))
                    xml.add("NextUploadIdMarker", last.upload.map { Self.text($0.number) } ?? "")
                }
                xml.add("Prefix", request.encodedName(request.listing.prefix))
                if !request.listing.delimiter.isEmpty {
                    xml.add("Delimiter", request.encodedName(request.listing.delimiter))
                }
                xml.add("MaxUploads", request.limit)
                if request.isEncoded { xml.add("EncodingType", "url") }
                xml.add("IsTruncated", page.isTruncated)
                for case (let name, let upload?) in page.items {
                    xml.add("Upload") { xml in
                        xml.add("Key", text(name))
                        xml.add("UploadId", Self.text(upload.number))
                        xml.add(owner, as: "Initiator")
                        xml.add(owner)
                        xml.add("StorageClass", "STANDARD")
                        xml.add("Initiated", S3Timestamp(milliseconds: upload.startTime).text)
                    }
                }
                for case (let name, nil) in page.items { xml.add("CommonPrefixes") { $0.add("Prefix", text(name)) } }
            })
    }
}
