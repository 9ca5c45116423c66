import Protocol
import Wire

/// The limits of the messenger.
public enum MessengerLimits {
    /// The maximum size in bytes of a frame's payload.
    public static let payloadBytes = MessageLimits.encodedSize
    /// The maximum size in bytes of a frame's payload before the handshake is done: a hello, a welcome or a refusal.
    public static let handshakeBytes = 4096
    /// The maximum size in bytes of the name in an entity.
    public static let nameBytes = 255
    /// The maximum size in bytes of a refusal's reason.
    public static let reasonBytes = 1024
    /// How long a connection may take from its beginning to the end of its handshake.
    public static let handshakeMilliseconds = 10_000

    /// How many unacknowledged messages and bytes a session may hold before the owner is asked to slow down.
    public static let unacknowledgedMessages = 16_384
    public static let unacknowledgedBytes = 256 << 20
    /// A session that exceeds the limits on unacknowledged data by this factor is dropped, and both sides are notified.
    public static let overflowFactor = 4

    /// After this many messages or bytes were received, an acknowledgement is sent at the end of the turn, even if no
    /// message can carry it.
    public static let acknowledgeMessages = 64
    public static let acknowledgeBytes = 4 << 20
    /// A partial acknowledgement waits up to twice this long for an outgoing message to carry it. Idle daemons send
    /// their next heartbeat or report before that.
    public static let acknowledgeMilliseconds = 1_200

    /// The first backoff between two connection attempts; it doubles up to `lastBackOffMilliseconds`.
    public static let firstBackOffMilliseconds = 50
    public static let lastBackOffMilliseconds = 2_000
    /// How often an idle connection is probed, and after how many silent periods it has failed.
    public static let livenessMilliseconds = 5_000
    public static let silentPeriods = 4

    /// How often the hosts of the sessions that this side opened are checked.
    static let hostCheckMilliseconds: UInt64 = 200
    /// After this many checks without a message, a frame is sent, so that TCP has something to wait for.
    static let checksPerHostProbe = 3
    /// After this many checks without a message, only the hosts of monitors are still checked.
    static let hostChecksAfterUse = 10
    /// A host is not silent before this many round trips have passed, whatever the setting.
    static let silentRoundTrips: UInt64 = 4
    /// How often the timeout of a session may double.
    static let timeoutDoublings: UInt64 = 4
    /// For this long, each check sends a silent host a connection request. Then the usual backoff applies.
    static let redialMilliseconds: UInt64 = 8000

    /// How long, and how many, accepted sessions without a connection are kept for their initiators to reconnect.
    public static let keepMilliseconds = 60_000
    public static let keptSessions = 1024
    /// The maximum number of connections, and how many of them may still be in their handshake.
    public static let connections = 8192
    public static let handshakes = 1024

    /// Bytes and frames that are collected before they are given to a socket.
    static let gatheredBytes = 256 << 10
    /// See `gatheredBytes`.
    static let gatheredFrames = 256
    /// The maximum number of payload parts in the collected frames: one for each frame, plus the runs that were not
    /// copied and the parts around them.
    static let gatheredParts = gatheredFrames + 2 * (gatheredBytes / Payload.shortestRun + Payload.mostRuns)
    /// Nothing more is given to a socket when it has more than `high` unsent bytes, until it has fewer than `low`.
    static let unsentBytes = (low: 1 << 20, high: 4 << 20)
    /// The maximum size of the receive buffer, and the maximum number of reads in one turn.
    static let receiveBytes = 64 << 10
    static let receivesPerTurn: UInt = 16
    /// After this many bytes, the rest waits for the next turn. So a long message is passed on while the next one
    /// arrives.
    static let receivedPerTurn = 1 << 20
    /// If at least this many bytes of a payload are still to come, they are received directly into the destination
    /// buffer.
    static let directBytes = 16 << 10

    /// Stops the program when the limits contradict each other.
    static func assertConsistent() {
        precondition(2 * gatheredParts < 1024, "what the system takes at once is at most so many pieces")
        precondition(handshakeBytes < payloadBytes && payloadBytes < Int(UInt32.max), "payload limits")
        precondition(nameBytes + reasonBytes + 256 < handshakeBytes, "a hello or a refusal fits its limit")
        // Otherwise a single message could exceed what a session may hold.
        precondition(payloadBytes <= unacknowledgedBytes, "a session holds the largest message")
        // Otherwise the sender would reach its limit before an acknowledgement is due at the receiver.
        precondition(acknowledgeMessages < unacknowledgedMessages / 4, "acknowledgements come before the bound")
        precondition(acknowledgeBytes < unacknowledgedBytes / 4, "acknowledgements come before the bound")
        precondition(firstBackOffMilliseconds <= lastBackOffMilliseconds, "back-off")
        // A peer that reconnects after the longest pause and a whole handshake still finds its session.
        precondition(keepMilliseconds > 2 * lastBackOffMilliseconds + 2 * handshakeMilliseconds, "kept long enough")
        precondition(livenessMilliseconds > 4 * acknowledgeMilliseconds, "a living peer is heard in every period")
        precondition(handshakes <= connections && unsentBytes.low < unsentBytes.high, "connections and marks")
    }
}
