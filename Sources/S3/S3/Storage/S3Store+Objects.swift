import Protocol
import RADOS
import S3Format
import Storage
import Wire

/// Objects of buckets.
extension S3Store {
    /// Where the content of an object is.
    package func contentLocation(of key: Name, in bucket: Name) async throws(S3Error) -> ContentLocation? {
        try await bucketReader.object(key, in: try await catalog.bucket(bucket), hasContent: false)?.entry.location
    }

    /// Commits stored content as the newest version of a name. Returns nil if the object no longer matches `expected`.
    /// `isNew` is false if the null version already has this content: then that version is replaced.
    func put(
        _ key: Name, _ content: StoredContent, tag: EntityTag? = nil, _ draft: VersionDraft, in bucket: S3Bucket,
        expecting expected: ExpectedEntry = .any, upload: UInt64? = nil, isNew: Bool = true
    ) async throws(S3Error) -> ObjectEntry? {
        let (name, bucket) = (Bytes(key.text), try await catalog.lookUpAgain(bucket))
        var entry = ObjectEntry(
            modified: clock.now().milliseconds, size: content.size, tag: tag ?? EntityTag(content.digest),
            location: content.location)
        (entry.lock, entry.expires, entry.joined) = (draft.lock, draft.expires, draft.joined)
        (entry.isEncrypted, entry.isNumbered) = (
            draft.details.key != nil, isNew && bucket.record.versioning == .enabled
        )
        if entry.lock.retention == nil, let (mode, days) = bucket.settings.retention {
            entry.lock.retention = Retention(mode, until: entry.modified + days * LifecycleRule.day)
        }
        let inline = draft.key?.cipher(for: nil).seal(content.inlineData, at: 0) ?? content.inlineData
        var concealed = draft.details
        if let key = draft.key { concealed.mapChecksum(key.conceal) }
        let details = concealed.encoded
        let added = try await addVersion(entry, as: key, in: bucket, expecting: expected) {
            .put(name: name, entry: $0, details: details, content: inline, upload: upload)
        }
        if isNew, added != nil { contentTracker.settle(content.location) }
        return added
    }

    /// Hides an object behind a delete marker. Returns nil unless `covered` is still its current version.
    func addDeleteMarker(
        to key: Name, in bucket: S3Bucket, covering covered: ObjectEntry? = nil
    ) async throws(S3Error) -> ObjectEntry? {
        let name = Bytes(key.text)
        var marker = ObjectEntry(markerAt: clock.now().milliseconds)
        marker.isNumbered = bucket.record.versioning == .enabled
        return try await addVersion(marker, as: key, in: bucket, expecting: .any) { marker in
            guard let covered else {
                return .put(name: name, entry: marker, details: .empty, content: .empty, upload: nil)
            }
            return .change(
                name: name, VersionChange(.cover(marker), covered.version, expected: covered.encoded, rank: .newest))
        }
    }

    /// Applies a change that adds `entry`. A numbered version gets a higher stamp than all other versions of the
    /// object.
    private func addVersion(
        _ entry: ObjectEntry, as key: Name, in bucket: S3Bucket, expecting expected: ExpectedEntry,
        _ change: (ObjectEntry) -> IndexShardChange
    ) async throws(S3Error) -> ObjectEntry? {
        var (entry, newest, attempts) = (entry, UInt64(0), 0)
        while true {
            if entry.isNumbered { entry.ownStamp = clock.nextVersionStamp(above: newest) }
            do throws(S3Error) {
                return try await bucketIndex.apply(
                    [change(entry)], at: Bytes(key.text), of: bucket, expecting: expected)
                    ? entry : nil
            } catch {
                attempts += 1
                guard error.refusal == .notNewest, attempts < S3Limits.stampAttempts else { throw error }
                // Skip ahead, past the stamps that other gateways assign meanwhile.
                let lead = UInt64(attempts) << VersionID.randomBits
                newest = try await bucketReader.version(nil, of: key, in: bucket).map { $0.entry.stamp + lead } ?? 0
            }
        }
    }

