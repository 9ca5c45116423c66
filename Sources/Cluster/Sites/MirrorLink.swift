import Wire

/// What the monitors of a site know about the mirror of one pool.
package struct MirrorLink: Hashable, Sendable {
    /// The name of this site.
    package var siteName: String
    package var peer: SiteToken?
    package var witness = WitnessSetting()
    /// True while this site writes without votes, because an administrator has declared the other site down.
    package var isResumed = false

    init(siteName: String) { self.siteName = siteName }

    /// The link with only those keys that writers need.
    var forWriters: MirrorLink {
        var link = self
        (link.peer, link.witness.token) = (peer?.forWriters, witness.token?.forWriters)
        return link
    }

    /// Returns nil for empty input, which means that the pool has no link.
    package init?(decoding bytes: Bytes) throws(WireError) {
        guard !bytes.isEmpty else { return nil }
        var reader = ByteReader(bytes)
        self = try reader.versioned("link of a mirror", supported: 1) { r, _ throws(WireError) in
            var link = MirrorLink(siteName: try r.readString(atMost: SiteLimits.nameBytes))
            link.peer = try r.readOptional { r throws(WireError) in try SiteToken(from: &r) }
            link.witness = try WitnessSetting(from: &r)
            link.isResumed = try r.readBool()
            return link
        }
    }

    var encoded: Bytes {
        .encoding { writer in
            writer.versioned(1) { w in
                w.writeString(siteName)
                w.writeOptional(peer) { $1.encode(into: &$0) }
                witness.encode(into: &w)
                w.writeBool(isResumed)
            }
        }
    }
}

/// The witness that both sites have agreed on.
///
/// Both sites store the setting before the witness learns of it, and only a later generation replaces it. So a site
/// always stores its fences at the same witness that the other site queries.
package struct WitnessSetting: Hashable, Sendable, WireRecord {
    package var generation: UInt64 = 0
    /// The ID under which the witness knows this pair of sites. Every new witness setting gets a new ID.
    package var enrolment = UniqueID(high: 0, low: 0)
    /// Nil if there is no witness.
    package var token: SiteToken?

    init() {}

    package init(generation: UInt64, enrolment: UniqueID, token: SiteToken?) {
        (self.generation, self.enrolment, self.token) = (generation, enrolment, token)
    }

    package init(fields: inout Fields<Self>) throws(WireError) {
        generation = try fields.next(\.generation)
        enrolment = try fields.next(\.enrolment)
        token = try fields.next(\.token)
    }
}
