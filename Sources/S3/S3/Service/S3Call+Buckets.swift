import S3Format
import Wire

/// Requests about buckets.
extension S3Call {
    func listBuckets() async throws(S3Error) -> S3Response {
        let user = try requireUser()
        let all = try await store.catalog.buckets(of: user).filter { caller.scope?.includes($0.name) ?? true }
        let (prefix, after) = (address["prefix"] ?? "", Name(address["continuation-token"] ?? ""))
        var wanted = all.filter { $0.name > after && $0.name.utf8.starts(with: prefix.utf8) }
        if let region = address["bucket-region"], !region.isEmpty { wanted = try await buckets(wanted, in: region) }
        var limit = wanted.count
        if let text = address["max-buckets"], !text.isEmpty {
            guard let count = Int(text), S3Limits.bucketPageSizes.contains(count) else {
                throw S3Error(.invalidArgument, "Argument max-buckets must be an integer between 1 and 10000")
            }
            limit = count
        }
        let buckets = wanted.prefix(limit)
        let owner = try await store.userDirectory.displayName(of: user)
        return S3Response(
            XMLDocument("ListAllMyBucketsResult") { xml in
                xml.add(Owner(user: user, displayName: owner))
                xml.add("Buckets") { xml in
                    for bucket in buckets {
                        xml.add("Bucket") { xml in
                            xml.add("Name", bucket.name.text)
                            xml.add("CreationDate", bucket.created.text)
                        }
                    }
                }
                if buckets.count < wanted.count, let last = buckets.last {
                    xml.add("ContinuationToken", last.name.text)
                }
                if !prefix.isEmpty { xml.add("Prefix", PercentCoding.encodeForXML(prefix)) }
            })
    }

    private func buckets(
        _ all: [(name: Name, created: S3Timestamp)], in wanted: String
    ) async throws(S3Error) -> [(name: Name, created: S3Timestamp)] {
        var found: [(name: Name, created: S3Timestamp)] = []
        for listed in all where try await store.catalog.findBucket(listed.name).map(region) == wanted {
            found.append(listed)
        }
        return found
    }

    func headBucket(_ cached: S3Bucket) async throws(S3Error) -> S3Response {
        S3Response(
            200, [("x-amz-bucket-region", region(of: try await store.catalog.bucket(cached.name, isFresh: true)))])
    }

    private func region(of bucket: S3Bucket) -> String {
        bucket.record.location.isEmpty ? "us-east-1" : bucket.record.location
    }

    func createBucket(_ name: Name) async throws(S3Error) -> S3Response {
        guard S3Bucket.isValidBucketName(name) else {
            throw S3Error(.invalidBucketName, "The specified bucket is not valid.")
        }
        let (acl, lock) = (try cannedACL(), request.fields["x-amz-bucket-object-lock-enabled"]?.lowercased())
        guard lock ?? "true" == "true" else {
            throw S3Error(.invalidArgument, "x-amz-bucket-object-lock-enabled must be true or false")
        }
        // BucketOwnerEnforced is the default, so a header with that value has been removed.
        guard request.fields["x-amz-object-ownership"] == nil else {
            throw S3Error(
                .notImplemented,
                "The owner of a bucket owns all its objects: x-amz-object-ownership must be BucketOwnerEnforced")
        }
        let document = try await body.document(within: store.memory)
        var location = "", documents: BucketDocuments = acl.map { [.acl: Bytes($0.rawValue)] } ?? [:]
        if !document.isEmpty {
            let element = try XMLElement(strictDocument: document)
            try element.expect("CreateBucketConfiguration", ["Bucket", "Location", "LocationConstraint", "Tags"])
            for other in element.children where other.name != "Tags" && !other.children.isEmpty {
                throw .notImplemented(other.name)
            }
            if case let tags = element.all("Tags").flatMap(\.children), !tags.isEmpty {
                documents[.tagging] =
                    XMLDocument(XMLElement("Tagging", children: [XMLElement("TagSet", children: tags)])).bytes
            }
            location = element["LocationConstraint"]?.text ?? ""
            guard location.utf8.count <= 64, location.utf8.allSatisfy({ (0x21...0x7e).contains($0) }) else {
                throw S3Error(.invalidLocationConstraint, "The specified location-constraint is not valid")
            }
        }
        if let old = try await createOrFindBucket(name, location: location, hasLock: lock != nil, documents) {
            // As in us-east-1, creating a bucket again succeeds if that changes nothing.
            guard location.isEmpty, old.record.location.isEmpty, lock == nil || old.record.hasLock,
                documents.allSatisfy({ old.settings.documents[$0] == $1 })
            else { throw BucketCatalog.exists(old, for: try requireUser()) }
        }
        return S3Response(200, [("Location", "/\(name)")])
    }

    /// Creates a bucket, or returns the caller's bucket of that name. Many clients do this before they upload, so a
    /// restricted key may do it for a bucket that exists.
    func createOrFindBucket(
        _ name: Name, location: String = "", hasLock: Bool = false, _ documents: BucketDocuments
    ) async throws(S3Error) -> S3Bucket? {
        let user = try requireUser()
        if let scope = caller.scope {
            guard scope.includes(name), let old = try await store.catalog.findBucket(name), old.record.owner == user
            else {
                throw .denied
            }
            return old
        }
        let settings = try BucketSettings(documents, of: name)
        try Self.checkPublicAccess(nil, settings, await store.allowsAnonymous)
        do throws(S3Error) {
            try await store.catalog.create(name, owner: user, location: location, hasLock: hasLock, settings)
        } catch {
            guard error.code == .bucketAlreadyOwnedByYou else { throw error }
            return try await store.catalog.bucket(name)
        }
        return nil
    }
}
