import Wire

/// A part of an export of format 2: the properties of the image, then the changes from one snapshot to the next, oldest
/// first. The last changes lead to the image itself at that time.
public enum ExportRecord: Hashable, Sendable {
    /// The base-2 logarithm of the object size.
    case order(UInt64)
    /// RBD's feature bits.
    case features(UInt64)
    /// The stripe unit of the image.
    case stripeUnit(UInt64)
    /// How many objects the image was striped over.
    case stripeCount(UInt64)
    /// An entry of the image's metadata.
    case metadata(key: Name, value: Bytes)
    /// This many diffs follow.
    case diffs(UInt64)
    /// A record of one of the diffs.
    case diff(DiffRecord)
    /// The end of the export.
    case end
}

private enum ExportTag {
    static let order = UInt8(ascii: "O")
    static let features = UInt8(ascii: "T")
    static let stripeUnit = UInt8(ascii: "U")
    static let stripeCount = UInt8(ascii: "C")
    static let metadata = UInt8(ascii: "M")
    static let end = UInt8(ascii: "E")
    static let banner = Bytes("rbd image v2\n")
    static let diffs = Bytes("rbd image diffs v2\n")
}

extension ExportRecord {
    /// The banner at the start of a format 2 export.
    public static let banner = ExportTag.banner

    /// The encoded record.
    public var encoded: Bytes {
        switch self {
        case .order(let value): Self.encodeNumberRecord(ExportTag.order, value)
        case .features(let value): Self.encodeNumberRecord(ExportTag.features, value)
        case .stripeUnit(let value): Self.encodeNumberRecord(ExportTag.stripeUnit, value)
        case .stripeCount(let value): Self.encodeNumberRecord(ExportTag.stripeCount, value)
        case .metadata(let key, let value):
            .encoding { writer in
                writer.writeU8(ExportTag.metadata)
                writer.writeU64(UInt64(key.utf8.count + value.count + 8))
                writer.writeName(key)
                writer.writeBytes(value)
            }
        case .diffs(let count):
            .encoding { writer in
                writer.writeU8(ExportTag.end)
                writer.writeRaw(ExportTag.diffs)
                writer.writeU64(count)
            }
        case .diff(let record): record.encoded(.inExport)
        case .end: .empty
        }
    }

    private static func encodeNumberRecord(_ tag: UInt8, _ value: UInt64) -> Bytes {
        .encoding(capacity: 17) { writer in
            writer.writeU8(tag)
            writer.writeU64(8)
            writer.writeU64(value)
        }
    }
}

/// Decodes an export of format 2 from a stream that arrives in pieces. A state machine without I/O.
public struct ExportDecoder: Sendable {
    private enum Phase {
        case banner, image, diffs
        case diff(DiffDecoder, left: UInt64)
        case ended
    }

    private var phase = Phase.banner

    public init() {}

    /// The next record; nil when more of the stream must arrive first. Throws an error that says what is wrong with the
    /// stream, and where.
    public mutating func next(from input: inout StreamInput) throws(WireError) -> ExportRecord? {
        while true {
            switch phase {
            case .ended: return .end
            case .banner:
                let seen = input.peek(min(input.count, ExportTag.banner.count)) ?? .empty
                guard seen == ExportTag.banner[0..<seen.count] else {
                    throw WireError("it is no export of format 2: import it with --export-format 1")
                }
                guard seen.count == ExportTag.banner.count else { return nil }
                input.drop(seen.count)
                phase = .image
            case .image:
                guard let record = try decodeImageRecord(&input) else {
                    guard case .diffs = phase else { return nil }
                    continue
                }
                return record
            case .diffs:
                let length = ExportTag.diffs.count
                guard let bytes = input.peek(length + 8) else { return nil }
                guard bytes[0..<length] == ExportTag.diffs else {
                    throw Self.formatError(input, "the changes are missing")
                }
                var reader = ByteReader(bytes[length..<length + 8])
                let count = try reader.readU64()
                guard (1...StreamLimits.maxDiffs).contains(count) else {
                    throw Self.formatError(input, "it has \(count) diffs")
                }
                input.drop(length + 8)
                phase = .diff(DiffDecoder(.inExport), left: count)
                return .diffs(count)
            case .diff(var decoder, let left):
                let record = try decoder.next(from: &input)
                if record == .end {
                    phase = left > 1 ? .diff(DiffDecoder(.inExport), left: left - 1) : .ended
                } else {
                    phase = .diff(decoder, left: left)
                }
                return record.map { .diff($0) }
            }
        }
    }

    /// Nil when more must arrive, or when the image's records have ended.
    private mutating func decodeImageRecord(_ input: inout StreamInput) throws(WireError) -> ExportRecord? {
        while true {
            guard let tag = input.peek(1)?[0] else { return nil }
            if tag == ExportTag.end {
                input.drop(1)
                phase = .diffs
                return nil
            }
            guard let head = input.peek(9) else { return nil }
            var reader = ByteReader(head[1..<9])
            let length = try reader.readU64()
            guard length <= StreamLimits.maxMetadataBytes else {
                throw Self.formatError(input, "a record of \(length) bytes")
            }
            guard let all = input.peek(9 + Int(length)) else { return nil }
            var fields = ByteReader(all[9..<all.count])
            let record: ExportRecord?
            switch tag {
            case ExportTag.order: record = .order(try fields.readU64())
            case ExportTag.features: record = .features(try fields.readU64())
            case ExportTag.stripeUnit: record = .stripeUnit(try fields.readU64())
            case ExportTag.stripeCount: record = .stripeCount(try fields.readU64())
            case ExportTag.metadata:
                record = .metadata(
                    key: try fields.readName(atMost: Int(length)), value: try fields.readBytes(atMost: Int(length)))
            default: record = nil
            }
            input.drop(all.count)
            if let record { return record }
        }
    }

    private static func formatError(_ input: StreamInput, _ what: String) -> WireError {
        WireError("it is damaged at byte \(input.position): \(what)")
    }
}
