import S3Format
import Wire

/// The tags of objects.
extension S3Call {
    func showTags(_ access: Access, in bucket: S3Bucket) async throws(S3Error) -> S3Response {
        let object = try await readAuthorizedObject(access, in: bucket)
        return S3Response(XMLDocument(TagSet.document(of: object.details.tags)))
            .adding(Self.versionFields(of: object.entry, in: bucket))
    }

    func setTags(_ access: Access, in bucket: S3Bucket) async throws(S3Error) -> S3Response {
        let tags = try TagSet.parseTags(in: try await readXMLDocument(), atMost: TagSet.maxPerObject)
        if !tags.isEmpty { try await store.index.require(.objectExtensions) }
        return S3Response(200, try await replaceTags(tags, access, in: bucket))
    }

    func replaceTags(_ tags: [TagSet.Tag], _ access: Access, in bucket: S3Bucket) async throws(S3Error)
        -> ResponseFields
    {
        var access = access
        access.newTags = tags
        return try await changeVersion(access, in: bucket) { object in
            var details = object.details
            details.tags = tags
            return details.encoded == object.details.encoded ? nil : .describe(details.encoded)
        }
    }
}
