import Protocol
import S3Format
import Storage
import Wire

/// Lists of objects.
extension S3Store {
    /// What a list is to have.
    struct Listing: Sendable {
        var prefix: Name = ""
        /// What stands behind the first of these is not shown, only that there is something.
        var delimiter: Name = ""
        /// Only names behind this one.
        var after = Bytes.empty
        /// Names and common prefixes at most.
        var limit = S3Limits.listed

        init(limit: Int = S3Limits.listed) { self.limit = limit }

        /// What a name begins with, up to the first delimiter behind the prefix; nil when it has none there.
        func commonPrefix(of name: Bytes) -> Bytes? {
            guard !delimiter.isEmpty else { return nil }
            let (start, length) = (prefix.utf8.count, delimiter.utf8.count)
            guard name.count >= start + length else { return nil }
            return name.withUnsafeBytes { bytes in
                guard bytes.starts(with: prefix.utf8) else { return nil }
                let place = (start...bytes.count - length).first { bytes[$0...].starts(with: delimiter.utf8) }
                return place.map { name[0..<$0 + length] }
            }
        }
    }

    /// A part of a list, in the order of names as bytes.
    struct Page: Sendable {
        enum Item: Sendable {
            case object(Name, ObjectEntry)
            /// What several names begin with, up to a delimiter.
            case prefix(Name)

            var name: Name {
                switch self {
                case .object(let name, _), .prefix(let name): name
                }
            }
        }
        var items: [Item] = []
        /// Whether there are more.
        var isCut = false
    }

    /// Behind all names that begin so: no text has this byte.
    static func end(of prefix: Bytes) -> Bytes { Bytes(prefix.array + [0xff]) }

    /// A page of a list: leaf by leaf, each from where the one before has ended. A common prefix is seen once, and then jumped over.
    func list(_ listing: Listing, in bucket: Bucket) async throws(S3Error) -> Page {
        let what = "listing bucket \(bucket.name)"
        let prefix = Bytes(listing.prefix.text)
        var collection = PageCollection(listing)
        guard listing.limit > 0 else { return collection.page }
        var place = max(collection.after, prefix)
        var count = listing.limit + 1
        while true {
            let step = ObjectOperation.listOmap(
                after: IndexShardRow.entry.key(collection.after), prefix: IndexShardRow.entry.key(prefix),
                limit: UInt32(count))
            let answer = try await read([step], at: place, of: bucket)
            let rows = try decode(what) { () throws(WireError) in
                let rows = try Self.page(answer.outputs[0])
                for row in rows.rows where !collection.page.isCut {
                    try collection.add(IndexShardRow.name(in: row.key), row.value)
                }
                return rows
            }
            if collection.page.isCut { return collection.page }
            if rows.hasMore {
                place = collection.after
            } else {
                guard let end = answer.range.end, prefix.isEmpty || end < Self.end(of: prefix) else {
                    return collection.page
                }
                place = max(end, collection.after)
            }
            // Behind a prefix that many names have there may be another of that kind.
            count = collection.isJumping ? S3Limits.listedBehindPrefix : min(4 * count, S3Limits.listed + 1)
        }
    }
}

/// A page that is being filled.
private struct PageCollection {
    private let listing: S3Store.Listing
    private(set) var page = S3Store.Page()
    /// All up to here has been looked at.
    private(set) var after: Bytes
    /// What comes next has the common prefix that was seen last, up to `after`.
    private(set) var isJumping = false

    init(_ listing: S3Store.Listing) {
        (self.listing, after) = (listing, listing.after)
        // Whoever goes on behind a common prefix does not want to see it again.
        if let common = listing.commonPrefix(of: after), common == after { after = S3Store.end(of: common) }
    }

    /// Takes the next name of the leaf.
    mutating func add(_ name: Bytes, _ value: Bytes) throws(WireError) {
        guard name > after else { return }
        guard page.items.count < listing.limit else {
            page.isCut = true
            return
        }
        if let common = listing.commonPrefix(of: name) {
            page.items.append(.prefix(Name(String(common))))
            (after, isJumping) = (S3Store.end(of: common), true)
        } else {
            page.items.append(.object(Name(String(name)), try ObjectEntry(decoding: value)))
            (after, isJumping) = (name, false)
        }
    }
}
