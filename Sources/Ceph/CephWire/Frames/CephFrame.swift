import Wire

/// The type of a msgr2 frame.
public enum CephTag: UInt8, Sendable {
    case hello = 1
    case authenticationRequest = 2
    case wrongMethod = 3
    case authenticationMore = 4
    case authenticationReply = 5
    case authenticationDone = 6
    case signature = 7
    case clientIdentity = 8
    case serverIdentity = 9
    case missingFeatures = 10
    case reconnect = 11
    case reset = 12
    case reconnectDone = 15
    case message = 17
    case keepAlive = 18
    case keepAliveReply = 19
    case acknowledgement = 20
}

/// A msgr2 frame: a tag and up to four parts (Ceph's segments). For a message these are the header, the front, the
/// middle (always empty) and the data.
public struct CephFrame: Sendable {
    public var tag: CephTag
    public var first: Bytes
    public var front: Bytes
    public var middle: Bytes
    public var data: Bytes

    package init(tag: CephTag, first: Bytes, front: Bytes, middle: Bytes, data: Bytes) {
        (self.tag, self.first, self.front, self.middle, self.data) = (tag, first, front, middle, data)
    }
}

/// The preamble of every frame, 32 bytes:
///
/// | offset | bytes | field |
/// |---|---|---|
/// | 0 | 1 | tag |
/// | 1 | 1 | number of parts, 1 to 4 |
/// | 2 | 24 | for each part, its length (4) and alignment (2) |
/// | 26 | 2 | flags, 0 |
/// | 28 | 4 | checksum of the preceding bytes |
///
/// The first part and its checksum follow, unless that part is empty. If there are more parts, they come next, then a
/// byte that marks the frame as complete, then their three checksums.
package struct CephPreamble {
    package static let byteCount = 32
    package static let whole: UInt8 = 0x0e
    /// The size of the status byte and the checksums after the further parts.
    static let tail = 13

    package let tag: CephTag
    package let count: Int
    package let lengths: (Int, Int, Int, Int)

    package init(decoding bytes: UnsafeRawBufferPointer, limit: Int) throws(WireError) {
        func u32(_ offset: Int) -> UInt32 {
            UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt32.self))
        }
        guard u32(28) == CephChecksum.ofPreamble(UnsafeRawBufferPointer(rebasing: bytes[..<28])) else {
            throw WireError("a frame header has a wrong checksum")
        }
        guard let tag = CephTag(rawValue: bytes[0]) else { throw WireError("unknown tag \(bytes[0]) of a frame") }
        guard (1...4).contains(bytes[1]), bytes[26] == 0, bytes[27] == 0 else {
            throw WireError("a frame with \(bytes[1]) parts and the flags \(bytes[26])")
        }
        (self.tag, count) = (tag, Int(bytes[1]))
        lengths = (Int(u32(2)), Int(u32(8)), Int(u32(14)), Int(u32(20)))
        guard bodyCount <= limit else {
            throw WireError("a frame of \(bodyCount) bytes is over the limit of \(limit)")
        }
    }

    /// The preamble of a frame with parts of these lengths.
    package static func encode(_ tag: CephTag, _ lengths: [Int]) -> Bytes {
        let head = Bytes.encoding(capacity: byteCount) { w in
            w.writeU8(tag.rawValue)
            w.writeU8(UInt8(lengths.count))
            for index in 0..<4 {
                w.writeU32(index < lengths.count ? UInt32(lengths[index]) : 0)
                w.writeU16(index < lengths.count ? (index == 3 ? 4096 : 8) : 0)
            }
            w.writeU16(0)
        }
        return .encoding(capacity: byteCount) { w in
            w.writeRaw(head)
            w.writeU32(head.withUnsafeBytes { CephChecksum.ofPreamble($0) })
        }
    }

    /// The number of bytes after the preamble.
    var bodyCount: Int {
        let first = lengths.0 > 0 ? lengths.0 + 4 : 0
        return count > 1 ? first + lengths.1 + lengths.2 + lengths.3 + Self.tail : first
    }
}

/// The two variants of CRC-32C in frames.
enum CephChecksum {
    /// A preamble's checksum has the initial value 0.
    static func ofPreamble(_ bytes: UnsafeRawBufferPointer) -> UInt32 { ~Checksum.crc32c(bytes, after: .max) }

    /// A part's checksum has an initial value of all ones, and no final inversion.
    static func ofPart(_ bytes: Bytes) -> UInt32 { ~Checksum.crc32c(bytes) }

    static func ofPart(_ payload: Payload) -> UInt32 { ~payload.checksum }
}
