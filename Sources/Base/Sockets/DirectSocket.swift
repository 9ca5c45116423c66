import Glibc
import NIOCore
import NIOPosix
import Wire

/// The socket of a channel: sends bytes directly from where they are in memory, and receives them directly into their
/// destination. SwiftNIO only accepts and returns its own buffers, which would need one more copy.
///
/// The channel still handles the exceptions: an error, the end of the stream, and bytes that the socket does not accept
/// yet. To keep the order, send everything for a channel through this object. Confined to the channel's event loop.
public final class DirectSocket {
    /// Nil when the channel does not reveal its socket: then the channel handles everything. It is valid only
    /// while the channel is active.
    public let descriptor: CInt?
    /// What the channel has not sent completely, oldest first.
    private var buffersInChannel = CircularBuffer<ByteBuffer>(initialCapacity: 0)
    /// How many bytes `receive` has returned.
    public private(set) var receivedBytes = 0
    private var reader: DirectReader?

    /// The socket of a handler's channel.
    public init(below context: ChannelHandlerContext) {
        descriptor = try? context.pipeline.syncOperations.withUnsafeTransportIfAvailable(
            of: NIOBSDSocket.Handle.self
        ) { $0 }
    }

    /// Calls `body` instead of the channel when bytes have arrived and nothing else has happened. If `body` returns
    /// false, the event is left to the channel.
    ///
    /// Call this when the channel is active. Call `stopReading` when it becomes inactive, because another socket may
    /// then get the descriptor's number.
    public func whenReadable(_ body: @escaping () -> Bool) {
        guard let descriptor else { return }
        reader = DirectReader(descriptor, body)
    }

    /// Stops calling the closure that was passed to `whenReadable`.
    public func stopReading() {
        reader?.end()
        reader = nil
    }

    /// Sends the pieces in order, at most as many as the system accepts at once (1024). Their memory may be reused when
    /// this returns.
    public func send(_ pieces: UnsafeMutableBufferPointer<iovec>, on context: ChannelHandlerContext) {
        let total = pieces.reduce(0) { $0 + $1.iov_len }
        var sent = 0
        if let descriptor, buffersInChannel.isEmpty, context.channel.isActive {
            var message = msghdr()
            message.msg_iov = pieces.baseAddress
            message.msg_iovlen = pieces.count
            sent = max(0, sendmsg(descriptor, &message, Int32(MSG_NOSIGNAL | MSG_DONTWAIT)))
        }
        guard sent < total else { return }
        let rest = Self.remainder(of: pieces, after: sent, count: total - sent)
        buffersInChannel.append(rest)
        let written = context.eventLoop.makePromise(of: Void.self)
        written.futureResult.assumeIsolated().whenComplete { [self] _ in _ = buffersInChannel.popFirst() }
        guard descriptor != nil, context.channel.isActive else {
            return context.writeAndFlush(NIOAny(rest), promise: written)
        }
        // A flush that fails delivers all remaining input at once. The caller may be in the middle of earlier input.
        context.write(NIOAny(rest), promise: written)
        context.eventLoop.execute { [channel = context.channel] in channel.flush() }
    }

    /// Sends all of `payload`.
    public func send(_ payload: Payload, on context: ChannelHandlerContext) {
        payload.withPieces { send($0, on: context) }
    }

    /// Sends all of `bytes`. Their memory may be reused when this returns.
    public func send(_ bytes: UnsafeRawBufferPointer, on context: ChannelHandlerContext) {
        withUnsafeTemporaryAllocation(of: iovec.self, capacity: 1) { pieces in
            pieces.initializeElement(at: 0, to: iovec(bytes))
            send(pieces, on: context)
        }
    }

    /// Bytes that were sent and that the peer has not acknowledged: those in the channel, and those in the socket.
    public func unacknowledgedBytes(on context: ChannelHandlerContext) -> Int {
        var inSocket: CInt = 0
        if let descriptor, context.channel.isActive { _ = ioctl(descriptor, UInt(TIOCOUTQ), &inSocket) }
        return Int(inSocket) + ((try? context.channel.syncOptions?.getOption(.bufferedWritableBytes)) ?? 0)
    }

    /// A copy of the bytes that the socket has not accepted yet. They are lost when the channel closes.
    public func unsentBytes(on context: ChannelHandlerContext) -> ByteBuffer {
        var all = ByteBuffer()
        for buffer in buffersInChannel { all.writeImmutableBuffer(buffer) }
        let count = (try? context.channel.syncOptions?.getOption(.bufferedWritableBytes)) ?? 0
        all.moveReaderIndex(forwardBy: all.readableBytes - count)
        return all
    }

    /// Receives the bytes that have arrived, as many as fit into `memory`, and returns their number.
    public func receive(into memory: UnsafeMutableRawBufferPointer) -> Int {
        guard let descriptor else { return 0 }
        let count = max(0, recv(descriptor, memory.baseAddress, memory.count, Int32(MSG_DONTWAIT)))
        receivedBytes += count
        return count
    }

    private static func remainder(of pieces: UnsafeMutableBufferPointer<iovec>, after sent: Int, count: Int)
        -> ByteBuffer
    {
        var rest = ByteBufferAllocator().buffer(capacity: count)
        var skipped = sent
        for piece in pieces {
            let bytes = UnsafeRawBufferPointer(start: piece.iov_base, count: piece.iov_len)
            let skipping = min(skipped, bytes.count)
            skipped -= skipping
            rest.writeBytes(bytes[skipping...])
        }
        return rest
    }
}

extension Payload {
    /// Passes the parts to `body` in order, in the form that the system and TLS use; they are only valid during the
    /// call.
    public func withPieces(_ body: (UnsafeMutableBufferPointer<iovec>) -> Void) {
        withUnsafeTemporaryAllocation(of: iovec.self, capacity: Self.mostParts) { pieces in
            var count = 0
            forEachPart { part in
                pieces.initializeElement(at: count, to: iovec(part))
                count += 1
            }
            body(UnsafeMutableBufferPointer(rebasing: pieces[..<count]))
        }
        withExtendedLifetime(self) {}
    }
}

extension iovec {
    /// An iovec for sending; its memory is never written to.
    public init(_ bytes: UnsafeRawBufferPointer) {
        self.init(iov_base: UnsafeMutableRawPointer(mutating: bytes.baseAddress), iov_len: bytes.count)
    }
}
