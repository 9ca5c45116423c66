import NBD
import NIOPosix

/// Holds received bytes until a connection has processed them. The connections of an event loop share it.
final class ReceiveBuffer {
    let memory = UnsafeMutableRawBufferPointer.allocate(byteCount: Limits.receiveBytes.greatest, alignment: 64)

    nonisolated(unsafe) private static let buffers = ThreadSpecificVariable<ReceiveBuffer>()

    static var ofThisThread: ReceiveBuffer {
        let buffer = buffers.currentValue ?? ReceiveBuffer()
        buffers.currentValue = buffer
        return buffer
    }

    deinit { memory.deallocate() }
}
