import JSONTree
import S3Format
import Tasks
import Wire

/// Accounts and containers.
extension SwiftCall {
    // MARK: Accounts

    func showAccount() async throws(S3Error) -> S3Response {
        let (parameters, scope) = (try SwiftListing(request, query), call.caller.scope)
        let names = try await store.catalog.buckets(of: account).map(\.name).filter { scope?.includes($0) ?? true }
        var containers: [(bucket: S3Bucket, sums: IndexShardUsage)] = []
        for result in await names.concurrentResults(width: S3Limits.removalsInFlight, totals) {
            if let container = try result.get() { containers.append(container) }
        }
        let fields: ResponseFields = [
            ("X-Account-Container-Count", "\(containers.count)"),
            ("X-Account-Object-Count", "\(containers.reduce(0) { $0 + $1.sums.objects })"),
            ("X-Account-Bytes-Used", "\(containers.reduce(0) { $0 + $1.sums.bytes })"),
            Self.timestampHeader(try await store.userDirectory.user(account)?.created ?? 0),
        ]
        let metadata = SwiftMetadata(try await store.userDirectory.metadata(of: account)).headers(withSecrets: isOwner)
        guard request.method == "GET" else { return S3Response(text: "", status: 204).adding(fields + metadata) }
        var (items, after) = ([SwiftListing.Item](), parameters.listing.after)
        for (bucket, sums) in containers where parameters.isBeforeEnd(bucket.name) && items.count < parameters.limit {
            let name = Bytes(bucket.name.text)
            let common = parameters.listing.commonPrefix(of: name)
            guard name > after, common != after, bucket.name.utf8.starts(with: parameters.listing.prefix.utf8) else {
                continue
            }
            after = common ?? name
            let members: [(name: String, value: JSONValue)] = [
                ("count", JSONValue(sums.objects)), ("storage_policy", .text(SwiftLimits.policy)),
                ("bytes", JSONValue(sums.bytes)),
                ("last_modified", .text(Self.formatListingDate(bucket.record.created))),
            ]
            items.append(common.map { .directory(Name(String($0))) } ?? .named(bucket.name, members))
        }
        return parameters.response(items, root: "account", named: "AUTH_\(account)", element: "container").adding(
            fields + metadata)
    }

    /// Nil if the bucket has just been removed.
    @Sendable private func totals(of name: Name) async throws(S3Error) -> (bucket: S3Bucket, sums: IndexShardUsage)? {
        guard let bucket = try await store.catalog.findBucket(name) else { return nil }
        return (bucket, try await visibleTotals(of: bucket))
    }

    /// Zero unless the caller may list the whole bucket.
    private func visibleTotals(of bucket: S3Bucket) async throws(S3Error) -> IndexShardUsage {
        call.isAllowed(Access(listing: ""), in: bucket)
            ? try await store.usageScanner.totals(of: bucket) : IndexShardUsage()
    }

    func changeAccount() async throws(S3Error) -> S3Response {
        let changes = try SwiftMetadata.changes(in: request.fields, of: "account")
        guard isOwner else { throw .denied }
        while true {
            let old = try await store.userDirectory.metadata(of: account)
            let new = try SwiftMetadata(old).applying(changes).encoded
            if new == old ?? .empty { return S3Response(204) }
            if try await store.userDirectory.replaceMetadata(of: account, old, with: new) { return S3Response(204) }
        }
    }

    // MARK: Containers

    private static let readACLs: [BucketACL: String] = [
        .publicObjects: ".r:*", .publicRead: ".r:*,.rlistings", .publicReadWrite: ".r:*,.rlistings",
    ]

    func showContainer(_ name: Name) async throws(S3Error) -> S3Response {
        let parameters = try SwiftListing(request, query)
        let isHead = request.method == "HEAD"
        let access = isHead ? Access(.headBucket) : Access(.listBucket, listing: parameters.options)
        let bucket = try await call.lookUpBucket(name, for: access)
        if isHead { _ = try await store.catalog.bucket(name, isFresh: true) }
        let sums = try await visibleTotals(of: bucket)
        var fields: ResponseFields = [
            ("X-Container-Object-Count", "\(sums.objects)"), ("X-Container-Bytes-Used", "\(sums.bytes)"),
            ("X-Storage-Policy", SwiftLimits.policy), Self.timestampHeader(bucket.record.created),
            ("Last-Modified", S3Timestamp(milliseconds: bucket.record.created).header),
        ]
        fields += SwiftMetadata(bucket.settings.documents[.metadata]).headers(withSecrets: isOwner)
        if isOwner, let acl = bucket.settings.acl.flatMap({ Self.readACLs[$0] }) {
            fields.append(("X-Container-Read", acl))
        }
        if isOwner, bucket.settings.acl == .publicReadWrite { fields.append(("X-Container-Write", "*:*")) }
        guard !isHead else { return S3Response(text: "", status: 204).adding(fields) }
        return parameters.response(
            try await items(of: bucket, parameters), root: "container", named: name.text, element: "object"
        )
        .adding(fields)
    }

