import S3Format
import Tasks
import Wire

/// Removes objects and versions.
extension S3Call {
    /// Removes a version, or the current object. Returns the delete marker that was added or removed, if any.
    func remove(
        _ access: Access, in bucket: S3Bucket, _ conditions: RemovalConditions? = nil
    ) async throws(S3Error) -> ObjectEntry? {
        let key = access.key ?? ""
        let addsMarker = access.version == nil && bucket.record.versioning != .off
        let reservation = addsMarker ? try await store.quotas.reserveMarker(for: key, in: bucket) : nil
        defer { withExtendedLifetime(reservation) {} }
        if access.version == nil, conditions?.isEmpty ?? true, bucket.settings.policy?.needsObjectTags != true {
            if addsMarker { return try await store.addDeleteMarker(to: key, in: bucket) }
            if let failure = try await store.remove([key], in: bucket).first { throw failure.reason }
            return nil
        }
        while let object = try await store.bucketReader.version(access.version, of: key, in: bucket) {
            guard isAllowed(access, in: bucket, tags: object.details.tags) else { throw .denied }
            if let conditions, !conditions.isEmpty {
                try conditions.check(try await resolveSegments(object, in: bucket, hasContent: false).entry)
            }
            if addsMarker {
                if let marker = try await store.addDeleteMarker(to: key, in: bucket, covering: object.entry) {
                    return marker
                }
                continue
            }
            let bypasses = bypassesGovernance(access, in: bucket, of: object)
            if try await store.changeVersion(object.entry, of: key, in: bucket, .remove, bypassesGovernance: bypasses) {
                return object.entry.isMarker ? object.entry : nil
            }
        }
        return addsMarker && conditions?.isEmpty ?? true ? try await store.addDeleteMarker(to: key, in: bucket) : nil
    }

    func delete(_ access: Access, in bucket: S3Bucket) async throws(S3Error) -> S3Response {
        let marker = try await remove(access, in: bucket, try RemovalConditions(request.fields))
        var fields: ResponseFields = marker == nil ? [] : [("x-amz-delete-marker", "true")]
        if bucket.record.versioning != .off, let version = access.version ?? marker?.version {
            fields.append(("x-amz-version-id", version.description))
        }
        return S3Response(204, fields)
    }

    /// An object in a multi-object delete.
    private struct DeleteEntry: Sendable {
        var key: Name
        var version: String?
        var tag: String?
        var conditions: RemovalConditions

        init(_ element: XMLElement) throws(S3Error) {
            let known = ["Key", "VersionId", "ETag", "LastModifiedTime", "Size"]
            for other in element.children where !known.contains(other.name) { throw .notImplemented(other.name) }
            try element.expect(nil, known)
            guard let text = element["Key"]?.text, !text.isEmpty else { throw .malformed }
            (key, conditions) = (Name(text), try RemovalConditions(element))
            (version, tag) = (element["VersionId"]?.text, element["ETag"]?.text)
        }
    }

    func deleteObjects(in bucket: S3Bucket) async throws(S3Error) -> S3Response {
        let document = try await readXMLDocument()
        let elements = document.all("Object")
        try document.expect("Delete", ["Quiet"], repeated: ["Object"])
        let isQuiet = try document.flag("Quiet") ?? false
        guard (1...S3Limits.maxKeysPerRequest).contains(elements.count) else {
            throw .malformed
        }
        // Nothing is removed unless the whole request is understood.
        let objects = try elements.map(DeleteEntry.init)
        let results = try await remove(objects, in: bucket)
        return S3Response(
            XMLDocument("DeleteResult") { xml in
                for case (let object, .success(let marker)) in zip(objects, results) where !isQuiet {
                    xml.add("Deleted") { xml in
                        xml.add("Key", object.key.text)
                        xml.add("VersionId", ifAny: object.version)
                        guard let marker else { return }
                        xml.add("DeleteMarker", true)
                        xml.add("DeleteMarkerVersionId", marker.version.description)
                    }
                }
                for case (let object, .failure(let reason)) in zip(objects, results) {
                    xml.add("Error") { xml in
                        xml.add("Key", object.key.text)
                        xml.add("VersionId", ifAny: object.version)
                        xml.add("Code", reason.code.rawValue)
                        xml.add("Message", reason.description)
                    }
                }
            })
    }

    private func remove(_ objects: [DeleteEntry], in bucket: S3Bucket) async throws(S3Error) -> [Result<
        ObjectEntry?, S3Error
    >] {
        let isPlain = { (object: DeleteEntry) in
            object.version == nil && object.conditions.isEmpty && (try? object.key.checkKey()) != nil
                && isAllowed(Access(.deleteObject, object.key), in: bucket)
        }
        // Unconditional deletes without versions are batched into one request per shard.
        if bucket.record.versioning == .off, bucket.settings.policy?.needsObjectTags != true,
            objects.allSatisfy(isPlain)
        {
            let failures = Dictionary(
                try await store.remove(objects.map(\.key), in: bucket).map { ($0.key, $0.reason) }
            ) { $1 }
            return objects.map { failures[$0.key].map { .failure($0) } ?? .success(nil) }
        }
        return await objects.concurrentResults(width: S3Limits.deletesInFlight) { object throws(S3Error) in
            try object.key.checkKey()
            var access = Access(.deleteObject, object.key, try RequestOptions.parseVersionID(object.version))
            access.ifMatch = object.tag
            try await authorize(access, in: bucket)
            return try await remove(access, in: bucket, object.conditions)
        }
    }
}
