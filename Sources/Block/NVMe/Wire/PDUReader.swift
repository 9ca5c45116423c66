import Wire

/// Reads and checks the headers of PDUs. The caller reads their data. A header is copied only if it arrives in parts.
struct PDUReader {
    /// The digests that the host has chosen.
    private(set) var digests: PDUFlags = []
    private var isInitialized = false
    private var partial = Bytes.empty

    /// Takes the next header from `input`. Nil if all input is taken, and the header is still incomplete.
    @inline(__always)
    mutating func next(_ input: inout UnsafeRawBufferPointer) throws(TransportError) -> PDU? {
        guard partial.isEmpty, input.count >= PDU.commonBytes else { return try collect(&input) }
        let layout = try layout(of: input)
        guard input.count >= layout.dataOffset else { return try collect(&input) }
        return try decode(input.take(layout.dataOffset), layout)
    }

    @inline(never)
    private mutating func collect(_ input: inout UnsafeRawBufferPointer) throws(TransportError) -> PDU? {
        guard fill(to: PDU.commonBytes, from: &input) else { return nil }
        let layout = try partial.withUnsafeBytes { bytes throws(TransportError) in try self.layout(of: bytes) }
        guard fill(to: layout.dataOffset, from: &input) else { return nil }
        let header = partial
        partial = .empty
        return try header.withUnsafeBytes { bytes throws(TransportError) in try decode(bytes, layout) }
    }

    private mutating func fill(to count: Int, from input: inout UnsafeRawBufferPointer) -> Bool {
        if partial.count < count { partial = Bytes(partial.array + input.take(count - partial.count)) }
        return partial.count >= count
    }

    private typealias Layout = (type: PDUType, dataOffset: Int, dataBytes: Int)

    /// Checks the common fields.
    private func layout(of bytes: UnsafeRawBufferPointer) throws(TransportError) -> Layout {
        guard let type = PDUType(rawValue: bytes[0]), bytes[0] & 1 == 0 else { throw .invalidField(offset: 0) }
        guard bytes[2] == type.headerBytes else { throw .invalidField(offset: 2) }
        if type == .hostTermination { return (type, type.headerBytes, 0) }
        guard isInitialized != (type == .initializeRequest) else { throw .sequence }
        let (flags, offset, total) = (PDUFlags(rawValue: bytes[1]), Int(bytes[3]), Int(bytes.integer(at: 4) as UInt32))
        guard flags.headerDigestBytes == digests.headerDigestBytes else { throw .invalidField(offset: 1) }
        let header = type.headerBytes + digests.headerDigestBytes
        if total == header, type != .hostData { return (type, header, 0) }
        let count = total - offset - digests.dataDigestBytes
        guard isInitialized, total > header, count > 0 else { throw .invalidField(offset: 4) }
        guard offset >= header else { throw .invalidField(offset: 3) }
        guard flags.dataDigestBytes == digests.dataDigestBytes else { throw .invalidField(offset: 1) }
        guard count <= (type == .command ? NVMeLimits.capsuleBytes : NVMeLimits.transferBytes) else {
            throw .tooMuchData
        }
        return (type, offset, count)
    }

    private mutating func decode(_ bytes: UnsafeRawBufferPointer, _ layout: Layout) throws(TransportError) -> PDU {
        if layout.type == .hostTermination { return .terminate }
        if digests.contains(.headerDigest) {
            let header = UnsafeRawBufferPointer(rebasing: bytes[..<layout.type.headerBytes])
            let digest: UInt32 = bytes.integer(at: header.count)
            guard digest == Checksum.crc32c(header) else { throw .headerDigest(digest) }
        }
        switch layout.type {
        case .command:
            return .command(NVMeCommand(.init(rebasing: bytes[PDU.commonBytes...])), dataBytes: layout.dataBytes)
        case .hostData:
            guard bytes.integer(at: 16) == UInt32(layout.dataBytes) else { throw .invalidField(offset: 16) }
            return .data(
                PDU.DataHeader(
                    commandID: bytes.integer(at: 8), tag: bytes.integer(at: 10),
                    offset: Int(bytes.integer(at: 12) as UInt32), count: layout.dataBytes,
                    isLast: PDUFlags(rawValue: bytes[1]).contains(.last)))
        default:
            // The version of the format, and the alignment of data.
            guard bytes.integer(at: 8) == UInt16(0) else { throw .unsupportedField(offset: 8) }
            guard bytes[10] == 0 else { throw .unsupportedField(offset: 10) }
            (isInitialized, digests) = (true, PDUFlags(rawValue: bytes[11]).intersection([.headerDigest, .dataDigest]))
            return .initialize(digests: digests)
        }
    }
}