    /// Lists up to the limit. Clients treat a shorter page as the end of the listing.
    private func items(of bucket: S3Bucket, _ parameters: SwiftListing) async throws(S3Error) -> [SwiftListing.Item] {
        var (items, listing) = ([SwiftListing.Item](), parameters.listing)
        while items.count < parameters.limit {
            listing.limit = min(parameters.limit - items.count, S3Limits.maxKeysPerRequest)
            let page = try await store.bucketReader.list(listing, in: bucket)
            let wanted = page.items.prefix { parameters.isBeforeEnd($0.name) }
            var objects: [(name: Name, entry: ObjectEntry)] = []
            for case .object(let name, let entry) in wanted where parameters.format != .text {
                objects.append((name, entry))
            }
            let details = try await store.bucketReader.details(of: objects, in: bucket)
            for item in wanted {
                switch item {
                case .prefix(let name): if !parameters.hidesDirectories { items.append(.directory(name)) }
                case .object(let name, let entry):
                    items.append(.named(name, Self.listingFields(of: entry, details[name])))
                }
            }
            guard page.isTruncated, wanted.count == page.items.count, let last = wanted.last else { break }
            listing.after = Bytes(last.name.text)
        }
        return items
    }

    static func listingFields(of stored: ObjectEntry, _ details: ObjectDetails?) -> [(name: String, value: JSONValue)] {
        let entry = stored.presented
        let members: [(name: String, value: JSONValue)] = [
            ("hash", .text(entry.tag.digest.hexadecimal)), ("bytes", JSONValue(entry.size)),
            ("content_type", .text(details?.fields.first { $0.name == "content-type" }?.value ?? defaultType)),
            ("last_modified", .text(formatListingDate(entry.modified))),
        ]
        return members + (entry.tag.parts > 0 ? [("slo_etag", .text("\"\(entry.tag.digest.hexadecimal)\""))] : [])
    }

    /// The change that the headers ask for; nil for none.
    private func requestedEdit() throws(S3Error) -> ((inout BucketDocuments) throws(S3Error) -> Void)? {
        let changes = try SwiftMetadata.changes(in: request.fields, of: "container")
        let read = request.fields["x-remove-container-read"] == nil ? request.fields["x-container-read"] : ""
        let tokens = Set((read ?? "").split { $0 == "," || $0.isWhitespace })
        guard tokens.isEmpty || tokens.subtracting([".rlistings"]) == [".r:*"] else {
            throw S3Error(
                .notImplemented, "X-Container-Read can be .r:* and .rlistings: give other rights with a bucket policy")
        }
        let endsWriting =
            request.fields["x-remove-container-write"] != nil || request.fields["x-container-write"] != nil
        guard read != nil || endsWriting || !changes.isEmpty else { return nil }
        let acl: BucketACL? = tokens.isEmpty ? nil : tokens.count == 2 ? .publicRead : .publicObjects
        return { documents throws(S3Error) in
            let metadata = try SwiftMetadata(documents[.metadata]).applying(changes).encoded
            documents[.metadata] = metadata.isEmpty ? nil : metadata
            if endsWriting, documents[.acl] == Bytes(BucketACL.publicReadWrite.rawValue) {
                documents[.acl] = Bytes(BucketACL.publicRead.rawValue)
            }
            if read != nil { documents[.acl] = acl.map { Bytes($0.rawValue) } }
        }
    }

    func createContainer(_ name: Name) async throws(S3Error) -> S3Response {
        guard call.caller.user == account else { throw .denied }
        guard S3Bucket.isValidContainerName(name) else {
            throw S3Error(
                .invalidBucketName, "A container's name has at most \(S3FormatLimits.bucketName) bytes, in one line")
        }
        var documents: BucketDocuments = [:]
        try requestedEdit()?(&documents)
        guard let old = try await call.createOrFindBucket(name, documents) else { return S3Response(201) }
        try await updateContainer(old)
        return S3Response(202)
    }

    func updateContainer(_ bucket: S3Bucket) async throws(S3Error) {
        guard let edit = try requestedEdit() else { return }
        // Metadata can hold a key for temporary URLs, so changing it needs the permission to set ACLs.
        guard isOwner, call.isAllowed(Access(.putBucketAcl), in: bucket) else { throw .denied }
        try await call.configure(bucket) { _, documents throws(S3Error) in try edit(&documents) }
    }
}
