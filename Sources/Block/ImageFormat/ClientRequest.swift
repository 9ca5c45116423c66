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
package struct ServedClients: Hashable, Sendable {
    package struct Client: Hashable, Sendable {
        package var name: String
        /// False if the client sees a new image size only after it reconnects.
        package var tracksSize: Bool

        package init(name: String, tracksSize: Bool) { (self.name, self.tracksSize) = (name, tracksSize) }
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

    package init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        self = try reader.versioned("clients of an image", supported: 1) { r, _ throws(WireError) in
            let clients = try r.readArray(atMost: OwnershipLimits.maxPeers) { r throws(WireError) in
                Client(name: try r.readString(atMost: OwnershipLimits.maxTextBytes), tracksSize: try r.readBool())
            }
            let snap = SnapID(try r.readU64())
            return ServedClients(clients, snapshot: snap == .head ? nil : snap, isEnding: try r.readBool())
        }
    }

    package var encoded: Bytes {
        .encoding { writer in
            writer.versioned(1) { w in
                w.writeArray(clients) { w, client in
                    w.writeString(client.name)
                    w.writeBool(client.tracksSize)
                }
                w.writeU64((snapshot ?? .head).rawValue)
                w.writeBool(isEnding)
            }
        }
    }
}
