import Protocol
import S3Format
import Wire

/// Looks up and lists the objects, versions and uploads in a bucket's index. It caches nothing, and changes nothing.
struct BucketReader: Sendable {
    private let clock: GatewayClock
    private let bucketIndex: BucketIndex

    init(clock: GatewayClock, bucketIndex: BucketIndex) {
        self.clock = clock
        self.bucketIndex = bucketIndex
    }

    // MARK: Objects

    /// The current version of an object; nil if clients see none.
    func object(_ key: Name, in bucket: S3Bucket, hasContent: Bool = true) async throws(S3Error) -> StoredObject? {
        try await version(nil, of: key, in: bucket, hasContent: hasContent).flatMap {
            $0.entry.isVisible(at: clock.now()) ? $0 : nil
        }
    }

    /// Reads a version, or the newest one if `id` is nil. The result may be a delete marker, or may have expired.
    func version(
        _ id: VersionID?, of key: Name, in bucket: S3Bucket, hasContent: Bool = false
    ) async throws(S3Error) -> StoredObject? {
        let (name, what) = (Bytes(key.text), "reading object \(key)")
        func object(_ row: Bytes, _ details: Bytes?, _ content: Bytes?) throws(WireError) -> StoredObject {
            StoredObject(
                entry: try ObjectEntry(decoding: row), row: row,
                details: try ObjectDetails(decoding: details ?? .empty),
                inlineData: content ?? .empty)
        }
        if bucket.record.versioning == .off {
            let rows: [IndexShardRow] = hasContent ? [.entry, .details, .content] : [.entry, .details]
            let reply = try await bucketIndex.read([.getOmap(keys: rows.map { $0.key(name) })], at: name, of: bucket)
            let current = try decode(what) { () throws(WireError) -> StoredObject? in
                let found = try Omap.decodeRows(in: reply.outputs[0])
                func value(_ row: IndexShardRow) -> Bytes? { found.first { $0.key[0] == row.rawValue }?.value }
                guard let row = value(.entry) else { return nil }
                return try object(row, value(.details), value(.content))
            }
            // Versioning may have been enabled since the bucket was cached.
            guard current?.entry.isNumbered == true else { return id ?? .null == .null ? current : nil }
        }
        let lookup = VersionLookup(name, id, wantsContent: hasContent)
        let call = ClassCall(IndexShardRequest.className, VersionLookup.method, input: lookup.encoded, changes: false)
        let reply = try await bucketIndex.read([.call(call)], at: name, of: bucket)
        return try decode(what) { () throws(WireError) in
            var reader = ByteReader(reply.outputs[0])
            let parts = try reader.readArray(atMost: 3) { r throws(WireError) in
                try r.readBytes(atMost: S3FormatLimits.details)
            }
            return parts.count == 3 ? try object(parts[0], parts[1], parts[2]) : nil
        }
    }

    /// The stored headers of listed objects. An object that was replaced since the listing may be left out.
    func details(of objects: [(name: Name, entry: ObjectEntry)], in bucket: S3Bucket) async throws(S3Error) -> [Name:
        ObjectDetails]
    {
        var (found, rest): ([Name: ObjectDetails], _) = ([:], objects.filter { $0.entry.detailBytes > 0 }[...])
        while let first = rest.first {
            var size = 0
            let batch = rest.prefix(S3Limits.changesPerBatch).prefix { object in
                size += Int(object.entry.detailBytes)
                return size <= S3Limits.bytesPerBatch
            }
            let keys = batch.map { IndexShardRow.details.key($0.entry.version.rowName(Bytes($0.name.text))) }
            let reply = try await bucketIndex.read([.getOmap(keys: keys)], at: Bytes(first.name.text), of: bucket)
            let names = Dictionary(zip(keys, batch.map(\.name))) { $1 }
            try decode("listing bucket \(bucket.name)") { () throws(WireError) in
                for row in try Omap.decodeRows(in: reply.outputs[0]) {
                    if let name = names[row.key] { found[name] = try ObjectDetails(decoding: row.value) }
                }
            }
            rest = rest.dropFirst(batch.count { reply.range.contains(Bytes($0.name.text)) })
        }
        return found
    }

