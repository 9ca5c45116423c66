import Wire

/// Batches replies for a socket, so that a turn of the event loop costs one system call. Large data is not copied.
public struct OutputBatch: ~Copyable {
    /// Takes the bytes of the next reply, after `reserve`.
    public var writer = ByteWriter(ofPayload: 0)
    private var finished: [Payload] = []
    /// The memory that the next payload will need. The estimate falls slowly, since a buffer that grows is copied.
    private var expectedBytes = 0

    public init() {}

    /// Call this before each reply.
    public mutating func reserve() {
        if writer.count == 0, expectedBytes > 0 { writer = ByteWriter(ofPayload: expectedBytes) }
    }

    /// Ends the current payload. Call this after a reply with large data, because a payload has few runs.
    public mutating func finish() {
        expectedBytes = min(max(writer.count, expectedBytes - expectedBytes / 64), Limits.gatheredReplyBytes)
        var closed = ByteWriter(ofPayload: 0)
        swap(&closed, &writer)
        finished.append(closed.finishPayload())
    }

    /// Returns the next collected payload; nil when nothing waits.
    @inline(__always)
    public mutating func next() -> Payload? {
        if finished.isEmpty, writer.count > 0 { finish() }
        return finished.isEmpty ? nil : finished.removeFirst()
    }
}
