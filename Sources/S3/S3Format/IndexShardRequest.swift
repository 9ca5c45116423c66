import Storage
import Wire

/// One change to an index shard.
public enum IndexShardChange: Hashable, Sendable {
    /// Adds the newest version of an object, or a delete marker. A null version replaces the previous one. `upload` is
    /// the multipart upload that this completes, if any.
    case put(name: Bytes, entry: ObjectEntry, details: Bytes, content: Bytes, upload: UInt64?)
    /// Removes the current version, if it is the null version.
    case remove(name: Bytes)
    case change(name: Bytes, VersionChange)
    /// Starts a multipart upload.
    case begin(name: Bytes, UploadEntry)
    /// Aborts a multipart upload. Its parts become garbage.
    case abandon(name: Bytes, upload: UInt64)
    /// Removes garbage entries whose content has been removed.
    case forget(keys: [Bytes])
}

/// A multipart upload as listings show it: an omap entry in the shard that will hold the object.
public struct UploadEntry: Hashable, Sendable {
    public var number: UInt64
    /// Milliseconds since 1970.
    public var startTime: UInt64

    public init(number: UInt64, startTime: UInt64) { (self.number, self.startTime) = (number, startTime) }

    /// The omap key, which sorts by object name and then by upload ID.
    public static func key(_ name: Bytes, _ number: UInt64) -> Bytes {
        .encoding(capacity: name.count + 10) { writer in
            writer.writeU8(IndexShardRow.upload.rawValue)
            writer.writeRaw(name)
            writer.writeU8(0)
            writer.writeU64(number.byteSwapped)
        }
    }

    /// Decodes an omap entry into the object name and the upload.
    public static func read(_ row: KeyValue) throws(WireError) -> (name: Bytes, entry: UploadEntry) {
        guard row.key.count >= 10 else { throw WireError("an upload's key of \(row.key.count) bytes") }
        var reader = ByteReader(row.key[row.key.count - 8..<row.key.count])
        let number = try reader.readU64().byteSwapped
        var value = ByteReader(row.value)
        return (row.key[1..<row.key.count - 9], UploadEntry(number: number, startTime: try value.readU64()))
    }

    /// The omap value.
    public var value: Bytes { .encoding(capacity: 8) { $0.writeU64(startTime) } }
}

/// The input of the method `apply` of the object class `s3`. Its changes are applied atomically.
///
/// The method fails with:
/// - ESTALE if the bucket has been created again;
/// - ERANGE if an object belongs to another shard;
/// - EBUSY if an object is moving to another shard;
/// - ENODATA if the upload of a new object was aborted;
/// - ETIMEDOUT if the request is too old;
/// - the errno of a `VersionRefusal`.
///
/// The output is an `IndexShardOutcome`. A resent request has no output; the omap then shows the result.
public struct IndexShardRequest: Hashable, Sendable, WireRecord {
    public static let className = "s3"
    public static let method = "apply"
    /// Removes a bucket with its last shard. Takes the bucket's ID. Fails with ENOTEMPTY while there are objects,
    /// uploads or other shards, and with EBUSY while there is garbage.
    public static let removeMethod = "remove"
    /// Returns the time of the OSD, in decimal milliseconds since 1970.
    public static let clockMethod = "clock"

    /// Milliseconds after which a request is refused, by the OSD's clock. Its sender may have given up, and others may
    /// have changed the same object since.
    public static let lifetime: UInt64 = 30_000

    /// Milliseconds by which a gateway's clock may be ahead of the OSD's. Its requests then live that much longer.
    public static let clockSkew: UInt64 = 10_000

    public var bucket: UniqueID
    /// Milliseconds since 1970.
    public var now: UInt64
    public var changes: [IndexShardChange]

    public init(bucket: UniqueID, now: UInt64, changes: [IndexShardChange]) {
        (self.bucket, self.now, self.changes) = (bucket, now, changes)
    }

    public init(fields: inout Fields<Self>) throws(WireError) {
        try fields.versioned("a request to an index shard")
        bucket = try fields.next(\.bucket)
        now = try fields.next(\.now)
        changes = try fields.next(\.changes, atMost: S3FormatLimits.changes)
    }
}

/// The output of `apply`: the shard's new totals, and the content that the caller should remove.
public struct IndexShardOutcome: Hashable, Sendable, WireRecord {
    public var sums: IndexShardUsage
    public var garbage: [Garbage]

    public init(_ sums: IndexShardUsage, _ garbage: [Garbage]) { (self.sums, self.garbage) = (sums, garbage) }

    public init(fields: inout Fields<Self>) throws(WireError) {
        try fields.versioned("a leaf's answer")
        sums = try fields.next(embedded: \.sums, atMost: 255)
        garbage = try fields.next(\.garbage) { reader throws(WireError) in
            try reader.readArray(atMost: 2 * S3FormatLimits.changes) { r throws(WireError) in
                try Garbage(KeyValue(try r.readBytes(atMost: 64), try r.readBytes(atMost: 64)))
            }
        } write: { writer, garbage in
            writer.writeArray(garbage.map(\.row)) { w, row in
                w.writeBytes(row.key)
                w.writeBytes(row.value)
            }
        }
    }
}

