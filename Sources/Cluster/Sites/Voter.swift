import Protocol
import Wire

/// The records of monitors, as a `Voter` reads them.
package protocol VoterRecords {
    func value(_ key: String) -> Bytes?
    /// The records with this prefix, by their whole keys, in order.
    func values(under prefix: String) -> [(key: String, value: Bytes)]
}

/// How monitors answer a `MirrorRequest`. A state machine without I/O: the caller stores `changes`, and then replies.
///
/// | key | value |
/// |---|---|
/// | `mirror-link/` + pool | `MirrorLink` |
/// | `mirror-fence/` + pool + `/` + image | a `SiteTerm`, as a list of one |
/// | `mirror-witness/` + enrolment | empty |
/// | `mirror-witness/` + enrolment + `/` + image | a `SiteTerm`, as a list of one |
package struct Voter {
    package struct Refusal: Error {
        package var errno: Int32
        package var message: String
    }

    /// The records to set, or to remove if the value is nil.
    package private(set) var changes: [(key: String, value: Bytes?)] = []
    private let records: any VoterRecords
    private let linkKey: String
    private let fencePrefix: String

    /// `pool` is nil for the requests to a witness.
    package init(_ records: any VoterRecords, pool: PoolID?) {
        self.records = records
        let id = pool.map { "\($0.rawValue)" } ?? ""
        (linkKey, fencePrefix) = ("mirror-link/\(id)", "mirror-fence/\(id)/")
    }

    package mutating func answer(_ request: MirrorRequest) throws(Refusal) -> Bytes {
        switch request {
        case .link: return try storedLink()?.encoded ?? .empty
        case .voters: return try storedLink()?.forWriters.encoded ?? .empty
        case .setName(let name):
            var link = try storedLink() ?? MirrorLink(siteName: name)
            link.siteName = name
            store(link)
        case .setPeer(let token): try setPeer(token)
        // The fences stay: the same site may become the peer again, and still believe that it is the primary.
        case .removePeer: store(MirrorLink(siteName: try pairedLink().siteName))
        case .removeLink:
            if let peer = try storedLink()?.peer {
                throw Refusal(errno: Errno.busy, message: "the pool has the peer \(peer.name): remove that peer first")
            }
            changes.append((linkKey, nil))
        case .setWitness(let choice): return try setWitness(choice)
        case .resume(let isOn):
            var link = try pairedLink()
            link.isResumed = isOn
            store(link)
        case .fence(let terms):
            try raiseFences(terms, under: fencePrefix)
            return try storedLink()?.encoded ?? .empty
        case .ask(let images, let site):
            if let site, try pairedLink().peer?.address.cluster != site {
                throw Refusal(errno: Errno.notConnected, message: "the pool has another peer there")
            }
            return try fences(of: images, under: fencePrefix)
        case .enrol(let enrolment, let terms, let former): try enrol(enrolment, terms, replacing: former)
        case .fenceAtWitness(let enrolment, let terms):
            try raiseFences(terms, under: try enrolledKeyPrefix(of: enrolment))
        case .askWitness(let enrolment, let images):
            return try fences(of: images, under: try enrolledKeyPrefix(of: enrolment))
        }
        return .empty
    }

    /// Removes the records of a pool that is deleted.
    package mutating func forgetPool() {
        if records.value(linkKey) != nil { changes.append((linkKey, nil)) }
        changes += records.values(under: fencePrefix).map { ($0.key, nil) }
    }

    // MARK: The link

    private func storedLink() throws(Refusal) -> MirrorLink? {
        do { return try MirrorLink(decoding: records.value(linkKey) ?? .empty) } catch {
            throw Self.damagedRecordError(error)
        }
    }

    private func pairedLink() throws(Refusal) -> MirrorLink {
        guard let link = try storedLink(), link.peer != nil else {
            throw Refusal(errno: Errno.notConnected, message: "the pool has no peer: import a token first")
        }
        return link
    }

    private mutating func store(_ link: MirrorLink) {
        if records.value(linkKey) != link.encoded { changes.append((linkKey, link.encoded)) }
    }

    private mutating func setPeer(_ token: SiteToken) throws(Refusal) {
        guard var link = try storedLink() else {
            throw Refusal(errno: Errno.notConnected, message: "the token was withdrawn: create a new one")
        }
        if let peer = link.peer,
            peer.address.cluster != token.address.cluster || peer.address.pool != token.address.pool
        {
            throw Refusal(
                errno: Errno.exists,
                message: "the pool at \(link.siteName) has the peer \(peer.name) already: remove that peer first")
        }
        link.peer = token
        store(link)
    }

    private mutating func setWitness(_ choice: WitnessSetting) throws(Refusal) -> Bytes {
        var link = try pairedLink()
        guard choice.generation > link.witness.generation || choice == link.witness else {
            throw Refusal(errno: Errno.busy, message: "another command is changing the witness: try again")
        }
        link.witness = choice
        store(link)
        var all: [SiteTerm] = []
        for record in records.values(under: fencePrefix) { all += try Self.decodeTerms(record.value) }
        return all.encoded
    }

    // MARK: Fences

    private func fences(of images: [UniqueID], under prefix: String) throws(Refusal) -> Bytes {
        var found: [SiteTerm] = []
        for image in images { found += try Self.decodeTerms(records.value(prefix + image.description)) }
        return found.encoded
    }

    private mutating func raiseFences(_ terms: [SiteTerm], under prefix: String) throws(Refusal) {
        for term in terms {
            let key = prefix + term.image.description
            let fence = try Self.decodeTerms(records.value(key)).first
            guard term.passes(fence) else {
                throw Refusal(errno: Errno.busy, message: "the other site has been promoted by force meanwhile")
            }
            if let fence, fence.isFinal, fence.site != term.site, !term.isFinal {
                throw Refusal(errno: Errno.busy, message: "the other site has ended the mirroring meanwhile")
            }
            if term != fence { changes.append((key, [term].encoded)) }
        }
    }

    // MARK: The witness

    private static func key(of enrolment: UniqueID) -> String { "mirror-witness/\(enrolment)" }

    private func enrolledKeyPrefix(of enrolment: UniqueID) throws(Refusal) -> String {
        guard records.value(Self.key(of: enrolment)) != nil else {
            throw Refusal(
                errno: Errno.notConnected,
                message: "the witness does not know these sites: repeat 'rbd mirror pool witness' while both are up")
        }
        return Self.key(of: enrolment) + "/"
    }

    private mutating func enrol(_ enrolment: UniqueID, _ terms: [SiteTerm], replacing former: UniqueID) throws(Refusal)
    {
        let key = Self.key(of: enrolment)
        // A repeated request must not lower a fence that was raised since.
        guard records.value(key) == nil else { return }
        changes += records.values(under: Self.key(of: former)).map { ($0.key, nil) }
        changes.append((key, .empty))
        let highest = Dictionary(terms.map { ($0.image, $0) }) { one, other in
            // Both sites were forced to the same term, so neither may write.
            guard one.number != other.number || one.site == other.site else {
                return SiteTerm(image: one.image, number: one.number, site: enrolment)
            }
            return one.number > other.number ? one : other
        }
        try raiseFences(terms.compactMap { highest[$0.image] }, under: key + "/")
    }

    private static func decodeTerms(_ value: Bytes?) throws(Refusal) -> [SiteTerm] {
        guard let value else { return [] }
        do { return try SiteTerm.list(decoding: value) } catch { throw damagedRecordError(error) }
    }

    private static func damagedRecordError(_ error: WireError) -> Refusal {
        Refusal(errno: Errno.inputOutput, message: "a record of the mirror cannot be read: \(error)")
    }
}
