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
package struct SiteToken: Hashable, Sendable {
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
    package var text: String { Base64.encode(.encoding { encode(into: &$0) }) }

    /// Parses `text`. White space does not count, because mail programs wrap long lines.
    package init?(text: String) {
        guard let bytes = Base64.decode(text.filter { !$0.isWhitespace }) else { return nil }
        var reader = ByteReader(bytes)
        guard let token = try? SiteToken(from: &reader), reader.remaining == 0 else { return nil }
        self = token
    }

    init(from reader: inout ByteReader) throws(WireError) {
        self = try reader.versioned("token of a site", supported: 1) { r, _ throws(WireError) in
            let name = try r.readString(atMost: SiteLimits.nameBytes)
            let address = SiteAddress(
                cluster: try UniqueID(from: &r),
                monitors: try r.readArray(atMost: SiteLimits.monitors) { r throws(WireError) in try Endpoint(from: &r)
                },
                pool: try r.readOptional { r throws(WireError) in PoolID(try r.readI64()) }, key: try r.readKey())
            return SiteToken(name: name, address: address, voteKey: try r.readKey())
        }
    }

    func encode(into writer: inout ByteWriter) {
        writer.versioned(1) { w in
            w.writeString(name)
            address.cluster.encode(into: &w)
            w.writeArray(address.monitors) { $1.encode(into: &$0) }
            w.writeOptional(address.pool) { $0.writeI64($1.rawValue) }
            for key in [address.key, voteKey] {
                w.writeOptional(key) { w, key in
                    w.writeString(key.name.text)
                    w.writeString(key.secret?.text ?? "")
                }
            }
        }
    }
}

extension ByteReader {
    fileprivate mutating func readKey() throws(WireError) -> Keyring.Entry? {
        try readOptional { r throws(WireError) in
            guard let name = EntityName(try r.readString(atMost: EntityName.limit)),
                let secret = Secret(text: try r.readString(atMost: 256))
            else { throw WireError("a key is damaged") }
            return Keyring.Entry(name: name, secret: secret)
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
