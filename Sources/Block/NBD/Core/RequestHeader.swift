import NIOCore

/// A request of the transmission phase ("Request message"), big-endian. The compact one has 28 bytes, the extended one 32:
///
/// | offset | size | field |
/// |---|---|---|
/// | 0 | 4 | magic |
/// | 4 | 2 | command flags |
/// | 6 | 2 | type |
/// | 8 | 8 | cookie, returned in the reply |
/// | 16 | 8 | offset in bytes |
/// | 24 | 4 or 8 | length in bytes |
package struct RequestHeader: Hashable, Sendable {
    package var magic: UInt32
    package var flags: CommandFlags
    package var type: UInt16
    package var cookie: UInt64
    package var offset: UInt64
    /// The length of the export range that the request refers to.
    package var length: UInt64
    /// The length of the payload after the header.
    package var payloadBytes: UInt64
    /// How many bytes of `length` are beyond the end of the export, in the rest of its last sector.
    var bytesPastEnd: UInt64 = 0

    /// The length of a header in each form.
    static func byteCount(isExtended: Bool) -> Int { isExtended ? 32 : 28 }

    /// Reads a header from `input`, whatever its magic. Nil, and nothing read, when fewer bytes are available.
    @inline(__always)
    init?(takenFrom input: inout ByteBuffer, isExtended: Bool) {
        let count = Self.byteCount(isExtended: isExtended)
        guard input.readableBytes >= count else { return nil }
        self = input.readWithUnsafeReadableBytes { bytes in
            (count, RequestHeader(bytes, isExtended: isExtended))
        }
    }

    @inline(__always)
    private init(_ bytes: UnsafeRawBufferPointer, isExtended: Bool) {
        magic = UInt32(bigEndian: bytes.loadUnaligned(fromByteOffset: 0, as: UInt32.self))
        flags = CommandFlags(rawValue: UInt16(bigEndian: bytes.loadUnaligned(fromByteOffset: 4, as: UInt16.self)))
        type = UInt16(bigEndian: bytes.loadUnaligned(fromByteOffset: 6, as: UInt16.self))
        cookie = bytes.loadUnaligned(fromByteOffset: 8, as: UInt64.self).bigEndian
        offset = UInt64(bigEndian: bytes.loadUnaligned(fromByteOffset: 16, as: UInt64.self))
        guard isExtended else {
            length = UInt64(UInt32(bigEndian: bytes.loadUnaligned(fromByteOffset: 24, as: UInt32.self)))
            payloadBytes = type == Command.write ? length : 0
            return
        }
        length = UInt64(bigEndian: bytes.loadUnaligned(fromByteOffset: 24, as: UInt64.self))
        // The protocol requires the flag on a write, but QEMU 10 omits it.
        payloadBytes = type == Command.write || flags.contains(.payloadLength) ? length : 0
        if type == Command.write { flags.remove(.payloadLength) }
    }

    /// Validates the request against the export's size and constraints. Returns the error, or nil for a valid request.
    /// Errors follow "Error values": a request past the end gets ENOSPC if it needs space, and EINVAL otherwise.
    @inline(__always)
    func refusal(size: UInt64, under offer: ExportConstraints) -> IOFailure? {
        var known: CommandFlags = .fua  // accepted on every command
        var pastEnd = IOFailure.invalid
        switch type {
        case Command.read:
            if length > Limits.payloadBytes { return .overflow }
            if offer.flags.contains(.sendDF) { known.insert(.dontFragment) }
        case Command.write:
            if offer.flags.contains(.readOnly) { return .notPermitted }
            pastEnd = .noSpace
        case Command.flush:
            return known.isSuperset(of: flags) && offset == 0 && length == 0 ? nil : .invalid
        case Command.trim:
            if offer.flags.contains(.readOnly) { return .notPermitted }
            if !offer.flags.contains(.sendTrim) { return .invalid }
        case Command.writeZeroes:
            if offer.flags.contains(.readOnly) { return .notPermitted }
            if !offer.flags.contains(.sendWriteZeroes) { return .invalid }
            known.insert(.noHole)
            if offer.flags.contains(.sendFastZero) { known.insert(.fastZero) }
            pastEnd = .noSpace
        case Command.blockStatus:
            if !offer.hasContexts || length == 0 { return .invalid }
            known.insert(.requestOne)
        case Command.cache:
            break
        default:
            return .invalid
        }
        guard known.isSuperset(of: flags) else { return .invalid }
        guard (offset | length) & (offer.alignment - 1) == 0 else { return .invalid }
        // Subtraction, since offset + length may wrap.
        guard length <= size, offset <= size - length else { return pastEnd }
        return nil
    }
}

/// What requests are checked against, besides the export's size.
struct ExportConstraints {
    let flags: TransmissionFlags
    let alignment: UInt64
    /// Whether the client has selected contexts for block status requests.
    let hasContexts: Bool

    init(_ export: ExportDescription, _ negotiated: NegotiatedOptions) {
        flags = TransmissionFlags(for: export, negotiated.format)
        alignment = UInt64(export.blockSizes.minimum)
        hasContexts = !negotiated.contexts.isEmpty
    }
}
