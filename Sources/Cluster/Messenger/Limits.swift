import Protocol
import Wire

/// The limits of the messenger, in one place.
public enum MessengerLimits {
    /// Bytes of a frame's payload.
    public static let payloadBytes = MessageLimits.encodedSize
    /// Bytes of a frame's payload before the handshake is done: a hello, a welcome or a refusal.
    public static let handshakeBytes = 4096
    /// Bytes of the name in an entity.
    public static let nameBytes = 255
    /// Bytes of a refusal's reason.
    public static let reasonBytes = 1024
    /// How long a connection may take from its beginning to the end of its handshake.
    public static let handshakeMilliseconds = 10_000

    /// Messages and bytes of one session that wait for their acknowledgement before the owner is asked to slow down.
    public static let unacknowledgedMessages = 16_384
    public static let unacknowledgedBytes = 256 << 20
    /// A session that holds this many times as much is given up, and both sides are notified.
    public static let overflowFactor = 4

    /// Messages and bytes received that are acknowledged at the end of the turn, even if no message can carry the
    /// acknowledgement.
    public static let acknowledgeMessages = 64
    public static let acknowledgeBytes = 4 << 20
    /// How long an acknowledgement for less than that waits at most for a message to carry it.
    public static let acknowledgeMilliseconds = 20

    /// The first pause between two attempts to connect; it doubles up to the last.
    public static let firstBackOffMilliseconds = 50
    public static let lastBackOffMilliseconds = 2_000
    /// How often an idle connection is probed, and after how many silent periods it has failed.
    public static let livenessMilliseconds = 5_000
    public static let silentPeriods = 4

    /// How long, and how many, accepted sessions without a connection are kept for their initiators to reconnect.
    public static let keepMilliseconds = 60_000
    public static let keptSessions = 1024
    /// Connections at a time, and how many of them may still be in their handshake.
    public static let connections = 8192
    public static let handshakes = 1024

    /// Bytes and frames that are collected before they are given to a socket.
    static let gatheredBytes = 256 << 10
    /// See `gatheredBytes`.
    static let gatheredFrames = 256
    /// Parts of the payloads of the collected frames: one for each frame, plus those around and inside the runs that
    /// were not copied.
    static let gatheredParts = gatheredFrames + 2 * (gatheredBytes / Payload.shortestRun + Payload.mostRuns)
    /// Nothing more is given to a socket when it has more than `high` unsent bytes, until it has fewer than `low`.
    static let unsentBytes = (low: 1 << 20, high: 4 << 20)
    /// The largest receive buffer, and the reads of one turn.
    static let receiveBytes = 64 << 10
    static let receivesPerTurn: UInt = 16
    /// After this many bytes, the rest waits for the next turn. So a long message is passed on while the next one
    /// arrives.
    static let receivedPerTurn = 1 << 20
    /// If a payload still lacks this much, the rest is received directly into its destination buffer.
    static let directBytes = 16 << 10

    /// Stops the program when the limits contradict each other.
    static func check() {
        precondition(2 * gatheredParts < 1024, "what the system takes at once is at most so many pieces")
        precondition(handshakeBytes < payloadBytes && payloadBytes < Int(UInt32.max), "payload limits")
        precondition(nameBytes + reasonBytes + 256 < handshakeBytes, "a hello or a refusal fits its limit")
        // Otherwise a single message could exceed what a session may hold.
        precondition(payloadBytes <= unacknowledgedBytes, "a session holds the largest message")
        // Otherwise the sender reaches its limit before the receiver has a reason to acknowledge.
        precondition(acknowledgeMessages < unacknowledgedMessages / 4, "acknowledgements come before the bound")
        precondition(acknowledgeBytes < unacknowledgedBytes / 4, "acknowledgements come before the bound")
        precondition(firstBackOffMilliseconds <= lastBackOffMilliseconds, "back-off")
        // A peer that reconnects after the longest pause and a whole handshake still finds its session.
        precondition(keepMilliseconds > 2 * lastBackOffMilliseconds + 2 * handshakeMilliseconds, "kept long enough")
        precondition(livenessMilliseconds > 10 * acknowledgeMilliseconds, "a living peer is heard in every period")
        precondition(handshakes <= connections && unsentBytes.low < unsentBytes.high, "connections and marks")
    }
}
