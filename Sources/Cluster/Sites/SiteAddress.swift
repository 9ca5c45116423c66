import Authentication
import ClusterMap
import Wire

/// How to reach the monitors of another cluster: the other site of a mirror, or its witness.
package struct SiteAddress: Hashable, Sendable {
    package var cluster: UniqueID
    package var monitors: [Endpoint]
    /// The mirrored pool there; nil for a witness.
    package var pool: PoolID?
    /// Nil if that cluster requires no keys.
    package var key: Keyring.Entry?

    package init(cluster: UniqueID, monitors: [Endpoint], pool: PoolID?, key: Keyring.Entry?) {
        (self.cluster, self.monitors, self.pool, self.key) = (cluster, monitors, pool, key)
    }
}

/// The address and credentials with which another cluster can mirror a pool of this cluster, or use this cluster as a
/// witness.
package struct SiteToken: Hashable, Sendable, WireRecord {
    /// The name that people know the site by.
    package var name: String
    package var address: SiteAddress
    /// A key that may only ask for votes. Every writer of a mirrored image gets it.
    package var voteKey: Keyring.Entry?

    package init(name: String, address: SiteAddress, voteKey: Keyring.Entry?) {
        (self.name, self.address, self.voteKey) = (name, address, voteKey)
    }

    /// A copy of the token for writers, without the privileged key. It only allows asking for votes.
    var forWriters: SiteToken {
        var token = self
        token.address.key = voteKey
        return token
    }

    // MARK: Encoding

    /// One line of Base64.
    package var text: String { Base64.encode(encoded) }

    /// Parses `text`. White space does not count, because mail programs wrap long lines.
    package init?(text: String) {
        guard let bytes = Base64.decode(text.filter { !$0.isWhitespace }) else { return nil }
        var reader = ByteReader(bytes)
        guard let token = try? SiteToken(from: &reader), reader.remaining == 0 else { return nil }
        self = token
    }

    package init(fields: inout Fields<Self>) throws(WireError) {
        try fields.versioned("token of a site")
        name = try fields.next(\.name, atMost: SiteLimits.nameBytes)
        address = SiteAddress(
            cluster: try fields.next(\.address.cluster),
            monitors: try fields.next(\.address.monitors, atMost: SiteLimits.monitors),
            pool: try fields.next(\.address.pool), key: try fields.key(\.address.key))
        voteKey = try fields.key(\.voteKey)
    }
}

extension Fields {
    fileprivate mutating func key(_ path: KeyPath<Record, Keyring.Entry?>) throws(WireError) -> Keyring.Entry? {
        try next(path) { reader throws(WireError) in
            try reader.readOptional { r throws(WireError) in
                guard let name = EntityName(try r.readString(atMost: EntityName.limit)),
                    let secret = Secret(text: try r.readString(atMost: 256))
                else { throw WireError("a key is damaged") }
                return Keyring.Entry(name: name, secret: secret)
            }
        } write: { writer, key in
            writer.writeOptional(key) { w, key in
                w.writeString(key.name.text)
                w.writeString(key.secret?.text ?? "")
            }
        }
    }
}

/// The limits of messages between sites.
package enum SiteLimits {
    package static let nameBytes = 128
    static let monitors = 64
    /// The images in one request. The monitors keep no more records than this.
    static let images = 1 << 16
}
