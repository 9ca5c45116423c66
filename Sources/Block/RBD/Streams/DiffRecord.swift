import Wire

/// A record of a diff, as in `rbd export-diff`. First come the snapshots and the size, then the changes in image order,
/// then the end.
public enum DiffRecord: Hashable, Sendable {
    /// The changes begin at this snapshot; without this record, at the creation of the image.
    case from(Name)
    /// The changes lead to this snapshot; without this record, to the image itself at that time.
    case to(Name)
    /// Whether this snapshot is protected against removal.
    case isProtected(Bool)
    /// The size of the image at the end, in bytes.
    case size(UInt64)
    /// This much data follows, in records of `bytes`.
    case data(offset: UInt64, length: UInt64)
    /// The next bytes of the data.
    case bytes(Bytes)
    /// This range reads as zeros now.
    case zeros(offset: UInt64, length: UInt64)
    /// The end of the diff.
    case end
}

/// The formats of a diff.
public enum DiffForm: Sendable {
    /// The format of `rbd export-diff`.
    case alone
    /// The format within an export of format 2, where every record has its length.
    case inExport

    package var banner: Bytes {
        switch self {
        case .alone: Bytes("rbd diff v1\n")
        case .inExport: Bytes("rbd diff v2\n")
        }
    }
}

/// The limits of streams.
enum StreamLimits {
    /// The maximum length of a snapshot name in a stream, in bytes. The limit for images is lower.
    static let maxNameBytes = 4096
    /// The maximum size of an unknown record, which is skipped.
    static let maxUnknownRecordBytes: UInt64 = 1 << 20
    /// The maximum size of a metadata entry in bytes.
    static let maxMetadataBytes: UInt64 = 1 << 20
    /// The maximum number of diffs in one export.
    static let maxDiffs: UInt64 = 1 << 20
}

enum DiffTag {
    static let from = UInt8(ascii: "f")
    static let to = UInt8(ascii: "t")
    static let isProtected = UInt8(ascii: "p")
    static let size = UInt8(ascii: "s")
    static let data = UInt8(ascii: "w")
    static let zeros = UInt8(ascii: "z")
    static let end = UInt8(ascii: "e")
}

extension DiffRecord {
    /// The encoded record. A standalone diff has no field for snapshot protection, so that record encodes as no bytes.
    public func encoded(_ form: DiffForm) -> Bytes {
        if case .bytes(let bytes) = self { return bytes }
        return .encoding(capacity: 32) { writer in
            switch self {
            case .from(let name): Self.writeNameRecord(name, DiffTag.from, form, &writer)
            case .to(let name): Self.writeNameRecord(name, DiffTag.to, form, &writer)
            case .isProtected(let isProtected):
                guard form == .inExport else { return }
                Self.writeRecordHeader(DiffTag.isProtected, 1, form, &writer)
                writer.writeBool(isProtected)
            case .size(let size):
                Self.writeRecordHeader(DiffTag.size, 8, form, &writer)
                writer.writeU64(size)
            case .data(let offset, let length):
                Self.writeRecordHeader(DiffTag.data, 16 + length, form, &writer)
                writer.writeU64(offset)
                writer.writeU64(length)
            case .zeros(let offset, let length):
                Self.writeRecordHeader(DiffTag.zeros, 16, form, &writer)
                writer.writeU64(offset)
                writer.writeU64(length)
            case .bytes: break
            case .end: writer.writeU8(DiffTag.end)
            }
        }
    }

    private static func writeRecordHeader(_ tag: UInt8, _ length: UInt64, _ form: DiffForm, _ writer: inout ByteWriter)
    {
        writer.writeU8(tag)
        if form == .inExport { writer.writeU64(length) }
    }

    private static func writeNameRecord(_ name: Name, _ tag: UInt8, _ form: DiffForm, _ writer: inout ByteWriter) {
        writeRecordHeader(tag, UInt64(name.utf8.count) + 4, form, &writer)
        writer.writeName(name)
    }
}