    /// Changes a version. Returns false if its index entry no longer equals `entry`.
    func changeVersion(
        _ entry: ObjectEntry, of key: Name, in bucket: S3Bucket, _ action: VersionChange.Action,
        rank: VersionChange.Rank = .any, bypassesGovernance: Bool = false
    ) async throws(S3Error) -> Bool {
        let name = Bytes(key.text)
        if action == .remove, bucket.record.versioning == .off, !entry.isNumbered {
            return try await bucketIndex.apply(
                [.remove(name: name)], at: name, of: bucket, expecting: .exactly(entry.encoded))
        }
        let time = try await clock.confirmedTime(reaching: entry.lock.retention?.until ?? 0)
        let change = VersionChange(
            action, entry.version, expected: entry.encoded, rank: rank,
            authority: LockAuthority(time: time, bypassesGovernance: bypassesGovernance))
        return try await bucketIndex.apply([.change(name: name, change)], at: name, of: bucket)
    }

    /// Removes objects from a bucket without versions, whether or not they exist. Returns the failures with their
    /// reasons.
    func remove(_ keys: [Name], in bucket: S3Bucket) async throws(S3Error) -> [(key: Name, reason: S3Error)] {
        var failed: [(key: Name, reason: S3Error)] = []
        for group in bucketIndex.groupsByShard(of: keys, in: bucket) {
            let changes = group.map { IndexShardChange.remove(name: Bytes($0.text)) }
            do throws(S3Error) {
                try await bucketIndex.apply(changes, at: Bytes(group[0].text), of: bucket)
            } catch {
                guard error.code != .noSuchBucket else { throw error }
                failed += group.map { ($0, error) }
            }
        }
        return failed
    }

    /// The parts of an object; nil unless it is multipart.
    func parts(of object: StoredObject) async throws(S3Error) -> [PartSummary]? {
        let entry = object.entry
        guard case .upload(let upload, let attempt) = entry.location else { return nil }
        let parts = try await uploadStore.manifest(ofUpload: upload, attempt).parts.map {
            PartSummary(size: $0.size, checksum: object.key?.reveal($0.checksum) ?? $0.checksum)
        }
        // The last part may be empty, and then is not in the manifest.
        return parts.count < entry.tag.parts ? parts + [PartSummary(size: 0, checksum: "")] : parts
    }

    /// The byte range of a part, and the number of parts if the object is multipart.
    func part(
        _ number: Int, of object: StoredObject
    ) async throws(S3Error) -> (range: Range<UInt64>, count: Int?, checksum: String) {
        let missing = S3Error(.invalidPart, "The requested partnumber is not satisfiable")
        guard let parts = try await parts(of: object) else {
            guard number == 1 else { throw missing }
            return (0..<object.entry.size, nil, "")
        }
        guard parts.indices.contains(number - 1) else { throw missing }
        let (start, part) = (parts[..<(number - 1)].reduce(0) { $0 + $1.size }, parts[number - 1])
        return (start..<start + part.size, parts.count, part.checksum)
    }

    /// The extents of a range of content; empty for inline content.
    func extents(of entry: ObjectEntry, _ range: Range<UInt64>) async throws(S3Error) -> [ContentReader.Extent] {
        switch entry.location {
        case .inline: []
        case .body(let id, let order):
            [
                ContentReader.Extent(
                    body: id, order: order, offset: range.lowerBound, length: range.upperBound - range.lowerBound)
            ]
        case .upload(let number, let attempt):
            Manifest.extents(of: try await uploadStore.manifest(ofUpload: number, attempt), range)
        }
    }

    /// Creates a multipart upload, and returns its number.
    func beginUpload(_ record: UploadRecord, in bucket: S3Bucket) async throws(S3Error) -> UInt64 {
        let number = UInt64.random(in: 1..<1 << 63)
        let name = Bytes(record.key.text)
        let entry = UploadEntry(number: number, startTime: record.startTime)
        // Write the index entry first: an upload object without one would never be removed.
        try await bucketIndex.apply([.begin(name: name, entry)], at: name, of: bucket)
        try await uploadStore.create(number, record)
        return number
    }
}
