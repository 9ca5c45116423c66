import S3Format
import Wire

/// Reads large objects, whose content is in other objects. The reader needs the permission for each segment.
extension S3Call {
    /// The object with the size and ETag of its segments, if it has any.
    func resolveSegments(_ object: StoredObject, in bucket: S3Bucket, hasContent: Bool) async throws(S3Error)
        -> StoredObject
    {
        var object = object
        let owner = bucket.record.owner
        if object.entry.joined != nil {
            object.segments = hasContent ? try Segment.parseSegments(in: try await manifest(of: object)) : []
        } else if let prefix = object.details.segmentPrefix {
            object.segments = try await segments(under: prefix, of: owner)
            object.entry.joined = try object.segments?.combinedSizeAndETag()
        }
        object.entry = object.entry.presented
        // Refuse before the first byte is sent.
        var checked: S3Bucket?
        for segment in object.segments ?? [] where hasContent {
            if checked?.name != segment.bucket { checked = try await segmentBucket(segment.bucket, of: owner) }
            guard let checked, checked.settings.policy?.needsObjectTags != true else { continue }
            guard isAllowed(Access(.getObject, segment.key), in: checked) else { throw .denied }
        }
        return object
    }

    /// The manifest of an unlocked static large object.
    func manifest(of object: StoredObject) async throws(S3Error) -> Bytes {
        let source = try await store.content(of: object, 0..<object.entry.size)
        return try await RequestBody(copying: source, length: object.entry.size).document(within: store.memory)
    }

    private func segments(under prefix: String, of owner: Name) async throws(S3Error) -> [Segment] {
        let resource = Resource(path: "/" + (PercentCoding.decode(prefix) ?? ""), bucketOfHost: nil)
        var (listing, segments) = (ListingQuery(), [Segment]())
        listing.prefix = resource.key ?? ""
        let bucket = try await segmentBucket(resource.bucket ?? "", of: owner)
        try await authorize(Access(listing: listing.prefix), in: bucket)
        while true {
            let page = try await store.bucketReader.list(listing, in: bucket)
            for case .object(let name, let entry) in page.items { segments.append(Segment(bucket.name, name, entry)) }
            guard segments.count <= S3Limits.maxSegments else {
                throw S3Error(.segmentConflict, "A large object has at most \(S3Limits.maxSegments) segments")
            }
            guard page.isTruncated, let last = page.items.last else { return segments }
            listing.after = Bytes(last.name.text)
        }
    }

    /// Looks up the bucket of a segment, which must belong to `owner`. The container may have been removed, and another
    /// user may have taken its name.
    private func segmentBucket(_ name: Name, of owner: Name) async throws(S3Error) -> S3Bucket {
        do throws(S3Error) {
            let bucket = try await lookUpBucket(name)
            if bucket.record.owner == owner { return bucket }
        } catch {
            guard error.code == .noSuchBucket else { throw error }
        }
        throw S3Error(.segmentConflict, "The container \(name) of the segments is missing")
    }

    /// A range of an opened object.
    func content(of object: StoredObject, _ range: Range<UInt64>, depth: Int = 0) async throws(S3Error)
        -> any ContentSource
    {
        guard let segments = object.segments else { return try await store.content(of: object, range) }
        guard depth < S3Limits.maxManifestDepth else {
            throw S3Error(.segmentConflict, "Manifests are nested more than \(S3Limits.maxManifestDepth) deep")
        }
        return SegmentReader(segments, range) { [self] segment, range throws(S3Error) in
            try await content(of: try await open(segment), range, depth: depth + 1)
        }
    }

    private func open(_ segment: Segment) async throws(S3Error) -> StoredObject {
        let bucket = try await self.lookUpBucket(segment.bucket)
        let found = try await store.bucketReader.object(segment.key, in: bucket)
        guard isAllowed(Access(.getObject, segment.key), in: bucket, tags: found?.details.tags ?? []) else {
            throw .denied
        }
        guard let found, found.entry.presented.tag.digest == segment.digest, found.entry.presented.size == segment.size
        else {
            throw S3Error(.segmentConflict, "The segment \(segment.path) is missing, or has changed")
        }
        let object = try store.masterKeys.unlock(found, clientKey: nil)
        return object.entry.joined == nil ? object : try await resolveSegments(object, in: bucket, hasContent: true)
    }
}

/// Reads segments one after the other. Used by one task at a time.
private final class SegmentReader: ContentSource, @unchecked Sendable {
    typealias SourceFactory = @Sendable (Segment, Range<UInt64>) async throws(S3Error) -> any ContentSource

    private var rest: ArraySlice<Segment>
    /// The offset of the first remaining segment.
    private var offset: UInt64 = 0
    private let range: Range<UInt64>
    private let open: SourceFactory
    private var current: (any ContentSource)?

    init(_ segments: [Segment], _ range: Range<UInt64>, open: @escaping SourceFactory) {
        (rest, self.range, self.open) = (segments[...], range, open)
    }

    func next() async throws(S3Error) -> Bytes? {
        while true {
            if let bytes = try await current?.next() { return bytes }
            guard offset < range.upperBound, let segment = rest.popFirst() else { return nil }
            let part = range.clamped(to: offset..<offset + segment.size)
            current = part.isEmpty ? nil : try await open(segment, part.lowerBound - offset..<part.upperBound - offset)
            offset += segment.size
        }
    }
}
