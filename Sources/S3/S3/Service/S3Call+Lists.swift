import Authentication
import S3Format
import Wire

/// Object listings, in all versions of the API.
extension S3Call {
    func list(_ bucket: S3Bucket) async throws(S3Error) -> S3Response {
        let type = address["list-type"] ?? ""
        guard ["", "1", "2"].contains(type) else { throw S3Error(.invalidArgument, "list-type must be 1 or 2") }
        // Refuse a marker of the other API version: if it were ignored, the client would get the first page forever.
        for parameter in type == "2" ? ["marker"] : ["continuation-token", "start-after"]
        where address[parameter] ?? "" != "" {
            throw S3Error(.invalidArgument, "\(parameter) does not go with list-type \(type == "2" ? 2 : 1)")
        }
        return type == "2" ? try await listWithTokens(bucket) : try await listWithMarkers(bucket)
    }

    private func listWithMarkers(_ bucket: S3Bucket) async throws(S3Error) -> S3Response {
        var request = try ListRequest(options.listing, address, within: store.memory)
        let marker = try address.keyParameter("marker")
        request.listing.after = Bytes(marker.text)
        let page = try await store.bucketReader.list(request.listing, in: bucket)
        let owner = try await self.owner(of: bucket)
        return S3Response(
            XMLDocument("ListBucketResult") { [request] xml in
                request.addParameters(&xml, bucket, isTruncated: page.isTruncated, isVersion1: true)
                xml.add("Marker", request.encodedName(marker))
                if page.isTruncated, !request.listing.delimiter.isEmpty, let last = page.items.last {
                    xml.add("NextMarker", request.encodedName(last.name))
                }
                request.addItems(&xml, page, owner)
            })
    }

    private func listWithTokens(_ bucket: S3Bucket) async throws(S3Error) -> S3Response {
        var request = try ListRequest(options.listing, address, within: store.memory)
        let start = address.has("start-after") ? try address.keyParameter("start-after") : nil
        if let token = address["continuation-token"], !token.isEmpty {
            guard let name = Base64.decode(token), (1...S3Limits.maxKeyBytes).contains(name.count) else {
                throw S3Error(.invalidArgument, "The continuation token provided is incorrect")
            }
            request.listing.after = name
        } else {
            request.listing.after = Bytes(start?.text ?? "")
        }
        let page = try await store.bucketReader.list(request.listing, in: bucket)
        let owner = address["fetch-owner"] == "true" ? try await self.owner(of: bucket) : nil
        return S3Response(
            XMLDocument("ListBucketResult") { [request] xml in
                request.addParameters(&xml, bucket, isTruncated: page.isTruncated)
                xml.add("KeyCount", page.items.count)
                xml.add("ContinuationToken", ifAny: address["continuation-token"])
                if let start { xml.add("StartAfter", request.encodedName(start)) }
                if page.isTruncated, let last = page.items.last {
                    xml.add("NextContinuationToken", Base64.encode(Bytes(last.name.text)))
                }
                request.addItems(&xml, page, owner)
            })
    }

    /// Where a listing of versions continues.
    private func position(after key: Name, in bucket: S3Bucket) async throws(S3Error) -> VersionPosition {
        let (name, text) = (Bytes(key.text), address["version-id-marker"] ?? "")
        guard !text.isEmpty else { return VersionPosition(after: name) }
        guard let version = VersionID(text), !key.isEmpty else {
            throw S3Error(.invalidArgument, "version-id-marker must be the ID of a version, and needs a key-marker")
        }
        if case .numbered(let stamp) = version { return VersionPosition(name, stamp) }
        guard bucket.record.versioning != .off else { return VersionPosition(after: name) }
        return VersionPosition(
            name, try await store.bucketReader.version(.null, of: key, in: bucket)?.entry.stamp ?? .max)
    }

    func listVersions(of bucket: S3Bucket) async throws(S3Error) -> S3Response {
        let (request, marker) = (
            try ListRequest(options.listing, address, within: store.memory), try address.keyParameter("key-marker")
        )
        for key in [marker, request.listing.prefix] { try key.checkKey() }
        let page = try await store.bucketReader.listVersions(
            request.listing, after: try await position(after: marker, in: bucket), in: bucket)
        let owner = try await owner(of: bucket)
        return S3Response(
            XMLDocument("ListVersionsResult") { xml in
                request.addParameters(&xml, bucket, isTruncated: page.next != nil)
                xml.add("KeyMarker", request.encodedName(marker))
                xml.add("VersionIdMarker", address["version-id-marker"] ?? "")
                if let next = page.next {
                    // The stamp still gives the position when the version has been removed, even a null version.
                    let version: VersionID = bucket.record.versioning == .off ? .null : .numbered(next.stamp)
                    xml.add("NextKeyMarker", request.encodedName(Name(String(next.name))))
                    xml.add("NextVersionIdMarker", version.description)
                }
                for version in page.versions {
                    xml.add(version.entry.isMarker ? "DeleteMarker" : "Version") { xml in
                        request.addObjectElements(Name(String(version.name)), version.entry, owner, in: &xml)
                        xml.add("VersionId", version.entry.version.description)
                        xml.add("IsLatest", version.isLatest)
                    }
                }
                for prefix in page.prefixes { request.add(prefix: prefix, to: &xml) }
            })
    }
}
