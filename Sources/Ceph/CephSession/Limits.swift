/// The limits of connections with Ceph's clients, in one place.
enum SessionLimits {
    /// Connections at a time. At a monitor, a client may have a second one for the manager.
    static let connections = 16384
    /// How long a client may take to say who it is.
    static let handshakeMilliseconds: Int64 = 10_000
    /// Bytes handed to the socket and not taken yet, above which nothing more is handed over nor read from the client, and below which it
    /// goes on. With the most that wait then, the client is given up.
    static let unsentBytes = (low: 1 << 20, high: 4 << 20, most: 1 << 30)
    /// Seconds without a word after which the system asks whether a client is there, and between two questions.
    static let silentSeconds = 60
    static let askingSeconds = 10
}
