import Glibc
import NIOCore
import SecureTransport
import Sockets
import Wire

/// Writes frames to sockets without copying large payloads. All connections of a messenger share one sender.
final class FrameSender {
    /// Payload parts of at least this size are sent without copying. Shorter parts are appended to the `copied` buffer.
    private static let minZeroCopyBytes = 1024
    /// Headers and short parts.
    private let copied = UnsafeMutableRawBufferPointer.allocate(
        byteCount: MessengerLimits.gatheredFrames * FrameHeader.byteCount + MessengerLimits.gatheredParts
            * minZeroCopyBytes, alignment: 16)
    /// There is a piece before and after each part that is not copied.
    private let pieces = UnsafeMutableBufferPointer<iovec>.allocate(capacity: 2 * MessengerLimits.gatheredParts + 1)

    deinit {
        copied.deallocate()
        pieces.deallocate()
    }

    /// Sends at most `MessengerLimits.gatheredFrames` frames.
    func send(_ frames: [OutgoingFrame], to socket: DirectSocket, on context: ChannelHandlerContext) {
        precondition(frames.count <= MessengerLimits.gatheredFrames, "\(frames.count) frames at once")
        let count = gather(frames)
        socket.send(UnsafeMutableBufferPointer(rebasing: pieces[..<count]), on: context)
        withExtendedLifetime(frames) {}
    }

    /// Encrypts at most `MessengerLimits.gatheredFrames` frames into a TLS session's output.
    func encrypt(_ frames: [OutgoingFrame], by session: TLSSession) {
        precondition(frames.count <= MessengerLimits.gatheredFrames, "\(frames.count) frames at once")
        let count = gather(frames)
        session.send(UnsafeMutableBufferPointer(rebasing: pieces[..<count]))
        withExtendedLifetime(frames) {}
    }

    private func gather(_ frames: [OutgoingFrame]) -> Int {
        var count = 0
        var begun = 0, end = 0
        for frame in frames {
            frame.header.encode(into: UnsafeMutableRawBufferPointer(rebasing: copied[end...]))
            end += FrameHeader.byteCount
            frame.payload.forEachPart { part in
                guard part.count >= Self.minZeroCopyBytes else {
                    UnsafeMutableRawBufferPointer(rebasing: copied[end...]).copyMemory(from: part)
                    end += part.count
                    return
                }
                appendCopiedPiece(begun..<end, &count)
                begun = end
                pieces[count] = iovec(part)
                count += 1
            }
        }
        appendCopiedPiece(begun..<end, &count)
        return count
    }

    /// The bytes that were copied since the last piece become the next piece.
    private func appendCopiedPiece(_ range: Range<Int>, _ count: inout Int) {
        guard !range.isEmpty, let base = copied.baseAddress else { return }
        pieces[count] = iovec(iov_base: base + range.lowerBound, iov_len: range.count)
        count += 1
    }
}
