import Wire

/// Decodes the records of a diff from a stream that arrives in pieces. A state machine without I/O.
public struct DiffDecoder: Sendable {
    private enum Phase {
        case banner, records
        /// This much data must still arrive.
        case data(UInt64)
        /// This many bytes are skipped.
        case unknown(UInt64)
        case ended
    }

    private let form: DiffForm
    private var phase = Phase.banner
    private var size: UInt64?
    private var hasChanges = false

    public init(_ form: DiffForm = .alone) { self.form = form }

    /// True once the end was read.
    public var isEnded: Bool { if case .ended = phase { true } else { false } }

    /// The next record; nil when more of the stream must arrive first, or when the diff has ended. Data is returned in
    /// the pieces in which it arrived, at most `limit` bytes each. Throws an error that says what is wrong with the
    /// stream, and where.
    public mutating func next(from input: inout StreamInput, atMost limit: UInt64 = .max) throws(WireError)
        -> DiffRecord?
    {
        while true {
            switch phase {
            case .ended: return nil
            case .banner:
                let banner = form.banner
                let seen = input.peek(min(input.count, banner.count)) ?? .empty
                guard seen == banner[0..<seen.count] else { throw WireError("it is no diff of an image") }
                guard seen.count == banner.count else { return nil }
                input.drop(banner.count)
                phase = .records
            case .data(let left):
                guard let bytes = input.removeFirst(atMost: min(left, limit)) else { return nil }
                phase = left > UInt64(bytes.count) ? .data(left - UInt64(bytes.count)) : .records
                return .bytes(bytes)
            case .unknown(let left):
                guard let bytes = input.removeFirst(atMost: left) else { return nil }
                phase = left > UInt64(bytes.count) ? .unknown(left - UInt64(bytes.count)) : .records
            case .records:
                guard let tag = input.peek(1)?[0] else { return nil }
                if let record = try decodeRecord(tag, &input) { return record }
                // Only unknown records are skipped.
                guard case .unknown = phase else { return nil }
            }
        }
    }

    /// Skips the data that comes next, and returns how many bytes of the stream that is.
    public mutating func passData() -> UInt64 {
        guard case .data(let left) = phase else { return 0 }
        phase = .records
        return left
    }

    private mutating func decodeRecord(_ tag: UInt8, _ input: inout StreamInput) throws(WireError) -> DiffRecord? {
        if tag == DiffTag.end {
            guard size != nil else { throw formatError(input, "the size of the image is missing") }
            input.drop(1)
            phase = .ended
            return .end
        }
        var head = 1
        var length: UInt64?
        if form == .inExport {
            guard let bytes = input.peek(9) else { return nil }
            var reader = ByteReader(bytes[1..<9])
            length = try reader.readU64()
            head = 9
        }
        switch tag {
        case DiffTag.from, DiffTag.to:
            guard let name = try decodeName(at: head, length, input) else { return nil }
            try requireNoDataRecordsYet(input)
            input.drop(head + 4 + name.utf8.count)
            return tag == DiffTag.from ? .from(name) : .to(name)
        case DiffTag.isProtected where form == .inExport:
            // Ceph writes a length of 8 bytes, and then only one byte.
            guard var fields = try peekFields(at: head, 1, length == 8 ? 1 : length, input) else { return nil }
            try requireNoDataRecordsYet(input)
            let isProtected = try fields.readU8() != 0
            input.drop(head + 1)
            return .isProtected(isProtected)
        case DiffTag.size:
            guard var fields = try peekFields(at: head, 8, length, input) else { return nil }
            try requireNoDataRecordsYet(input)
            let size = try fields.readU64()
            guard size <= ImageLimits.size.upperBound.rawValue else {
                throw formatError(input, "an image of \(size) bytes is too large")
            }
            self.size = size
            input.drop(head + 8)
            return .size(size)
        case DiffTag.data, DiffTag.zeros: return try decodeChange(tag == DiffTag.data, head, length, &input)
        default:
            guard let length, length <= StreamLimits.maxUnknownRecordBytes else {
                throw formatError(input, "unknown record \(tag)")
            }
            input.drop(head)
            phase = length > 0 ? .unknown(length) : .records
            return length > 0 ? nil : try next(from: &input)
        }
    }

    private mutating func decodeChange(
        _ isData: Bool, _ head: Int, _ length: UInt64?, _ input: inout StreamInput
    ) throws(WireError) -> DiffRecord? {
        guard let bytes = input.peek(head + 16) else { return nil }
        var reader = ByteReader(bytes[head..<head + 16])
        let (offset, count) = (try reader.readU64(), try reader.readU64())
        guard let size else { throw formatError(input, "the size of the image is missing") }
        guard offset <= size, count <= size - offset else {
            throw formatError(input, "\(count) bytes at \(offset) reach beyond the image's \(size)")
        }
        if let length, length != 16 + (isData ? count : 0) {
            throw formatError(input, "a record of \(length) bytes has \(count) of data")
        }
        input.drop(head + 16)
        hasChanges = true
        guard isData else { return .zeros(offset: offset, length: count) }
        if count > 0 { phase = .data(count) }
        return .data(offset: offset, length: count)
    }

    /// The bytes after a tag; nil until they have arrived.
    private func peekFields(
        at head: Int, _ count: Int, _ length: UInt64?, _ input: StreamInput
    ) throws(WireError) -> ByteReader? {
        if let length, length != UInt64(count) {
            throw formatError(input, "a record has \(length) bytes instead of \(count)")
        }
        return input.peek(head + count).map { ByteReader($0[head..<head + count]) }
    }

    private func decodeName(at head: Int, _ length: UInt64?, _ input: StreamInput) throws(WireError) -> Name? {
        guard let bytes = input.peek(head + 4) else { return nil }
        var reader = ByteReader(bytes[head..<head + 4])
        let count = Int(try reader.readU32())
        guard count <= StreamLimits.maxNameBytes, length.map({ $0 == UInt64(count) + 4 }) ?? true else {
            throw formatError(input, "a snapshot's name of \(count) bytes")
        }
        guard let all = input.peek(head + 4 + count) else { return nil }
        reader = ByteReader(all[head..<head + 4 + count])
        return try reader.readName(atMost: StreamLimits.maxNameBytes)
    }

    private func requireNoDataRecordsYet(_ input: StreamInput) throws(WireError) {
        guard !hasChanges else { throw formatError(input, "a header record follows the data records") }
    }

    private func formatError(_ input: StreamInput, _ what: String) -> WireError {
        WireError("it is damaged at byte \(input.position): \(what)")
    }
}
