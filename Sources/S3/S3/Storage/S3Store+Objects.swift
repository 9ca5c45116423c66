import Protocol
import RADOS
import S3Format
import Storage
import Wire

/// The size and checksum of an object's part.
struct PartSum: Sendable {
    var size: UInt64
    /// Empty if the part has no checksum.
    var checksum: String
}

/// What a new version gets beside its content.
struct ObjectDraft: Sendable {
    var details = ObjectDetails()
    var lock = ObjectLock()
    /// When it stops being the current one, in milliseconds since 1970.
    var expires: UInt64?
    var joined: ObjectEntry.Joined?
    /// Encrypts the content. `details` has it in wrapped form.
    var key: ObjectKey?
}

extension ObjectEntry {
    /// Whether clients see an object when this is its newest version.
    func isVisible(at now: S3Timestamp) -> Bool { !isMarker && expires ?? .max > now.milliseconds }

    /// The entry with the size and ETag that clients see.
    var presented: ObjectEntry {
        guard let joined else { return self }
        var entry = self
        (entry.size, entry.tag) = (joined.size, joined.tag)
        return entry
    }
}

/// Objects of buckets.
extension S3Store {
    /// An object as read from the bucket index.
    struct Object: Sendable {
        var entry: ObjectEntry
        /// The encoded entry, which a later change compares to detect a replacement.
        var row: Bytes
        var details: ObjectDetails
        /// The content, if it is stored in the index shard.
        var inlineData: Bytes
        /// Set once the object is unlocked, if it is encrypted.
        var key: ObjectKey?
        /// Set once a large object is joined. `entry` then has their size and ETag.
        var segments: [Segment]?

        /// Whether its content is in other objects.
        var isManifest: Bool { entry.joined != nil || details.segmentPrefix != nil }
    }

    static let noSuchKey = S3Error(.noSuchKey, "The specified key does not exist.")

    /// The current version of an object; nil if clients see none.
    func object(_ key: Name, in bucket: Bucket, hasContent: Bool = true) async throws(S3Error) -> Object? {
        try await version(nil, of: key, in: bucket, hasContent: hasContent).flatMap {
            $0.entry.isVisible(at: now()) ? $0 : nil
        }
    }

    /// A version, or for nil the newest one. It may be a delete marker, or have expired.
    func version(
        _ id: VersionID?, of key: Name, in bucket: Bucket, hasContent: Bool = false
    ) async throws(S3Error) -> Object? {
        let (name, what) = (Bytes(key.text), "reading object \(key)")
        func object(_ row: Bytes, _ details: Bytes?, _ content: Bytes?) throws(WireError) -> Object {
            Object(
                entry: try ObjectEntry(decoding: row), row: row,
                details: try ObjectDetails(decoding: details ?? .empty),
                inlineData: content ?? .empty)
        }
        if bucket.record.versioning == .off {
            let rows: [IndexShardRow] = hasContent ? [.entry, .details, .content] : [.entry, .details]
            let answer = try await read([.getOmap(keys: rows.map { $0.key(name) })], at: name, of: bucket)
            let current = try decode(what) { () throws(WireError) -> Object? in
                let found = try Self.rows(in: answer.outputs[0])
                func value(_ row: IndexShardRow) -> Bytes? { found.first { $0.key[0] == row.rawValue }?.value }
                guard let row = value(.entry) else { return nil }
                return try object(row, value(.details), value(.content))
            }
            // Versioning may have been enabled a moment ago.
            guard current?.entry.isNumbered == true else { return id ?? .null == .null ? current : nil }
        }
        let lookup = VersionLookup(name, id, wantsContent: hasContent)
        let call = ClassCall(IndexShardRequest.className, VersionLookup.method, input: lookup.encoded, changes: false)
        let answer = try await read([.call(call)], at: name, of: bucket)
        return try decode(what) { () throws(WireError) in
            var reader = ByteReader(answer.outputs[0])
            let parts = try reader.readArray(atMost: 3) { r throws(WireError) in
                try r.readBytes(atMost: S3FormatLimits.details)
            }
            return parts.count == 3 ? try object(parts[0], parts[1], parts[2]) : nil
        }
    }

    /// Where the content of an object is.
    package func contentLocation(of key: Name, in bucket: Name) async throws(S3Error) -> ContentLocation? {
        try await object(key, in: try await self.bucket(bucket), hasContent: false)?.entry.location
    }

