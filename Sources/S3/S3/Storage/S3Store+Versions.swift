import Protocol
import S3Format
import Storage
import Wire

/// A version or a delete marker, as a listing finds it.
struct ListedVersion: Sendable {
    var name: Bytes
    var entry: ObjectEntry
    /// Whether its name has no newer version.
    var isLatest: Bool

    /// Decodes an `entry` or a `version` row.
    init(_ row: KeyValue) throws(WireError) {
        isLatest = row.key[0] == IndexShardRow.entry.rawValue
        name = isLatest ? IndexShardRow.name(in: row.key) : try VersionPosition(key: row.key).name
        entry = try ObjectEntry(decoding: row.value)
    }

    var position: VersionPosition { VersionPosition(name, entry.stamp) }
}

extension VersionPosition {
    /// The position before all versions of a name.
    init(before name: Bytes) { self.init(name, .max) }
}

/// Lists of versions.
extension S3Store {
    struct VersionPage: Sendable {
        var versions: [ListedVersion] = []
        var prefixes: [Name] = []
        /// The last item, if more follow. A common prefix has the stamp 0.
        var next: VersionPosition?
    }

    /// The next versions from one shard, and the position to continue after; nil at the end.
    ///
    /// Both kinds of rows are read in one request, so a version is found even while it moves between them.
    func versions(
        after: VersionPosition, prefix: Bytes, count: Int = S3Limits.maxKeysPerRequest, in bucket: Bucket
    ) async throws(S3Error) -> (versions: [ListedVersion], next: VersionPosition?) {
        let (entry, limit) = (IndexShardRow.entry.key(after.name), UInt32(max(2, count)))
        let steps: [ObjectOperation] = [
            .listOmap(
                after: after.stamp == 0 ? entry : Self.predecessor(entry), prefix: IndexShardRow.entry.key(prefix),
                limit: limit),
            .listOmap(after: after.key, prefix: IndexShardRow.version.key(prefix), limit: limit),
        ]
        let answer = try await read(steps, at: max(after.name, prefix), of: bucket)
        var (found, complete): ([ListedVersion], [VersionPosition]) = ([], [])
        try decode("listing bucket \(bucket.name)") { () throws(WireError) in
            for output in answer.outputs {
                let page = try Self.page(output)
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
        if next == nil, let end = answer.range.end, prefix.isEmpty || end < Self.end(of: prefix) {
            next = VersionPosition(before: end)
        }
        return (found, next)
    }

    func hasVersions(_ bucket: Bucket) async throws(S3Error) -> Bool {
        let page = try await listVersions(Listing(limit: 1), after: VersionPosition(before: .empty), in: bucket)
        return !page.versions.isEmpty
    }

    /// The newest version of a name whose entry matches.
    func firstVersion(
        of key: Name, in bucket: Bucket, where matches: (ObjectEntry) -> Bool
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

    func listVersions(_ listing: Listing, after start: VersionPosition, in bucket: Bucket) async throws(S3Error)
        -> VersionPage
    {
        var (page, last, after) = (VersionPage(), start, start)
        guard listing.limit > 0 else { return page }
        if listing.commonPrefix(of: start.name) == start.name {
            after = VersionPosition(after: Self.end(of: start.name))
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
                    (last, after) = (VersionPosition(after: common), VersionPosition(after: Self.end(of: common)))
                } else {
                    page.versions.append(version)
                    (last, after) = (version.position, version.position)
                }
            }
            guard let next else { return page }
            // Read few omap entries after a common prefix, because another large one may follow.
            count = next < after ? S3Limits.keysReadAfterCommonPrefix : min(4 * count, S3Limits.maxKeysPerRequest + 1)
            after = max(after, next)
        }
    }
}
