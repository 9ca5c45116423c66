import Wire

/// What a frame of Ceph's second protocol is for.
public enum CephTag: UInt8, Sendable {
    case hello = 1
    case authenticationRequest = 2
    case wrongMethod = 3
    case authenticationMore = 4
    case authenticationAnswer = 5
    case authenticationDone = 6
    case signature = 7
    case clientIdentity = 8
    case serverIdentity = 9
    case missingFeatures = 10
    case message = 17
    case keepAlive = 18
    case keepAliveAnswer = 19
    case acknowledgement = 20
}

/// A frame: its tag, and up to four parts. Those of a message are its header, what it says, something that is always empty, and its data.
public struct CephFrame: Sendable {
    public var tag: CephTag
    public var first: Bytes
    public var front: Bytes
    public var middle: Bytes
    public var data: Bytes

    /// A frame with these parts.
    package init(tag: CephTag, first: Bytes, front: Bytes, middle: Bytes, data: Bytes) {
        (self.tag, self.first, self.front, self.middle, self.data) = (tag, first, front, middle, data)
    }
}

/// The head of every frame, 32 bytes:
///
/// | offset | bytes | field |
/// |---|---|---|
/// | 0 | 1 | tag |
/// | 1 | 1 | number of parts, 1 to 4 |
/// | 2 | 24 | of each part its length (4) and alignment (2) |
/// | 26 | 2 | flags, 0 |
/// | 28 | 4 | checksum of the bytes before |
///
/// After it come the first part with its checksum, unless it is empty, and if there are more parts: these, a byte that says that the
/// frame is whole, and their three checksums.
package struct CephPreamble {
    package static let byteCount = 32
    package static let whole: UInt8 = 0x0e
    /// The byte and the checksums behind further parts.
    static let tail = 13

    package let tag: CephTag
    package let count: Int
    package let lengths: (Int, Int, Int, Int)

    package init(decoding bytes: UnsafeRawBufferPointer, limit: Int) throws(WireError) {
        func u32(_ offset: Int) -> UInt32 {
            UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt32.self))
        }
        guard u32(28) == CephChecksum.ofHead(UnsafeRawBufferPointer(rebasing: bytes[..<28])) else {
            throw WireError("a frame's head has a wrong checksum")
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

    /// The head of a frame with parts of these lengths.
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
            w.writeU32(head.withUnsafeBytes { CephChecksum.ofHead($0) })
        }
    }

    /// Bytes that follow.
    var bodyCount: Int {
        let first = lengths.0 > 0 ? lengths.0 + 4 : 0
        return count > 1 ? first + lengths.1 + lengths.2 + lengths.3 + Self.tail : first
    }
}

/// The two forms in which frames have CRC-32C.
enum CephChecksum {
    /// That of a head begins with 0.
    static func ofHead(_ bytes: UnsafeRawBufferPointer) -> UInt32 { ~Checksum.crc32c(bytes, after: .max) }

    /// That of a part begins with all ones, and ends as it is.
    static func ofPart(_ bytes: Bytes) -> UInt32 { ~Checksum.crc32c(bytes) }

    static func ofPart(_ payload: Payload) -> UInt32 { ~payload.checksum }
}
