/// The limits of a gateway's connections.
enum GatewayLimits {
    /// Bytes of one header or path, bytes of all headers, and the number of headers. A request that exceeds them is
    /// refused early.
    static let maxHeaderFieldBytes = 16 << 10
    static let maxHeaderListBytes = 64 << 10
    static let maxHeaderCount = 256
    /// The maximum size of one socket read, in bytes.
    static let readBytes = 32 << 10
    /// The maximum number of queued socket reads for a request body. If memory is short, the limit can drop to one. At
    /// the limit, TCP flow control stops the client.
    static let readsAhead = 8
    /// The memory charged for a connection, including its read buffer, and the extra charge for TLS.
    static let connectionMemory = readBytes + (8 << 10)
    static let encryptionMemory = 32 << 10
    /// The memory charged for a request: its head, one queued read, and two small content buffers.
    static let requestMemory = 96 << 10
    /// The timeouts in seconds for an idle connection, and for receiving a request's headers.
    static let idleSeconds: Int64 = 120
    /// During a transfer, a client must send or receive `minTransferBytes` within `transferSeconds`.
    static let transferSeconds: Int64 = 60
    static let minTransferBytes = 16 << 10
    /// Seconds for which a client may go on sending after it has received the last response. An earlier close could
    /// discard that response.
    static let closingSeconds: Int64 = 5
    /// Seconds between checks of these timeouts.
    static let checkSeconds: Int64 = 2
}
