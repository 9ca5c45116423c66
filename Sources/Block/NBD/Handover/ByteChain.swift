import NIOCore
import Wire

/// Consecutive bytes in any number of buffers. A handover refers to the payloads in flight, instead of copying them.
package struct ByteChain: Sendable {
    /// None of them is empty.
    package private(set) var parts: [Bytes] = []

    package init() {}
    package init(_ bytes: Bytes) { append(bytes) }
    package init(_ buffer: ByteBuffer) { append(buffer) }

    /// A copy in short buffers, which are freed one by one.
    init(copying bytes: Bytes) {
        for start in stride(from: 0, to: bytes.count, by: Limits.ownBytes) {
            append(bytes[start..<min(bytes.count, start + Limits.ownBytes)].compacted())
        }
    }

    package var isEmpty: Bool { parts.isEmpty }
    package var count: Int { parts.reduce(0) { $0 + $1.count } }

    package var joined: Bytes {
        parts.count == 1 ? parts[0] : .encoding(capacity: count) { for part in parts { $0.writeRaw(part) } }
    }

    package mutating func append(_ bytes: Bytes) { if !bytes.isEmpty { parts.append(bytes) } }
    mutating func append(_ buffer: ByteBuffer) { append(buffer.withUnsafeReadableBytes { Bytes(copying: $0) }) }
    mutating func append(_ other: ByteChain) { parts += other.parts }
    mutating func append(encoding body: (inout ByteWriter) -> Void) { append(Bytes.encoding(body)) }

    mutating func popFirst() -> Bytes? { parts.isEmpty ? nil : parts.removeFirst() }
}

extension ByteChain: Hashable {
    package static func == (left: Self, right: Self) -> Bool { left.joined == right.joined }
    package func hash(into hasher: inout Hasher) { hasher.combine(count) }
}
