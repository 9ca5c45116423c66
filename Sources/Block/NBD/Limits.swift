import NIOCore

/// All limits of the NBD server. Those that come from the protocol name their section of `doc/proto.md`.
/// Their relations are checked when a server is created.
public enum Limits {
    // MARK: Negotiation

    /// Longest string on the wire in bytes ("Values": strings are limited to 4096 bytes).
    public static let stringBytes = 4096
    /// Longest name in a LIST reply, in bytes: nbd-client 3.24 crashes on 1024. Longer names can be opened, but not
    /// listed.
    public static let listedNameBytes = 1023
    /// Most names in one LIST reply. A directory with more is answered "too big", because a list cut without notice
    /// would look complete.
    public static let listedNames = 65_536
    /// Longest text of an error reply in bytes: qemu disconnects on a payload over 1000.
    public static let errorTextBytes = 255
    /// Longest option payload that is kept in memory, in bytes: the longest name with a few thousand information
    /// requests. Longer payloads are read and discarded.
    public static let optionPayloadBytes = 16 * 1024
    /// The maximum number of consecutive options that request neither an export nor the export list. Other options are
    /// not limited, because clients that list exports query every export.
    public static let idleOptions = 1024
    /// Contexts that a client may choose for one export.
    public static let metaContexts = 32
    /// The timeout for a client to complete its next option, in seconds. The client is disconnected after one to two
    /// such periods.
    public static let handshakeSeconds = 10

    // MARK: Transmission

    /// Longest payload of a request or reply in bytes ("Block size constraints": every client may assume 32 MiB).
    public static let payloadBytes = 32 * 1024 * 1024
    /// Requests of one connection that the export may have at a time. nbdcopy sends 64, the kernel 128.
    public static let requestsInFlight = 256
    /// Reading stops while the requests of one connection hold this many bytes of payload; the last accepted one may
    /// exceed this by its own length.
    public static let bytesInFlight = 64 * 1024 * 1024
    /// Reading stops while this many bytes of payload are held by the requests of all connections of a server, and by
    /// replies that clients do not read. Connections that hold less than `ownBytes` are exempt. Large hosts allow more.
    public static let serverBytesInFlight = 256 * 1024 * 1024
    /// The bytes that a connection's requests may always hold, whatever other connections do. This is enough for the
    /// kernel's 128 small requests. It is also the length of the pieces of a split request.
    public static let ownBytes = 1024 * 1024
    /// Requests are no longer accepted while this many bytes of replies wait to be given to the socket.
    public static let replyBytes = 4 * 1024 * 1024
    /// Memory for collected replies is allocated at once up to this many bytes.
    public static let gatheredReplyBytes = 256 * 1024
    /// If a write's payload still lacks this many bytes, the rest is received directly into its final place.
    public static let directBytes = 16 * 1024

    /// The changes of an export that are compared with those of its other connections. A connection that has been idle
    /// for longer confirms its use before any change.
    package static let rememberedChanges = 4096
    /// After this many changes of an export, its busy connections look for acknowledgements.
    static let unconfirmedChanges = 64
    /// How long a change waits for an overlapping one of another connection, whose client is asked to confirm it.
    package static let siblingDelay = TimeAmount.seconds(1)

    /// Most extents in one reply to a block status request; the client asks again for what follows them.
    public static let statusExtents = 16_384

    // MARK: Sockets

    /// Connections of one server, unless its options say otherwise. An idle one takes some 20 KiB, and 50 with TLS.
    public static let connections = 16_384
    /// Connections that may wait to be accepted.
    static let backlog: CInt = 1024
    /// How many excess clients at a time are told why they are refused. Any further connections are just closed.
    public static let refusedConnections = 64
    /// The maximum number of abandoned connections, as a multiple of the connection limit. An abandoned connection has
    /// lost its client, but still has requests in flight.
    static let abandonedPerConnection = 4
    /// Requests are no longer accepted when a socket has more unsent bytes than `high`, until it has fewer than `low`.
    public static let unsentBytes = (low: 1024 * 1024, high: 4 * 1024 * 1024)
    /// Smallest, first and largest size of the buffer for one `recv`, in bytes.
    public static let receiveBytes = (least: 2048, first: 16 * 1024, greatest: 64 * 1024)
    /// Bytes in flight to the client of a unix socket: enough for several large reads.
    public static let localBytes = 2 * 1024 * 1024
    /// Full receive buffers that are read before the replies to them are sent.
    public static let receivesPerTurn: UInt = 8
    /// After this many bytes, the rest waits for the next turn. So a long write is passed on while the next one arrives.
    public static let receivedPerTurn = 1024 * 1024
    /// Seconds that a connection being closed has to receive its last replies.
    public static let lingerSeconds = 10
    /// An idle TCP connection is probed after `idle` seconds, and then every `interval` seconds.
    static let keepAliveSeconds = (idle: 10, interval: 5)
    /// A client whose machine has answered no probe for this many seconds counts as dead if its export is needed.
    public static let silenceSeconds: UInt32 = 30
    /// How many seconds a silent client's connection is kept if no other client needs its export. This is long, because
    /// a paused `nbd-client` could not reconnect.
    static let keptSilenceSeconds = 7 * 86_400
    /// Longest file of pre-shared keys, in bytes.
    public static let keyFileBytes = 1024 * 1024
    /// Largest disk in memory, in bytes: 16 TiB of address space.
    public static let memoryDiskBytes: UInt64 = 1 << 44
    /// Longest path of a unix socket in bytes (`sun_path` with its terminator is 108).
    public static let unixPathBytes = 107

    // MARK: Handover

    /// Seconds from the start of a handover until the connections that no successor serves are closed.
    package static let handoverSeconds = 60
    /// The most unread and unsent bytes that a server hands over. Connections that exceed it are closed.
    static let handedBytes = 1 << 30
    /// How often a handover looks for connections whose requests have ended.
    static let handoverPollInterval = Duration.milliseconds(1)
    /// How long a handover waits for requests in flight, before it leaves them to the successor.
    static let handoverCompletionTime = Duration.seconds(1)
    /// How long a handover waits for the exports to close.
    static let handoverClosingTime = Duration.seconds(2)

    /// Stops the program when the limits contradict each other.
    static func check() {
        precondition(errorTextBytes < 1000, "qemu disconnects on longer error texts")
        precondition(listedNameBytes < 1024 && listedNameBytes <= stringBytes, "nbd-client dies on longer names")
        precondition(optionPayloadBytes >= stringBytes + 6, "the longest name must fit into an option")
        precondition(bytesInFlight >= payloadBytes, "the longest request must be admitted")
        precondition(serverBytesInFlight >= bytesInFlight, "one connection alone must reach its own limit")
        precondition(0 < ownBytes && ownBytes <= bytesInFlight, "a connection that holds nothing must get on")
        precondition(unsentBytes.low < unsentBytes.high, "water marks")
        precondition(
            receiveBytes.least <= receiveBytes.first && receiveBytes.first <= receiveBytes.greatest, "receive sizes")
        precondition(gatheredReplyBytes <= replyBytes, "what is gathered at once must not exceed what may wait")
    }
}