    /// Commits stored content as the newest version of a name. Returns nil if the object no longer matches `expected`.
    /// `isNew` is false if the null version already has this content: then that version is replaced.
    func put(
        _ key: Name, _ content: StoredContent, tag: EntityTag? = nil, _ draft: ObjectDraft, in bucket: Bucket,
        expecting expected: ExpectedEntry = .any, upload: UInt64? = nil, isNew: Bool = true
    ) async throws(S3Error) -> ObjectEntry? {
        let (name, bucket) = (Bytes(key.text), try await refreshed(bucket))
        var entry = ObjectEntry(
            modified: now().milliseconds, size: content.size, tag: tag ?? EntityTag(content.digest),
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
        let added = try await add(entry, as: key, in: bucket, expecting: expected) {
            .put(name: name, entry: $0, details: details, content: inline, upload: upload)
        }
        if isNew, added != nil { settle(content.location) }
        return added
    }

    /// Hides an object behind a delete marker. Returns nil unless `covered` is still its current version.
    func addMarker(
        to key: Name, in bucket: Bucket, covering covered: ObjectEntry? = nil
    ) async throws(S3Error) -> ObjectEntry? {
        let name = Bytes(key.text)
        var marker = ObjectEntry(markerAt: now().milliseconds)
        marker.isNumbered = bucket.record.versioning == .enabled
        return try await add(marker, as: key, in: bucket, expecting: .any) { marker in
            guard let covered else {
                return .put(name: name, entry: marker, details: .empty, content: .empty, upload: nil)
            }
            return .change(
                name: name, VersionChange(.cover(marker), covered.version, expected: covered.encoded, rank: .newest))
        }
    }

    /// Applies a change that adds `entry`. A numbered version gets a stamp above those of its name.
    private func add(
        _ entry: ObjectEntry, as key: Name, in bucket: Bucket, expecting expected: ExpectedEntry,
        _ change: (ObjectEntry) -> IndexShardChange
    ) async throws(S3Error) -> ObjectEntry? {
        var (entry, newest, attempts) = (entry, UInt64(0), 0)
        while true {
            if entry.isNumbered { entry.ownStamp = stamp(above: newest) }
            do throws(S3Error) {
                return try await apply([change(entry)], at: Bytes(key.text), of: bucket, expecting: expected)
                    ? entry : nil
            } catch {
                attempts += 1
                guard error.refusal == .notNewest, attempts < S3Limits.stampAttempts else { throw error }
                // Leave room for the versions that other gateways add meanwhile.
                let lead = UInt64(attempts) << VersionID.randomBits
                newest = try await version(nil, of: key, in: bucket).map { $0.entry.stamp + lead } ?? 0
            }
        }
    }

    /// The stamps of a gateway only grow, so that the changes of a batch do not refuse each other.
    private func stamp(above other: UInt64) -> UInt64 {
        let random = UInt64.random(in: 1..<1 << (VersionID.randomBits - 1))
        let time = now().milliseconds << VersionID.randomBits
        return lastStamp.withLock { last in
            if last > max(time, other) + S3Limits.clockTolerance << VersionID.randomBits { last = 0 }
            last = max(max(time, other) + random, last + 1 + random % 256)
            return last
        }
    }

    /// Changes a version. Returns false if it is no longer as in `entry`.
    func change(
        _ entry: ObjectEntry, of key: Name, in bucket: Bucket, _ action: VersionChange.Action,
        rank: VersionChange.Rank = .any, bypassesGovernance: Bool = false
    ) async throws(S3Error) -> Bool {
        let name = Bytes(key.text)
        if action == .remove, bucket.record.versioning == .off, !entry.isNumbered {
            return try await apply([.remove(name: name)], at: name, of: bucket, expecting: .exactly(entry.encoded))
        }
        let time = try await confirmedTime(reaching: entry.lock.retention?.until ?? 0)
        let change = VersionChange(
            action, entry.version, expected: entry.encoded, rank: rank,
            authority: LockAuthority(time: time, bypassesGovernance: bypassesGovernance))
        return try await apply([.change(name: name, change)], at: name, of: bucket)
    }

    /// Removes objects from a bucket without versions, whether or not they exist. Returns the failures with their reasons.
    func remove(_ keys: [Name], in bucket: Bucket) async throws(S3Error) -> [(key: Name, reason: S3Error)] {
        var failed: [(key: Name, reason: S3Error)] = []
        for group in groups(of: keys, in: bucket) {
            let changes = group.map { IndexShardChange.remove(name: Bytes($0.text)) }
            do throws(S3Error) {
                try await apply(changes, at: Bytes(group[0].text), of: bucket)
            } catch {
                guard error.code != .noSuchBucket else { throw error }
                failed += group.map { ($0, error) }
            }
        }
        return failed
    }

    /// Groups names by their probable shard, for one request each.
    private func groups(of keys: [Name], in bucket: Bucket) -> [[Name]] {
        var groups: [IndexShardID: [Name]] = [:]
        for key in keys {
            groups[shardMaps.shardID(of: Bytes(key.text), in: bucket.record.id), default: []].append(key)
        }
        return groups.sorted { $0.key < $1.key }.map(\.value)
    }

    /// The parts of an object; nil unless it is multipart.
    func parts(of object: Object) async throws(S3Error) -> [PartSum]? {
        let entry = object.entry
        guard case .upload(let upload, let attempt) = entry.location else { return nil }
        let parts = try await manifest(ofUpload: upload, attempt).parts.map {
            PartSum(size: $0.size, checksum: object.key?.reveal($0.checksum) ?? $0.checksum)
        }
        // The last part may be empty, and then is not in the manifest.
        return parts.count < entry.tag.parts ? parts + [PartSum(size: 0, checksum: "")] : parts
    }

    /// The byte range of a part, and the number of parts if the object is multipart.
    func part(
        _ number: Int, of object: Object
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
            Manifest.extents(of: try await manifest(ofUpload: number, attempt), range)
        }
    }
}
