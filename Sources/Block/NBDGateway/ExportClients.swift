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
    }

    private(set) var all: [ExportClient] = []
    private(set) var departure = Departure.clean
    /// A lost connection had used the image.
    private(set) var hasLostClient = false
    private var hasDroppedClient = false

    /// One name for each connection.
    var names: [String] { all.map(\.name) }

    mutating func joined(_ client: ExportClient) {
        all.append(client)
        (departure, hasDroppedClient) = (.clean, false)
    }

    mutating func left(_ client: ExportClient) { all.removeAll { $0 === client } }

    /// The supervisor of a kernel device offers it connections that it may not need: the loss of an unused one does not
    /// matter.
    mutating func connectionLost(hasAsked: Bool) {
        hasLostClient = hasLostClient || hasAsked
        // An unused connection may have replaced a used one.
        if hasLostClient { departure = hasDroppedClient ? .dropped : .lost }
    }

    /// The connections that a request concerns. Unless it only lists them, the caller must close them.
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
