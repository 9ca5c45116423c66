import Protocol
import S3Format
import Storage
import Wire

/// Lists of objects.
extension S3Store {
    /// The parameters of a listing.
    struct Listing: Sendable {
        var prefix: Name = ""
        /// Names that contain this after the prefix are grouped into common prefixes.
        var delimiter: Name = ""
        /// Lists only names after this one.
        var after = Bytes.empty
        /// The maximum number of names and common prefixes.
        var limit = S3Limits.maxKeysPerRequest

        init(limit: Int = S3Limits.maxKeysPerRequest) { self.limit = limit }

        /// The name up to and including the first delimiter after the prefix; nil if there is no such delimiter.
        func commonPrefix(of name: Bytes) -> Bytes? {
            guard !delimiter.isEmpty else { return nil }
            let (start, length) = (prefix.utf8.count, delimiter.utf8.count)
            guard name.count >= start + length else { return nil }
            return name.withUnsafeBytes { bytes in
                guard bytes.starts(with: prefix.utf8) else { return nil }
                let position = (start...bytes.count - length).first { bytes[$0...].starts(with: delimiter.utf8) }
                return position.map { name[0..<$0 + length] }
            }
        }
    }

    /// A page of a listing, sorted bytewise by name.
    struct Page: Sendable {
        enum Item: Sendable {
            case object(Name, ObjectEntry)
            /// A common prefix, up to a delimiter.
            case prefix(Name)

            var name: Name {
                switch self {
                case .object(let name, _), .prefix(let name): name
                }
            }
        }
        var items: [Item] = []
        /// Whether more items follow.
        var isTruncated = false
    }

    /// The stored headers of listed objects. One that was replaced since it was listed may have none.
    func details(of objects: [(name: Name, entry: ObjectEntry)], in bucket: Bucket) async throws(S3Error) -> [Name:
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
            let answer = try await read([.getOmap(keys: keys)], at: Bytes(first.name.text), of: bucket)
            let names = Dictionary(zip(keys, batch.map(\.name))) { $1 }
            try decode("listing bucket \(bucket.name)") { () throws(WireError) in
                for row in try Self.rows(in: answer.outputs[0]) {
                    if let name = names[row.key] { found[name] = try ObjectDetails(decoding: row.value) }
                }
            }
            rest = rest.dropFirst(batch.count { answer.range.contains(Bytes($0.name.text)) })
        }
        return found
    }

    /// A key after all names with this prefix. UTF-8 never contains 0xff.
    static func end(of prefix: Bytes) -> Bytes { Bytes(prefix.array + [0xff]) }

    /// Reads a page shard by shard. A common prefix is listed once, and its other names are skipped.
    func list(_ listing: Listing, in bucket: Bucket) async throws(S3Error) -> Page {
        let what = "listing bucket \(bucket.name)"
        let prefix = Bytes(listing.prefix.text)
        var collection = PageCollection(listing, at: now())
        guard listing.limit > 0 else { return collection.page }
        var position = max(collection.after, prefix)
        var count = listing.limit + 1
        while true {
            let step = ObjectOperation.listOmap(
                after: IndexShardRow.entry.key(collection.after), prefix: IndexShardRow.entry.key(prefix),
                limit: UInt32(count))
            let answer = try await read([step], at: position, of: bucket)
            let rows = try decode(what) { () throws(WireError) in
                let rows = try Self.page(answer.outputs[0])
                for row in rows.rows where !collection.page.isTruncated {
                    try collection.add(IndexShardRow.name(in: row.key), row.value)
                }
                return rows
            }
            if collection.page.isTruncated { return collection.page }
            if rows.hasMore {
                position = collection.after
            } else {
                guard let end = answer.range.end, prefix.isEmpty || end < Self.end(of: prefix) else {
                    return collection.page
                }
                position = max(end, collection.after)
            }
            // Read few omap entries after a common prefix, because another large one may follow.
            count =
                collection.isSkippingPrefix
                ? S3Limits.keysReadAfterCommonPrefix : min(4 * count, S3Limits.maxKeysPerRequest + 1)
        }
    }
}

/// A page that is being filled.
private struct PageCollection {
    private let listing: S3Store.Listing
    private(set) var page = S3Store.Page()
    /// All names up to this one have been processed.
    private(set) var after: Bytes
    /// True if the last item was a common prefix. Its names, up to `after`, are skipped.
    private(set) var isSkippingPrefix = false

    private let now: S3Timestamp

    init(_ listing: S3Store.Listing, at now: S3Timestamp) {
        (self.listing, after, self.now) = (listing, listing.after, now)
        // A listing that resumes after a common prefix must not repeat it.
        if let common = listing.commonPrefix(of: after), common == after { after = S3Store.end(of: common) }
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
            (after, isSkippingPrefix) = (S3Store.end(of: common), true)
        } else {
            page.items.append(.object(Name(String(name)), entry))
            (after, isSkippingPrefix) = (name, false)
        }
    }
}
