import Protocol
import RADOS
import S3Format
import Storage
import Wire

extension Manifest {
    /// The extents for a range of the whole object.
    static func extents(of manifest: Manifest, _ range: Range<UInt64>) -> [ContentReader.Extent] {
        var start: UInt64 = 0
        return manifest.parts.compactMap { part in
            defer { start += part.size }
            let (first, end) = (max(range.lowerBound, start), min(range.upperBound, start + part.size))
            guard first < end else { return nil }
            return ContentReader.Extent(
                body: part.body, order: part.order, offset: first - start, length: end - first)
        }
    }
}

/// Multipart uploads.
extension S3Store {
    /// The parts of an object.
    func manifest(ofUpload number: UInt64, _ attempt: UInt32) async throws(S3Error) -> Manifest {
        let place = ManifestKey(upload: number, attempt: attempt)
        if let known = manifests.value(of: place, at: uptime()) { return known }
        let what = "reading the parts of an object"
        let step = ObjectOperation.getOmap(keys: [Manifest.key(attempt)])
        guard let output = try await perform([step], on: UploadRecord.object(number), unless: [Errno.noEntry], what)
        else { throw ContentReader.removedError }
        let manifest = try decode(what) { () throws(WireError) in
            var reader = ByteReader(output[0])
            return try reader.readArray(atMost: 1) { r throws(WireError) in
                try Manifest(decoding: try KeyValue(from: &r).value)
            }.first
        }
        guard let manifest else { throw ContentReader.removedError }
        manifests.keep(manifest, for: place, at: uptime())
        return manifest
    }

    struct ManifestKey: Hashable, Sendable {
        var upload: UInt64
        var attempt: UInt32
    }

    /// Removes an upload with all its parts, including replaced ones. Returns true if nothing is left.
    func removeUpload(_ number: UInt64) async -> Bool {
        let object = UploadRecord.object(number)
        let what = "removing an upload"
        do throws(S3Error) {
            // New parts are refused from now on, so the omap entries below are complete.
            let close = ObjectOperation.setAttribute(name: UploadRecord.closed, value: Bytes("1"))
            let closing: [ObjectOperation] = [.tryWhenFull, .assertExists, close]
            guard try await perform(closing, on: object, unless: [Errno.noEntry], what) != nil else { return true }
            var contents: Set<Garbage> = []
            for row in try await rows(of: object, prefix: .empty, what) {
                try decode(what) { () throws(WireError) in
                    switch row.key[0] {
                    case UInt8(ascii: "p"):
                        let part = try PartRecord(decoding: row.value)
                        contents.insert(Garbage(due: 0, location: part.location, size: part.size))
                    case UInt8(ascii: "m"):
                        for part in try Manifest(decoding: row.value).parts {
                            let place = ContentLocation.body(part.body, order: part.order)
                            contents.insert(Garbage(due: 0, location: place, size: part.size))
                        }
                    case IndexShardRow.garbage.rawValue:
                        let garbage = try Garbage(row)
                        contents.insert(Garbage(due: 0, location: garbage.location, size: garbage.size))
                    default: break
                    }
                }
            }
            guard await remove(Array(contents)).count == contents.count else { return false }
            _ = try await perform([.remove], on: object, unless: [Errno.noEntry], what)
            return true
        } catch {
            report("an abandoned upload cannot be removed yet: \(error)")
            return false
        }
    }

    /// Aborts all uploads of a bucket that is being removed. Returns false if there are none.
    func abandonUploads(of bucket: Bucket) async throws(S3Error) -> Bool {
        let uploads = try await uploads(of: bucket, after: .empty, prefix: "", limit: S3Limits.maxKeysPerRequest).found
        for (name, upload) in uploads {
            try await apply([.abandon(name: name, upload: upload.number)], at: name, of: bucket)
        }
        return !uploads.isEmpty
    }

    /// Whether the bucket index lists the upload. After a gateway crash, the index entry may be all that exists.
    func isListed(_ upload: UInt64, of name: Bytes, in bucket: Bucket) async throws(S3Error) -> Bool {
        let answer = try await read([.getOmap(keys: [UploadEntry.key(name, upload)])], at: name, of: bucket)
        return try decode("reading an upload") { () throws(WireError) in
            var reader = ByteReader(answer.outputs[0])
            return try reader.readU32() > 0
        }
    }

    /// A page of a list of uploads. An item without an upload is a common prefix.
    func uploads(
        of bucket: Bucket, _ listing: Listing, afterUpload: UInt64?
    ) async throws(S3Error) -> (items: [(name: Bytes, upload: UploadEntry?)], isTruncated: Bool) {
        var items: [(name: Bytes, upload: UploadEntry?)] = []
        var after = listing.after.isEmpty ? .empty : UploadEntry.key(listing.after, afterUpload ?? .max)
        if listing.commonPrefix(of: listing.after) == listing.after {
            after = IndexShardRow.upload.key(Self.end(of: listing.after))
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
                    common.map { IndexShardRow.upload.key(Self.end(of: $0)) } ?? UploadEntry.key(name, upload.number)
            }
            guard hasMore else { return (items, false) }
        }
    }

    /// The uploads after the omap key `after`, and whether there are more.
    func uploads(
        of bucket: Bucket, after: Bytes, prefix: Name, limit: Int
    ) async throws(S3Error) -> (found: [(name: Bytes, entry: UploadEntry)], hasMore: Bool) {
        let what = "listing uploads of bucket \(bucket.name)"
        let prefix = Bytes(prefix.text)
        var found: [(name: Bytes, entry: UploadEntry)] = []
        var (after, place) = (after, max(IndexShardRow.name(in: after), prefix))
        while found.count <= limit {
            let step = ObjectOperation.listOmap(
                after: after, prefix: IndexShardRow.upload.key(prefix), limit: UInt32(limit + 1 - found.count))
            let answer = try await read([step], at: place, of: bucket)
            let page = try decode(what) { () throws(WireError) in
                let page = try Self.page(answer.outputs[0])
                found += try page.rows.map { row throws(WireError) in try UploadEntry.read(row) }
                return page
            }
            if page.hasMore { break }
            // The next shard may be merged into this one before it is read.
            after = page.rows.last?.key ?? after
            guard let end = answer.range.end, prefix.isEmpty || end < Self.end(of: prefix) else { break }
            place = end
        }
        return (Array(found.prefix(limit)), found.count > limit)
    }
}
