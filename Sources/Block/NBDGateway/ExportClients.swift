import NBD
import RBD

/// The connections of an export, and how its clients have left. Confined to the image's event loop.
struct ExportClients {
    enum Departure {
        /// The clients have disconnected, and will not come back.
        case clean
        /// A connection was lost, and no client has connected since. It may be about to reconnect.
        case lost
        /// The gateway has closed the connection, because the image was needed or an administrator asked for it.
        case dropped
        /// The connections are between two processes of the gateway.
        case handedOver
    }

    /// Each connection is listed once.
    private(set) var all: [ExportClient] = []
    private(set) var departure = Departure.clean
    /// True if a connection was lost after it had sent requests.
    private(set) var hasLostClient = false
    private var hasDroppedClient = false

    /// One name for each connection.
    var names: [String] { all.map(\.name) }

    /// The connections that a restart closes, each with the reason.
    var closedAtRestart: [String] {
        all.compactMap { client in client.handoverObstacle.map { "\(client.name) (\($0))" } }
    }

    mutating func add(_ client: ExportClient) {
        assert(!all.contains { $0 === client }, "\(client.name) joins twice")
        all.append(client)
        (departure, hasDroppedClient) = (.clean, false)
    }

    mutating func markHandedOver() { (departure, hasDroppedClient) = (.handedOver, false) }

    mutating func remove(_ client: ExportClient) { all.removeAll { $0 === client } }

    /// Records a lost connection. A connection that never sent a request does not count, because the device supervisor
    /// also offers the kernel connections that it does not need.
    mutating func connectionLost(hasAsked: Bool) {
        hasLostClient = hasLostClient || hasAsked
        // An unused connection may have replaced a used one.
        if hasLostClient { departure = hasDroppedClient ? .dropped : .lost }
    }

    /// Returns the connections that `request` selects. The caller must close them, unless the request is `.list`.
    mutating func select(for request: ClientRequest) -> [ExportClient] {
        let selected =
            switch request {
            case .list: all
            case .dropDead: all.filter { $0.isSilent() }
            case .drop(let name): all.filter { PeerName.matches($0.name, name) }
            }
        if request != .list, !selected.isEmpty { hasDroppedClient = true }
        return selected
    }
}
