import S3Format
import Wire

/// GetObjectAttributes.
extension S3Call {
    func showAttributes(_ access: Access, in bucket: S3Bucket) async throws(S3Error) -> S3Response {
        var wanted: Set<String> = []
        for value in request.fields.values("x-amz-object-attributes") {
            for name in value.split(separator: ",") { wanted.insert(name.filter { $0 != " " }) }
        }
        guard !wanted.isEmpty, wanted.isSubset(of: ["ETag", "Checksum", "ObjectParts", "StorageClass", "ObjectSize"])
        else { throw S3Error(.invalidArgument, "Invalid attribute name specified.") }
        let object = try await open(access.with(.getObject), in: bucket, hasContent: false)
        let entry = object.entry
        try Conditions(request.fields).check(entry, isRead: true)
        let parts = wanted.contains("ObjectParts") ? try await store.parts(of: object) : nil
        let kind = object.details.checksumKind
        var response = S3Response(
            XMLDocument("GetObjectAttributesResponse") { xml in
                if wanted.contains("ETag") { xml.add("ETag", entry.tag.description) }
                if wanted.contains("Checksum"), kind != nil {
                    xml.add("Checksum") { $0.addChecksum(of: object.details) }
                }
                if let parts { add(parts, kind, to: &xml) }
                if wanted.contains("StorageClass") { xml.add("StorageClass", "STANDARD") }
                if wanted.contains("ObjectSize") { xml.add("ObjectSize", entry.size) }
            })
        response.fields.append(("Last-Modified", S3Timestamp(milliseconds: entry.modified).header))
        return response.adding(Self.versionFields(of: entry, in: bucket))
    }

    private func add(_ all: [PartSummary], _ checksum: ChecksumKind?, to xml: inout XMLDocument) {
        let marker = request.fields["x-amz-part-number-marker"].flatMap { Int($0) } ?? 0
        let limit = request.fields["x-amz-max-parts"].flatMap { Int($0) } ?? S3Limits.maxKeysPerRequest
        let rest = all.enumerated().dropFirst(max(0, marker))
        let parts = Array(rest.prefix(max(0, min(limit, S3Limits.maxKeysPerRequest))))
        xml.add("ObjectParts") { xml in
            xml.add("PartsCount", all.count)
            xml.add("PartNumberMarker", marker)
            if let last = parts.last { xml.add("NextPartNumberMarker", last.offset + 1) }
            xml.add("MaxParts", limit)
            xml.add("IsTruncated", parts.count < rest.count)
            for (index, part) in parts {
                xml.add("Part") { xml in
                    xml.add("PartNumber", index + 1)
                    xml.add("Size", part.size)
                    if let checksum, !part.checksum.isEmpty { xml.add(checksum.element, part.checksum) }
                }
            }
        }
    }
}
