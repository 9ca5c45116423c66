/// The limits of a gateway's connections, in one place.
enum GatewayLimits {
    /// Bytes of one header, or of a path, and of all headers; and their number. Longer ones are refused before all has come.
    static let header = 16 << 10
    static let headers = 64 << 10
    static let headerCount = 256
    /// Bytes that one read takes from a socket, at most.
    static let read = 32 << 10
    /// Reads of a body that may wait to be taken, if there is memory for more than one. Then TCP stops the client.
    static let readsAhead = 8
    /// Bytes that a connection counts as, with its buffer for reading; and what TLS adds.
    static let connectionMemory = read + (8 << 10)
    static let encryptionMemory = 32 << 10
    /// Bytes that a request counts as: its head, a read that waits, and two small buffers of content.
    static let requestMemory = 96 << 10
    /// Seconds between two requests of a connection, and for the head of one.
    static let idleSeconds: Int64 = 120
    /// Within so many seconds a client has to send or take so many bytes, while that is waited for.
    static let transferSeconds: Int64 = 60
    static let leastBytes = 16 << 10
    /// Seconds for which a client may go on sending after it has received the last answer. An earlier close could
    /// discard that answer.
    static let closingSeconds: Int64 = 5
    /// Seconds between two looks at these times.
    static let lookSeconds: Int64 = 2
}