    /// Reads a page shard by shard. A common prefix is listed once, and its other names are skipped.
    func list(_ listing: ListingQuery, in bucket: S3Bucket) async throws(S3Error) -> ListingPage {
        let what = "listing bucket \(bucket.name)"
        let prefix = Bytes(listing.prefix.text)
        var collection = PageCollection(listing, at: clock.now())
        guard listing.limit > 0 else { return collection.page }
        var position = max(collection.after, prefix)
        var count = listing.limit + 1
        while true {
            let step = ObjectOperation.listOmap(
                after: IndexShardRow.entry.key(collection.after), prefix: IndexShardRow.entry.key(prefix),
                limit: UInt32(count))
            let reply = try await bucketIndex.read([step], at: position, of: bucket)
            let rows = try decode(what) { () throws(WireError) in
                let rows = try Omap.decodePage(reply.outputs[0])
                for row in rows.rows where !collection.page.isTruncated {
                    try collection.add(IndexShardRow.name(in: row.key), row.value)
                }
                return rows
            }
            if collection.page.isTruncated { return collection.page }
            if rows.hasMore {
                position = collection.after
            } else {
                guard let end = reply.range.end, prefix.isEmpty || end < Omap.end(of: prefix) else {
                    return collection.page
                }
                position = max(end, collection.after)
            }
            // After a common prefix, read only a few omap entries. The next entries might all belong to another common
            // prefix, and would be skipped.
            count =
                collection.isSkippingPrefix
                ? S3Limits.keysReadAfterCommonPrefix : min(4 * count, S3Limits.maxKeysPerRequest + 1)
        }
    }

    // MARK: Versions

    /// The next versions from one shard, and the position to continue after; nil at the end.
    ///
    /// Both kinds of rows are read in one request, so a version is found even while it moves between them.
    func versions(
        after: VersionPosition, prefix: Bytes, count: Int = S3Limits.maxKeysPerRequest, in bucket: S3Bucket
    ) async throws(S3Error) -> (versions: [ListedVersion], next: VersionPosition?) {
        let (entry, limit) = (IndexShardRow.entry.key(after.name), UInt32(max(2, count)))
        let steps: [ObjectOperation] = [
            .listOmap(
                after: after.stamp == 0 ? entry : Omap.predecessor(entry), prefix: IndexShardRow.entry.key(prefix),
                limit: limit),
            .listOmap(after: after.key, prefix: IndexShardRow.version.key(prefix), limit: limit),
        ]
        let reply = try await bucketIndex.read(steps, at: max(after.name, prefix), of: bucket)
        var (found, complete): ([ListedVersion], [VersionPosition]) = ([], [])
        try decode("listing bucket \(bucket.name)") { () throws(WireError) in
            for output in reply.outputs {
                let page = try Omap.decodePage(output)
                found += try page.rows.map(ListedVersion.init)
                guard page.hasMore, let last = found.last else { continue }
                complete.append(last.isLatest ? VersionPosition(after: last.name) : last.position)
            }
        }
        var next = complete.min()
        found = found.filter { version in after < version.position && next.map { version.position <= $0 } ?? true }
        found.sort { $0.position < $1.position }
        var previous = after.stamp == .max ? nil : after.name
        for index in found.indices {
            if found[index].name != previous { found[index].isLatest = true }
            previous = found[index].name
        }
        if next == nil, let end = reply.range.end, prefix.isEmpty || end < Omap.end(of: prefix) {
            next = VersionPosition(before: end)
        }
        return (found, next)
    }

    func hasVersions(_ bucket: S3Bucket) async throws(S3Error) -> Bool {
        let page = try await listVersions(ListingQuery(limit: 1), after: VersionPosition(before: .empty), in: bucket)
        return !page.versions.isEmpty
    }

    /// The newest version of a name whose entry matches.
    func firstVersion(
        of key: Name, in bucket: S3Bucket, where matches: (ObjectEntry) -> Bool
    ) async throws(S3Error) -> ObjectEntry? {
        let name = Bytes(key.text)
        var (next, count) = (Optional(VersionPosition(before: name)), S3Limits.keysReadAfterCommonPrefix)
        while let after = next, after < VersionPosition(after: name) {
            let page = try await versions(after: after, prefix: name, count: count, in: bucket)
            if let found = page.versions.first(where: { $0.name == name && matches($0.entry) }) { return found.entry }
            (next, count) = (page.next, S3Limits.maxKeysPerRequest)
        }
        return nil
    }

    func listVersions(_ listing: ListingQuery, after start: VersionPosition, in bucket: S3Bucket) async throws(S3Error)
        -> VersionPage
    {
        var (page, last, after) = (VersionPage(), start, start)
        guard listing.limit > 0 else { return page }
        if listing.commonPrefix(of: start.name) == start.name {
            after = VersionPosition(after: Omap.end(of: start.name))
        }
        var count = listing.limit + 1
        while true {
            let (found, next) = try await versions(
                after: after, prefix: Bytes(listing.prefix.text), count: count, in: bucket)
            for version in found where after < version.position {
                guard page.versions.count + page.prefixes.count < listing.limit else {
                    page.next = last
                    return page
                }
                if let common = listing.commonPrefix(of: version.name) {
                    page.prefixes.append(Name(String(common)))
                    (last, after) = (VersionPosition(after: common), VersionPosition(after: Omap.end(of: common)))
                } else {
                    page.versions.append(version)
                    (last, after) = (version.position, version.position)
                }
            }
            guard let next else { return page }
            // After a common prefix, read only a few omap entries. The next entries might all belong to another common
            // prefix, and would be skipped.
            count = next < after ? S3Limits.keysReadAfterCommonPrefix : min(4 * count, S3Limits.maxKeysPerRequest + 1)
            after = max(after, next)
        }
    }