/// The input of the method `reshape`, which changes a shard's range as omap entries are added or removed. It fails with
/// ECANCELED if the range is no longer `old`.
public struct IndexShardReshape: Hashable, Sendable, WireRecord {
    public static let method = "reshape"

    public var old: IndexShardRange
    public var new: IndexShardRange
    /// The totals of the omap entries that other steps of the same request add.
    public var arriving = IndexShardUsage()
    /// The totals of the removed omap entries, which are all those from the new end on.
    public var leaving = IndexShardUsage()
    /// False for a request from an older gateway, which would not copy the rows of versions.
    public private(set) var knowsVersions = true

    public init(_ old: IndexShardRange, to new: IndexShardRange) { (self.old, self.new) = (old, new) }

    public init(fields: inout Fields<Self>) throws(WireError) {
        let version = try fields.versioned("another range of an index shard", supported: 2) { _ in .skippable(2) }
        old = try fields.next(embedded: \.old, atMost: 8192)
        new = try fields.next(embedded: \.new, atMost: 8192)
        arriving = try fields.next(embedded: \.arriving, atMost: 8192)
        leaving = try fields.next(embedded: \.leaving, atMost: 8192)
        knowsVersions = version >= 2
    }
}

extension IndexShardChange: WireValue {
    private static func name(_ reader: inout ByteReader) throws(WireError) -> Bytes {
        let name = try reader.readBytes(atMost: S3FormatLimits.name)
        guard !name.isEmpty else { throw WireError("an object without a name") }
        return name
    }

    public init(from reader: inout ByteReader) throws(WireError) {
        switch try reader.readU8() {
        case 1:
            self = .put(
                name: try Self.name(&reader),
                entry: try ObjectEntry(decoding: try reader.readBytes(atMost: S3FormatLimits.entry)),
                details: try reader.readBytes(atMost: S3FormatLimits.details),
                content: try reader.readBytes(atMost: S3FormatLimits.content + Int(S3FormatLimits.segmentTag)),
                upload: try reader.readOptional { r throws(WireError) in try r.readU64() })
        case 2: self = .remove(name: try Self.name(&reader))
        case 3:
            let name = try Self.name(&reader)
            self = .begin(name: name, UploadEntry(number: try reader.readU64(), startTime: try reader.readU64()))
        case 4: self = .abandon(name: try Self.name(&reader), upload: try reader.readU64())
        case 5:
            self = .forget(
                keys: try reader.readArray(atMost: S3FormatLimits.changes) { r throws(WireError) in
                    try r.readBytes(atMost: 64)
                })
        case 6: self = .change(name: try Self.name(&reader), try VersionChange(from: &reader))
        case let other: throw WireError("unknown change \(other) of an index shard")
        }
    }

    public func encode(into writer: inout ByteWriter) {
        switch self {
        case .put(let name, let entry, let details, let content, let upload):
            writer.writeU8(1)
            writer.writeBytes(name)
            writer.writeBytes(entry.encoded)
            writer.writeBytes(details)
            writer.writeBytes(content)
            writer.writeOptional(upload) { $0.writeU64($1) }
        case .remove(let name):
            writer.writeU8(2)
            writer.writeBytes(name)
        case .begin(let name, let upload):
            writer.writeU8(3)
            writer.writeBytes(name)
            writer.writeU64(upload.number)
            writer.writeU64(upload.startTime)
        case .abandon(let name, let upload):
            writer.writeU8(4)
            writer.writeBytes(name)
            writer.writeU64(upload)
        case .forget(let keys):
            writer.writeU8(5)
            writer.writeArray(keys) { $0.writeBytes($1) }
        case .change(let name, let change):
            writer.writeU8(6)
            writer.writeBytes(name)
            change.encode(into: &writer)
        }
    }

    /// Whether the change uses more space than it frees, ignoring garbage.
    public var needsCapacity: Bool {
        switch self {
        case .put(_, let entry, _, _, _): !entry.isMarker
        case .change(_, let change): if case .describe = change.action { true } else { false }
        case .begin: true
        case .remove, .abandon, .forget: false
        }
    }

    /// The approximate encoded size in bytes.
    public var size: Int {
        switch self {
        case .put(let name, _, let details, let content, _): name.count + details.count + content.count + 128
        case .remove(let name), .begin(let name, _), .abandon(let name, _): name.count + 32
        case .forget(let keys): 48 * keys.count
        case .change(let name, let change):
            if case .describe(let details) = change.action {
                name.count + details.count + 160
            } else {
                name.count + 256
            }
        }
    }

    /// The name of the affected object, if any.
    public var name: Bytes? {
        switch self {
        case .put(let name, _, _, _, _), .remove(let name), .begin(let name, _), .abandon(let name, _),
            .change(let name, _):
            name
        case .forget: nil
        }
    }
}
