/// The limits of the HTTPS server.
enum WebLimits {
    static let connections = 512
    /// A browser opens six connections, and a team may share an address.
    static let connectionsPerPeer = 128
    static let headerBytes = 32 << 10
    static let headerCount = 100
    static let bodyBytes = 64 << 10
    /// A client that sends more than this between two responses is disconnected.
    static let unansweredBytes = 512 << 10
    /// The time in which a client must read a response, and send its next request.
    static let clientTime: Duration = .seconds(60)
    /// The time in which a request is answered.
    static let responseTime: Duration = .seconds(60)
}