    // MARK: Uploads

    /// Whether the bucket index lists the upload. After a gateway crash, the index entry may be all that exists.
    func isListed(_ upload: UInt64, of name: Bytes, in bucket: S3Bucket) async throws(S3Error) -> Bool {
        let reply = try await bucketIndex.read([.getOmap(keys: [UploadEntry.key(name, upload)])], at: name, of: bucket)
        return try decode("reading an upload") { () throws(WireError) in
            var reader = ByteReader(reply.outputs[0])
            return try reader.readU32() > 0
        }
    }

    /// A page of a list of uploads. An item without an upload is a common prefix.
    func uploads(
        of bucket: S3Bucket, _ listing: ListingQuery, afterUpload: UInt64?
    ) async throws(S3Error) -> (items: [(name: Bytes, upload: UploadEntry?)], isTruncated: Bool) {
        var items: [(name: Bytes, upload: UploadEntry?)] = []
        var after = listing.after.isEmpty ? .empty : UploadEntry.key(listing.after, afterUpload ?? .max)
        if listing.commonPrefix(of: listing.after) == listing.after {
            after = IndexShardRow.upload.key(Omap.end(of: listing.after))
        }
        while true {
            let count =
                items.last.map { $0.upload == nil } == true
                ? S3Limits.keysReadAfterCommonPrefix : S3Limits.maxKeysPerRequest
            let (found, hasMore) = try await uploads(of: bucket, after: after, prefix: listing.prefix, limit: count)
            for (name, upload) in found where UploadEntry.key(name, upload.number) > after {
                guard items.count < listing.limit else { return (items, listing.limit > 0) }
                let common = listing.commonPrefix(of: name)
                items.append((common ?? name, common == nil ? upload : nil))
                after =
                    common.map { IndexShardRow.upload.key(Omap.end(of: $0)) } ?? UploadEntry.key(name, upload.number)
            }
            guard hasMore else { return (items, false) }
        }
    }

    /// The uploads after the omap key `after`, and whether there are more.
    func uploads(
        of bucket: S3Bucket, after: Bytes, prefix: Name, limit: Int
    ) async throws(S3Error) -> (found: [(name: Bytes, entry: UploadEntry)], hasMore: Bool) {
        let what = "listing uploads of bucket \(bucket.name)"
        let prefix = Bytes(prefix.text)
        var found: [(name: Bytes, entry: UploadEntry)] = []
        var (after, position) = (after, max(IndexShardRow.name(in: after), prefix))
        while found.count <= limit {
            let step = ObjectOperation.listOmap(
                after: after, prefix: IndexShardRow.upload.key(prefix), limit: UInt32(limit + 1 - found.count))
            let reply = try await bucketIndex.read([step], at: position, of: bucket)
            let page = try decode(what) { () throws(WireError) in
                let page = try Omap.decodePage(reply.outputs[0])
                found += try page.rows.map { row throws(WireError) in try UploadEntry.read(row) }
                return page
            }
            if page.hasMore { break }
            // The next shard may be merged into this one before it is read.
            after = page.rows.last?.key ?? after
            guard let end = reply.range.end, prefix.isEmpty || end < Omap.end(of: prefix) else { break }
            position = end
        }
        return (Array(found.prefix(limit)), found.count > limit)
    }
}

/// A page that is being filled.
private struct PageCollection {
    private let listing: ListingQuery
    private(set) var page = ListingPage()
    /// All names up to this one have been processed.
    private(set) var after: Bytes
    /// True if the last item was a common prefix. Its names, up to `after`, are skipped.
    private(set) var isSkippingPrefix = false

    private let now: S3Timestamp

    init(_ listing: ListingQuery, at now: S3Timestamp) {
        (self.listing, after, self.now) = (listing, listing.after, now)
        // A listing that resumes after a common prefix must not repeat it.
        if let common = listing.commonPrefix(of: after), common == after { after = Omap.end(of: common) }
    }

    /// Adds the shard's next name.
    mutating func add(_ name: Bytes, _ value: Bytes) throws(WireError) {
        guard name > after else { return }
        let entry = try ObjectEntry(decoding: value)
        guard entry.isVisible(at: now) else {
            after = name
            return
        }
        guard page.items.count < listing.limit else {
            page.isTruncated = true
            return
        }
        if let common = listing.commonPrefix(of: name) {
            page.items.append(.prefix(Name(String(common))))
            (after, isSkippingPrefix) = (Omap.end(of: common), true)
        } else {
            page.items.append(.object(Name(String(name)), entry))
            (after, isSkippingPrefix) = (name, false)
        }
    }
}
