import Protocol
import S3Format
import Storage
import Wire

/// An upload that accepts parts.
struct OpenUpload: Sendable {
    var number: UInt64
    var record: UploadRecord
}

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

/// Reads and writes the RADOS objects of multipart uploads, which list their parts and manifests. A manifest never
/// changes, so manifests are cached.
final class UploadStore: Sendable {
    private struct ManifestKey: Hashable, Sendable {
        var upload: UInt64
        var attempt: UInt32
    }

    private let index: IndexPool
    private let clock: GatewayClock

    private let manifests = ExpiringCache<ManifestKey, Manifest>(limit: S3Limits.cachedManifests)

    init(index: IndexPool, clock: GatewayClock) {
        self.index = index
        self.clock = clock
    }

    func create(_ number: UInt64, _ record: UploadRecord) async throws(S3Error) {
        let steps: [ObjectOperation] = [
            .create(exclusive: true), .setAttribute(name: UploadRecord.attribute, value: record.encoded),
        ]
        _ = try await index.perform(steps, on: UploadRecord.object(number), "beginning an upload")
    }

    /// Throws NoSuchUpload unless the upload is for this key and still accepts parts.
    func upload(_ number: UInt64, of key: Name, in bucket: UniqueID) async throws(S3Error) -> OpenUpload {
        let what = "reading an upload"
        let steps: [ObjectOperation] = [
            .getAttribute(name: UploadRecord.attribute),
            .compareAttribute(name: UploadRecord.closed, .equal, value: .bytes(.empty)),
        ]
        guard
            let output = try await index.perform(
                steps, on: UploadRecord.object(number), unless: [Errno.noEntry, Errno.noData, Errno.canceled], what)
        else { throw .noSuchUpload }
        let record = try decode(what) { () throws(WireError) in try UploadRecord(decoding: output[0]) }
        guard record.bucket == bucket, record.key == key else { throw .noSuchUpload }
        return OpenUpload(number: number, record: record)
    }

    /// Records a stored part, replacing any part with the same number. The old part is kept as garbage, because a late
    /// request may replace a part that a completion is using.
    func addPart(_ part: PartRecord, as number: UInt16, of upload: OpenUpload) async throws(S3Error) {
        let (object, key, what) = (UploadRecord.object(upload.number), PartRecord.key(number), "entering a part")
        while true {
            let old = try await row(ofPart: number, of: upload.number)
            var rows = [KeyValue(key, part.encoded)]
            if let old {
                let record = try decode(what) { () throws(WireError) in try PartRecord(decoding: old) }
                if record.location != .inline {
                    rows.append(
                        Garbage(due: clock.now().milliseconds, location: record.location, size: record.size).row)
                }
            }
            let steps: [ObjectOperation] = [
                .assertExists, .compareAttribute(name: UploadRecord.closed, .equal, value: .bytes(.empty)),
                .compareOmap(key: key, expected: old), .setOmap(entries: rows),
            ]
            if try await index.perform(steps, on: object, unless: [Errno.noEntry, Errno.canceled], what) != nil {
                return
            }
            // Another part with this number has arrived, or the upload has ended.
            _ = try await self.upload(upload.number, of: upload.record.key, in: upload.record.bucket)
        }
    }

    /// The encoded record of a part; nil if the upload has no such part.
    func row(ofPart number: UInt16, of upload: UInt64) async throws(S3Error) -> Bytes? {
        let (step, what) = (ObjectOperation.getOmap(keys: [PartRecord.key(number)]), "reading a part")
        guard
            let output = try await index.perform([step], on: UploadRecord.object(upload), unless: [Errno.noEntry], what)
        else { throw .noSuchUpload }
        return try decode(what) { () throws(WireError) in
            var reader = ByteReader(output[0])
            return try reader.readArray(atMost: 1) { r throws(WireError) in try KeyValue(from: &r) }.first?.value
        }
    }

    /// The parts that an upload has, by number.
    func parts(of upload: UInt64) async throws(S3Error) -> [(number: UInt16, part: PartRecord)] {
        let what = "listing parts"
        return try await index.rows(of: UploadRecord.object(upload), prefix: PartRecord.prefix, what).map {
            row throws(S3Error) in
            try decode(what) { () throws(WireError) in
                (try PartRecord.number(in: row.key), try PartRecord(decoding: row.value))
            }
        }
    }

    /// Stores the manifest of these parts, and returns the number of this attempt. Returns nil if a part was replaced
    /// before the manifest was stored. In that case, `removeReplacedParts` might have missed the manifest and deleted
    /// the part.
    func storeManifest(_ selected: [(number: UInt16, part: PartRecord)], of upload: UInt64) async throws(S3Error)
        -> UInt32?
    {
        let manifest = Manifest(
            selected.compactMap { number, part in
                guard case .body(let body, let order) = part.location else { return nil }
                return Manifest.Part(number: number, size: part.size, body: body, order: order, checksum: part.checksum)
            })
        let attempt = UInt32.random(in: 1 ... .max)
        let steps: [ObjectOperation] = [
            .assertExists, .setOmap(entries: [KeyValue(Manifest.key(attempt), manifest.encoded)]),
        ]
        guard
            try await index.perform(
                steps, on: UploadRecord.object(upload), unless: [Errno.noEntry], "completing an upload")
                != nil
        else { throw .noSuchUpload }
        let present = Set(try await parts(of: upload).map(\.part.location))
        return selected.allSatisfy { present.contains($0.part.location) } ? attempt : nil
    }

    /// The bodies in the manifests of all attempts to complete an upload.
    func bodiesInManifests(of upload: UInt64) async throws(S3Error) -> Set<BodyID> {
        let what = "reading the parts of an object"
        var bodies: Set<BodyID> = []
        for row in try await index.rows(of: UploadRecord.object(upload), prefix: Manifest.prefix, what) {
            let manifest = try decode(what) { () throws(WireError) in try Manifest(decoding: row.value) }
            bodies.formUnion(manifest.parts.map(\.body))
        }
        return bodies
    }

    /// The parts of an object.
    func manifest(ofUpload number: UInt64, _ attempt: UInt32) async throws(S3Error) -> Manifest {
        let cacheKey = ManifestKey(upload: number, attempt: attempt)
        if let known = manifests.value(of: cacheKey, at: clock.uptime()) { return known }
        let what = "reading the parts of an object"
        let step = ObjectOperation.getOmap(keys: [Manifest.key(attempt)])
        guard
            let output = try await index.perform([step], on: UploadRecord.object(number), unless: [Errno.noEntry], what)
        else { throw ContentReader.removedError }
        let manifest = try decode(what) { () throws(WireError) in
            var reader = ByteReader(output[0])
            return try reader.readArray(atMost: 1) { r throws(WireError) in
                try Manifest(decoding: try KeyValue(from: &r).value)
            }.first
        }
        guard let manifest else { throw ContentReader.removedError }
        manifests.insert(manifest, for: cacheKey, at: clock.uptime())
        return manifest
    }
}
