import Wire

/// The part of a stream that has arrived and was not consumed. It arrives in pieces of any size, and is consumed record
/// by record. Long runs of data are passed on in the pieces in which they arrived.
public struct StreamInput: Sendable {
    private var pieces: [Bytes] = []
    /// How many bytes have arrived and were not consumed.
    public private(set) var count = 0
    /// How many bytes were consumed: the position of a record in the stream, for messages.
    public private(set) var position: UInt64 = 0

    public init() {}

    /// Adds a piece that has arrived.
    public mutating func append(_ piece: Bytes) {
        guard !piece.isEmpty else { return }
        pieces.append(piece)
        count += piece.count
    }

    /// The next `length` bytes in one piece, without consuming them; nil until all have arrived.
    package func peek(_ length: Int) -> Bytes? {
        guard length <= count else { return nil }
        guard length > 0, let first = pieces.first else { return .empty }
        if length <= first.count { return first[0..<length] }
        return Bytes(count: length) { target in
            var done = 0
            for piece in pieces where done < length {
                let part = piece[0..<min(piece.count, length - done)]
                part.withUnsafeBytes { UnsafeMutableRawBufferPointer(rebasing: target[done...]).copyMemory(from: $0) }
                done += part.count
            }
        }
    }

    /// Consumes the next bytes in the piece in which they arrived, at most `limit`; nil when there are none.
    mutating func removeFirst(atMost limit: UInt64) -> Bytes? {
        guard limit > 0, let first = pieces.first else { return nil }
        let part = UInt64(first.count) <= limit ? first : first[0..<Int(limit)]
        drop(part.count)
        return part
    }

    /// Consumes `length` bytes that have arrived.
    package mutating func drop(_ length: Int) {
        precondition(length <= count, "\(length) of \(count) bytes taken")
        count -= length
        position += UInt64(length)
        var left = length
        while left > 0 {
            let first = pieces[0]
            guard left < first.count else {
                left -= first.count
                pieces.removeFirst()
                continue
            }
            pieces[0] = first[left..<first.count]
            left = 0
        }
    }
}
