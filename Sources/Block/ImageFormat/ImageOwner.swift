import Wire

/// The writer of an image according to its header: the session that took it over last, or all hosts that share it.
public struct ImageOwner: Hashable, Sendable, WireRecord {
    /// The client instance of the owning session; 0 if the image is shared.
    public var client: UInt64
    /// A readable description: the gateway, and the client that uses the image through it.
    public var name: String
    /// The identity that stays the same when a client reconnects; empty if clients do not reconnect.
    public var seat: String
    /// When the owner's clients lost their last connection, in seconds since 1970; 0 while connected.
    package var leftAt: UInt64 = 0

    /// An exclusive owner.
    public init(client: UInt64, name: String, seat: String) {
        (self.client, self.name, self.seat) = (client, name, seat)
    }

    /// Stands for all clients that have opened the image in shared mode.
    package static let shared = ImageOwner(client: 0, name: "hosts that share it", seat: "")

    /// Several hosts change the image at once.
    public var isShared: Bool { client == 0 }

    /// Separates the gateway's name from the client's address in an owner's name.
    package static let separator: Character = "/"

    /// The name of the gateway's process, without the client's address.
    package var process: String { String(name.prefix { $0 != Self.separator }) }

    public init(fields: inout Fields<Self>) throws(WireError) {
        try fields.versioned("owner of an image")
        client = try fields.next(\.client)
        name = try fields.next(\.name, atMost: OwnershipLimits.maxTextBytes)
        seat = try fields.next(\.seat, atMost: OwnershipLimits.maxTextBytes)
        leftAt = try fields.next(\.leftAt)
    }
}

/// Limits on the owner information in headers.
package enum OwnershipLimits {
    /// The maximum length of a peer's address or a seat, in bytes.
    package static let maxPeerOrSeatBytes = 128
    /// The number of peers that a header lists for one session.
    package static let maxPeers = 16
    /// The maximum length of a text in the header, in bytes.
    package static let maxTextBytes = 512
    /// The number of devices that a header remembers. A displaced device that is forgotten counts as newly mapped.
    package static let maxDevices = 1024
    /// The maximum number of attachments of an image.
    package static let maxAttachments = 256
    /// The maximum length of a holder's name in bytes. Kubernetes allows 256 for the id of a node.
    package static let maxHolderBytes = 256
    /// Seconds after which a disconnected client is no longer expected back. Until then, any client that connects with
    /// the same seat counts as that client.
    package static let returnSeconds: UInt64 = 600
}
