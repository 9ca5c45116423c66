import Wire

/// Who changes an image, as its header says: the opening that took it over last, or all who share it.
public struct ImageOwner: Hashable, Sendable {
    /// The run of a client that stands for one opening of the image; 0 when several share it.
    public var client: UInt64
    /// How it calls itself, for people: the gateway, and who uses the image through it.
    public var name: String
    /// What stays the same when a client of the image connects anew; empty where nobody does.
    public var seat: String
    /// When the last connection of its clients was lost, in seconds since 1970; 0 while there is one.
    package var leftAt: UInt64 = 0

    /// An opening that takes the image for itself.
    public init(client: UInt64, name: String, seat: String) {
        (self.client, self.name, self.seat) = (client, name, seat)
    }

    /// All who have opened the image to share it.
    package static let shared = ImageOwner(client: 0, name: "hosts that share it", seat: "")

    /// Several hosts change the image at once.
    public var isShared: Bool { client == 0 }

    /// The end of an owner's name that is its client's address, behind the gateway's name.
    package static let separator: Character = "/"

    package init(decoding bytes: Bytes) throws(WireError) {
        var reader = ByteReader(bytes)
        self = try reader.versioned("owner of an image", supported: 1) { r, _ throws(WireError) in
            var owner = ImageOwner(
                client: try r.readU64(), name: try r.readString(atMost: OwnershipLimits.text),
                seat: try r.readString(atMost: OwnershipLimits.text))
            owner.leftAt = try r.readU64()
            return owner
        }
    }

    package var encoded: Bytes {
        .encoding { writer in
            writer.versioned(1) { w in
                w.writeU64(client)
                w.writeString(name)
                w.writeString(seat)
                w.writeU64(leftAt)
            }
        }
    }
}

/// The limits of what headers say of owners, in one place.
package enum OwnershipLimits {
    /// Bytes of a peer's address, and of a seat.
    package static let part = 128
    /// Those that a header names of who use an image through one opening.
    package static let peers = 16
    /// Bytes of a text in the header.
    package static let text = 512
    /// Seconds after which a client whose connection was lost does not come back any more. Until then whoever connects at its
    /// seat is taken for it.
    package static let returnSeconds: UInt64 = 600
}
