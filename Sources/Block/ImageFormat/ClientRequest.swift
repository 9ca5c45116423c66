import Wire

/// A notification about the clients that use an image through gateways. Each session answers with `ServedClients`.
/// Earlier releases reread the header instead.
package enum ClientRequest: Hashable, Sendable {
    case list
    /// Close the connections of clients whose machines no longer answer.
    case dropDead
    /// Close the connections of the client with this name, address or process id.
    case drop(String)

    private static let dropPrefix = Bytes("drop client ")

    package init?(_ payload: Bytes) {
        if let simple = [Self.list, .dropDead].first(where: { $0.payload == payload }) {
            self = simple
            return
        }
        let count = Self.dropPrefix.count
        guard payload.count > count, payload[0..<count] == Self.dropPrefix else { return nil }
        self = .drop(String(payload[count..<payload.count]))
    }

    package var payload: Bytes {
        switch self {
        case .list: Bytes("list clients")
        case .dropDead: Bytes("drop dead clients")
        case .drop(let client): Bytes(Self.dropPrefix.array + client.utf8)
        }
    }
}

/// One session's reply to a `ClientRequest`: the clients that it has listed or dropped.
package struct ServedClients: Hashable, Sendable, WireRecord {
    package struct Client: Hashable, Sendable, WireRecord {
        package var name: String
        /// False if the client sees a new image size only after it reconnects.
        package var tracksSize: Bool

        package init(name: String, tracksSize: Bool) { (self.name, self.tracksSize) = (name, tracksSize) }

        package init(fields: inout Fields<Self>) throws(WireError) {
            name = try fields.next(\.name, atMost: OwnershipLimits.maxTextBytes)
            tracksSize = try fields.next(\.tracksSize)
        }
    }

    package let clients: [Client]
    /// The snapshot that they read; nil for the image itself.
    package var snapshot: SnapID?
    /// True if the session ends, because it has no other clients.
    package var isEnding: Bool

    package init(_ clients: [Client] = [], snapshot: SnapID? = nil, isEnding: Bool = false) {
        var seen: Set<String> = []
        self.clients = Array(clients.filter { seen.insert($0.name).inserted }.prefix(OwnershipLimits.maxPeers))
        (self.snapshot, self.isEnding) = (snapshot, isEnding)
    }

    package init(fields: inout Fields<Self>) throws(WireError) {
        try fields.versioned("clients of an image")
        let clients = try fields.next(\.clients, atMost: OwnershipLimits.maxPeers)
        let snap = try fields.derived(SnapID.self) { $0.snapshot ?? .head }
        self.init(clients, snapshot: snap == .head ? nil : snap, isEnding: try fields.next(\.isEnding))
    }
}
