import DequeModule
import Wire

/// The sequence numbers of one session in both directions, and the messages that may have to be resent. A pure value.
///
/// Outgoing messages are numbered from 1, and `acknowledged` ≤ `sent` ≤ `queued`. Messages after `acknowledged` are
/// kept for a resend. Messages after `sent` have not been written to the current connection.
package struct Session {
    /// A message that waits for its acknowledgement, with its checksum, which is expensive to compute.
    private struct UnacknowledgedMessage {
        var payload: Payload
        var checksum: UInt32
    }

    private var waiting = Deque<UnacknowledgedMessage>()
    private(set) var waitingBytes = 0
    private(set) var acknowledged: UInt64 = 0
    private(set) var sent: UInt64 = 0
    package var queued: UInt64 { acknowledged + UInt64(waiting.count) }

    /// The last sequence number that was received and delivered to the owner.
    private(set) var received: UInt64 = 0
    /// Messages and bytes received since the last acknowledgement.
    private(set) var messagesSinceAck = 0
    private(set) var bytesSinceAck = 0

    /// The result of `receive`.
    package enum ReceiveResult {
        case new
        /// Received before: the peer resent it because it had no acknowledgement.
        case duplicate
    }

    /// Messages not acknowledged.
    package var waitingMessages: Int { waiting.count }
    package var hasUnsent: Bool { sent < queued }
    /// True when enough has been received to acknowledge it without waiting for a message that carries the
    /// acknowledgement.
    package var isAcknowledgementDue: Bool {
        messagesSinceAck >= MessengerLimits.acknowledgeMessages || bytesSinceAck >= MessengerLimits.acknowledgeBytes
    }

    // MARK: Sending

    /// Appends a message to the send queue.
    package mutating func enqueue(_ payload: Payload) {
        waiting.append(UnacknowledgedMessage(payload: payload, checksum: payload.checksum))
        waitingBytes += payload.count
    }

    /// The next frame for the current connection; nil when everything has been written.
    package mutating func nextUnsent() -> (header: FrameHeader, payload: Payload)? {
        guard sent < queued else { return nil }
        let message = waiting[Int(sent - acknowledged)]
        sent += 1
        let header = FrameHeader(
            .message, payload: message.payload, payloadChecksum: message.checksum, sequence: sent,
            acknowledged: takeAcknowledgement())
        return (header, message.payload)
    }

    /// The peer has everything up to `sequence`. Throws when that was never sent.
    package mutating func acknowledge(_ sequence: UInt64) throws(WireError) {
        guard sequence <= sent else {
            throw WireError("acknowledgement of \(sequence), only \(sent) messages were sent")
        }
        // A lower number is not an error: frames of one connection are in order, but the welcome of a new connection
        // may precede late frames of the old one.
        while acknowledged < sequence {
            guard let message = waiting.popFirst() else { preconditionFailure("\(acknowledged) < \(sent), none waits") }
            waitingBytes -= message.payload.count
            acknowledged += 1
        }
    }

    // MARK: Receiving

    /// A message arrived. Throws when an earlier one is missing, which cannot happen on a connection that keeps the
    /// order.
    package mutating func receive(_ sequence: UInt64, count: Int) throws(WireError) -> ReceiveResult {
        guard sequence > received else { return .duplicate }
        guard sequence == received + 1 else {
            throw WireError("message \(sequence) follows \(received)")
        }
        received = sequence
        messagesSinceAck += 1
        bytesSinceAck += count
        return .new
    }

    /// The acknowledgement for a frame that is being sent now.
    package mutating func takeAcknowledgement() -> UInt64 {
        messagesSinceAck = 0
        bytesSinceAck = 0
        return received
    }

    // MARK: Connections

    /// A new connection continues the session: everything that the peer has not received is sent again. Throws when the
    /// peer's number is impossible.
    package mutating func resume(peerReceived: UInt64) throws(WireError) {
        guard peerReceived >= acknowledged, peerReceived <= queued else {
            throw WireError("the peer says it received \(peerReceived) of messages \(acknowledged) to \(queued)")
        }
        sent = max(sent, peerReceived)
        try acknowledge(peerReceived)
        sent = peerReceived
        // The handshake has already acknowledged everything received.
        _ = takeAcknowledgement()
    }
}
