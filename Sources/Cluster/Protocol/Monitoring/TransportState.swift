/// What TCP knows about the connection of a session. The counters wrap around, and begin anew with each connection.
public struct TransportState: Hashable, Sendable {
    /// The segments with data that were sent, including retransmissions.
    public var segmentsSent: UInt32 = 0
    /// The retransmissions of segments that were really lost.
    public var segmentsRetransmitted: UInt32 = 0
    /// The smoothed round-trip time.
    public var roundTripMicroseconds: UInt32 = 0
    /// The data in a segment of full size.
    package var segmentBytes: UInt32 = 1448
    /// Set while data or a connection request waits for the peer's kernel: the milliseconds since its last
    /// acknowledgement, or `.max` without any. Data that waits because the peer's process does not read does not count.
    public var millisecondsWithoutAcknowledgement: UInt32?

    /// The state of a connection request that has no answer yet.
    public static var connecting: TransportState {
        var state = TransportState()
        state.millisecondsWithoutAcknowledgement = .max
        return state
    }

    public init() {}
}
