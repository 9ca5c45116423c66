import ClusterMap
import Protocol
import Wire

/// What a `MessengerCore` needs from the shell around it. The core calls it in the middle of its events. The shell must
/// not call the core back from `dial`, `close`, `write`, `setReading` and `setTimer`, but may from the other methods.
public protocol MessengerEnvironment: AnyObject {
    /// Opens a byte stream, and later calls the core's `handleDialed` or `disconnected`.
    func dial(_ connection: ConnectionID, to endpoint: Endpoint)
    /// Sends one more connection request for a stream that is being opened, and waits the given time for its answer.
    /// The first request that succeeds opens the stream. If this one fails, nothing is reported.
    func redial(_ connection: ConnectionID, to endpoint: Endpoint, milliseconds: Int)
    /// What TCP knows about a stream; nil if it does not use TCP.
    func transportState(ofConnection connection: ConnectionID) -> TransportState?
    /// Calls the core's `checkHosts` after a time.
    func scheduleHostCheck(milliseconds: Int)
    /// Ends a byte stream after what was written; the core forgets it. `disconnected` may or may not follow.
    func close(_ connection: ConnectionID)
    /// Appends a frame to the stream; it is sent with the next `flush`.
    func write(_ frame: OutgoingFrame, on connection: ConnectionID)
    /// True while the stream accepts more data without queueing it. The shell calls the core's `handleWritable` when
    /// this becomes true again.
    func isWritable(_ connection: ConnectionID) -> Bool
    func flush(_ connection: ConnectionID)
    /// Resumes or pauses reading from the stream. While it is paused, arriving bytes stay in the kernel's buffers.
    func setReading(_ isReading: Bool, _ connection: ConnectionID)
    /// Calls the core's `timerFired` after a time. Timers are never cancelled; the core ignores those that it no longer
    /// needs.
    func setTimer(_ timer: MessengerTimer, milliseconds: Int)
    /// Calls the core's `endTurn` when the current events have been handled.
    func scheduleTurnEnd()
    /// An unpredictable number.
    func random() -> UInt64
    /// Writes one line to the log.
    func report(_ line: String)

    // MARK: Calls to the owner, as in `MessengerHandler`

    func received(_ message: Message, from session: SessionID)
    func opened(_ session: SessionID, peer: PeerIdentity, resumed: Bool)
    func interrupted(_ session: SessionID, why: Interruption)
    func reset(_ session: SessionID)
    func closed(_ session: SessionID)
    func pressureChanged(_ session: SessionID, isHigh: Bool)
    func turnEnded()
    func turnSent()
}

/// For shells without TCP.
extension MessengerEnvironment {
    public func redial(_ connection: ConnectionID, to endpoint: Endpoint, milliseconds: Int) {}
    public func transportState(ofConnection connection: ConnectionID) -> TransportState? { nil }
    public func scheduleHostCheck(milliseconds: Int) {}
}

/// An outgoing frame.
public struct OutgoingFrame {
    let header: FrameHeader
    let payload: Payload

    package init(header: FrameHeader, payload: Payload) {
        self.header = header
        self.payload = payload
    }

    /// The size of the whole frame in bytes.
    public var byteCount: Int { FrameHeader.byteCount + payload.count }

    /// Writes the frame into `bytes`, which must hold `byteCount` bytes.
    public func encode(into bytes: UnsafeMutableRawBufferPointer) {
        header.encode(into: bytes)
        payload.copy(into: UnsafeMutableRawBufferPointer(rebasing: bytes[FrameHeader.byteCount...]))
    }
}

/// A timer of a `MessengerCore`.
public enum MessengerTimer: Hashable, Sendable {
    /// A connection's handshake has timed out.
    case handshake(ConnectionID)
    /// A session that this side opened reconnects.
    case reconnect(SessionID, attempt: UInt64)
    /// A session is forgotten because the peer that opened it has not reconnected.
    case forget(SessionID, interruption: UInt64)
    /// Acknowledgements that no message has carried are sent.
    case acknowledge
    /// Idle connections are probed.
    case liveness
}
