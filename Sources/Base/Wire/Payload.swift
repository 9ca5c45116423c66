/// The bytes of a message. Short fields are copied into one buffer. Long byte ranges, called runs, are referenced in
/// place. This saves a copy when the data of large reads and writes is sent to a socket.
public struct Payload: Sendable {
    /// Referenced bytes, which belong before the copied byte at `position`.
    struct Run {
        var position: Int
        var bytes: Bytes
    }

    /// The minimum length of a run that is referenced instead of copied, and the maximum number of such runs in a
    /// payload.
    public static let shortestRun = 16 << 10
    public static let mostRuns = 16
    /// The maximum number of parts: all runs, plus the copied bytes before, between and after them.
    public static let mostParts = 2 * mostRuns + 1

    let copied: Bytes
    let runs: [Run]
    /// Number of bytes.
    public let count: Int

    init(copied: Bytes, runs: [Run], count: Int) {
        self.copied = copied
        self.runs = runs
        self.count = count
    }

    /// A payload of contiguous bytes.
    public init(_ bytes: Bytes) { self.init(copied: bytes, runs: [], count: bytes.count) }

    /// No bytes.
    public static let empty = Payload(.empty)

    /// Passes the parts to `body` in order: at most `mostParts`, and none of them empty. They are valid while the
    /// payload exists.
    public func forEachPart(_ body: (UnsafeRawBufferPointer) -> Void) {
        guard !runs.isEmpty else { return copied.isEmpty ? () : copied.withUnsafeBytes(body) }
        var position = 0
        for run in runs {
            if run.position > position { copied[position..<run.position].withUnsafeBytes(body) }
            run.bytes.withUnsafeBytes(body)
            position = run.position
        }
        if position < copied.count { copied[position..<copied.count].withUnsafeBytes(body) }
    }

    /// The CRC-32C of all bytes.
    public var checksum: UInt32 {
        guard !runs.isEmpty else { return Checksum.crc32c(copied) }
        var (checksum, position) = (UInt32(0), 0)
        for run in runs {
            checksum = Checksum.crc32c(copied[position..<run.position], after: checksum)
            checksum = Checksum.crc32c(run.bytes, after: checksum)
            position = run.position
        }
        return Checksum.crc32c(copied[position..<copied.count], after: checksum)
    }

    /// All bytes in one buffer; copies them unless they are contiguous already.
    public var joined: Bytes {
        guard !runs.isEmpty else { return copied }
        return Bytes(count: count) { copy(into: $0) }
    }

    /// Copies all bytes to the beginning of `target`, which must be large enough.
    public func copy(into target: UnsafeMutableRawBufferPointer) {
        var end = 0
        forEachPart { part in
            UnsafeMutableRawBufferPointer(rebasing: target[end...]).copyMemory(from: part)
            end += part.count
        }
    }
}
