import S3Format
import Wire

/// Converts between headers and an object's stored details.
extension S3Call {
    /// Headers that are stored verbatim.
    static let storedHeaders = [
        "cache-control", "content-disposition", "content-encoding", "content-language", "content-type", "expires",
        "x-amz-website-redirect-location",
    ]
    static let metadataPrefix = "x-amz-meta-"

    /// Builds a new version's metadata from the headers. Throws if the caller lacks a permission for any of it.
    func makeDraft(of key: Name, in bucket: S3Bucket) async throws(S3Error) -> VersionDraft {
        var draft = VersionDraft(details: try detailsFromHeaders())
        let access = Access(.putObject, key)
        try await validateObjectACL(try cannedACL(), of: key, in: bucket)
        if let tags = options.tags {
            draft.details.tags = tags
            try await authorize(access.with(.putObjectTagging), in: bucket)
        }
        draft.lock = try await requestedLock(access, in: bucket)
        let stated = try Encryption(options, hasKMSKeyID: request.fields[Encryption.header + "-aws-kms-key-id"] != nil)
        if case .client = stated, bucket.settings.blocksClientKeys {
            throw S3Error(.accessDenied, "The bucket blocks encryption with your own key (SSE-C)")
        }
        if let encryption = stated ?? (bucket.settings.encrypts ? .cluster : nil) {
            try await store.masterKeys.assignObjectKey(&draft, encryption)
        }
        if draft.details.isExtended { try await store.index.require(.objectExtensions) }
        return draft
    }

    /// The headers to store for a request. Throws if the headers ask for an unsupported feature.
    func detailsFromHeaders() throws(S3Error) -> ObjectDetails {
        guard options.storageClass ?? "STANDARD" == "STANDARD" else {
            throw S3Error(.invalidStorageClass, "The storage class you specified is not valid: there is STANDARD")
        }
        var details = ObjectDetails()
        for name in Self.storedHeaders {
            guard var value = request.fields[name] else { continue }
            if name == "content-encoding" {
                // `aws-chunked` applies only to the transfer.
                value = value.split(separator: ",").map { $0.filter { $0 != " " } }.filter { $0 != "aws-chunked" }
                    .joined(separator: ", ")
            }
            if !value.isEmpty { details.fields.append(.init(name, value)) }
        }
        var size = 0
        for (name, value) in request.fields.all where name.hasPrefix(Self.metadataPrefix) {
            size += name.utf8.count - Self.metadataPrefix.utf8.count + value.utf8.count
            if let index = details.fields.firstIndex(where: { $0.name == name }) {
                details.fields[index].value += ",\(value)"
            } else {
                details.fields.append(.init(name, value))
            }
        }
        for field in details.fields { try Self.validateHeaderField(field) }
        guard size <= S3Limits.maxMetadataBytes else {
            throw S3Error(
                .metadataTooLarge,
                "Your metadata headers exceed the maximum allowed metadata size of \(S3Limits.maxMetadataBytes) bytes")
        }
        try Self.checkSize(of: details)
        return details
    }

    static func checkSize(of details: ObjectDetails) throws(S3Error) {
        var headers = ObjectDetails()
        headers.fields = details.fields
        guard headers.encoded.count > S3Limits.maxStoredHeaderBytes else { return }
        throw S3Error(
            .metadataTooLarge, "The headers to be kept with the object exceed \(S3Limits.maxStoredHeaderBytes) bytes")
    }

    static func validateHeaderField(_ field: ObjectDetails.Field) throws(S3Error) {
        guard HeaderText.isName(field.name) else {
            throw S3Error(.invalidArgument, "'\(field.name)' cannot be the name of a header: use letters, digits and -")
        }
        // The HTTP decoder substitutes this character for invalid UTF-8.
        guard !field.value.unicodeScalars.contains("\u{fffd}") else {
            throw S3Error(
                .invalidArgument, "The value of \(field.name) is not UTF-8: send UTF-8, or encode it as ASCII")
        }
    }

    static func versionFields(of entry: ObjectEntry, in bucket: S3Bucket) -> ResponseFields {
        bucket.record.versioning == .off && !entry.isNumbered ? [] : [("x-amz-version-id", entry.version.description)]
    }

    private static func expiryFields(of key: Name, _ entry: ObjectEntry, _ details: ObjectDetails, in bucket: S3Bucket)
        -> ResponseFields
    {
        guard !bucket.settings.lifecycle.isEmpty,
            let (time, rule) = bucket.settings.lifecycle.expiry(of: Bytes(key.text), entry, tags: details.tags)
        else { return [] }
        let date = S3Timestamp(milliseconds: time).header
        return [("x-amz-expiration", "expiry-date=\"\(date)\", rule-id=\"\(PercentCoding.encode(rule))\"")]
    }

    /// The response headers for a version that was just written.
    func responseFields(ofNew entry: ObjectEntry, _ key: Name, _ details: ObjectDetails, in bucket: S3Bucket)
        -> ResponseFields
    {
        (entry.isNumbered ? Self.versionFields(of: entry, in: bucket) : [])
            + Self.expiryFields(of: key, entry, details, in: bucket)
            + Encryption.fields(for: details.key, answering: request.fields)
    }

    /// The response headers for a version that is read.
    func responseFields(of object: StoredObject, _ access: Access, in bucket: S3Bucket) -> ResponseFields {
        var fields = storedFields(of: object) + Self.versionFields(of: object.entry, in: bucket)
        fields +=
            Encryption.fields(for: object.details.key, answering: request.fields)
            + lockFields(of: object, access, in: bucket)
        if access.version == nil {
            fields += Self.expiryFields(of: access.key ?? "", object.entry, object.details, in: bucket)
        }
        if !object.details.tags.isEmpty { fields.append(("x-amz-tagging-count", "\(object.details.tags.count)")) }
        return fields
    }

    private func storedFields(of object: StoredObject) -> ResponseFields {
        var fields = [
            ("Last-Modified", S3Timestamp(milliseconds: object.entry.modified).header),
            ("ETag", "\"\(object.entry.tag)\""),
            ("Accept-Ranges", "bytes"),
        ]
        let wantsChecksums = request.fields["x-amz-checksum-mode"]?.uppercased() == "ENABLED"
        for field in object.details.fields {
            if field.isChecksum, !wantsChecksums || object.segments != nil { continue }
            // The query may override the headers that browsers use.
            if address.has("response-\(field.name)") { continue }
            fields.append((field.name, field.value))
            if field.name.hasPrefix("x-amz-checksum-") {
                fields.append(("x-amz-checksum-type", object.details.checksumType))
            }
        }
        for (name, value) in address.query where name.hasPrefix("response-") {
            let field = String(name.dropFirst("response-".count))
            if Self.storedHeaders.contains(field) { fields.append((field, value)) }
        }
        if !fields.contains(where: { $0.0 == "content-type" }) {
            fields.append(("content-type", "binary/octet-stream"))
        }
        return fields.map { (name: $0.0, value: $0.1) }
    }
}
