import NIOCore
import S3
import Wire

/// A request body that is being received. Confined to the connection's event loop.
final class RequestStream: ContentSource, @unchecked Sendable {
    private var buffers: [ByteBuffer] = []
    /// The memory held by unread buffers. A few bytes can keep a whole buffer alive.
    private(set) var unread = 0
    /// True once the whole body has arrived.
    private(set) var isEnded = false
    private var failure: S3Error?
    private var waiting: CheckedContinuation<Void, Never>?
    /// Asks the connection to read more.
    private let receive: () -> Void

    init(receive: @escaping () -> Void) { self.receive = receive }

    /// Whether a task is waiting for the client.
    var isAwaited: Bool { waiting != nil }

    func next() async throws(S3Error) -> Bytes? {
        while buffers.isEmpty {
            if let failure { throw failure }
            if isEnded { return nil }
            await withCheckedContinuation { continuation in
                waiting = continuation
                receive()
            }
        }
        let all = buffers
        let bytes = Bytes.encoding(capacity: all.reduce(0) { $0 + $1.readableBytes }) { writer in
            for buffer in all { buffer.withUnsafeReadableBytes { writer.writeRaw($0) } }
        }
        buffers = []
        unread = 0
        receive()
        return bytes
    }

    func received(_ buffer: ByteBuffer) {
        guard buffer.readableBytes > 0 else { return }
        buffers.append(buffer)
        unread += buffer.storageCapacity
        wake()
    }

    func end() {
        isEnded = true
        wake()
    }

    /// Fails the body, because the client has closed the connection or timed out.
    func fail(_ error: S3Error) {
        guard !isEnded, failure == nil else { return }
        failure = error
        wake()
    }

    private func wake() {
        let waiting = waiting
        self.waiting = nil
        waiting?.resume()
    }
}
