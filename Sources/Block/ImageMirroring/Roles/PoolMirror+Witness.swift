import Protocol
import RADOS
import RBD
import Sites
import Wire

/// The peer and the witness of a pool.
extension PoolMirror {
    /// Throws unless the site of a token can become the peer. `siteName` is a new name for this site.
    package func check(_ peer: SiteToken, forSite siteName: String?) async throws(RBDError) {
        let link = try await network.link()
        guard peer.address.pool != nil else {
            throw .invalid("this is the token of a witness: see 'rbd mirror pool witness'")
        }
        guard peer.address.cluster != (try await network.site()) else {
            throw .invalid("this cluster has made the token: import it at the other site")
        }
        guard peer.name != siteName ?? link?.siteName else {
            throw .invalid("both sites are called '\(peer.name)': give another --site-name")
        }
        if let known = link?.peer,
            known.address.cluster != peer.address.cluster || known.address.pool != peer.address.pool
        {
            throw RBDError(
                errno: Errno.exists, "'\(store.pool.name)' has the peer \(known.name) already: remove that peer first")
        }
        do { _ = try await network.link(.voters, at: peer.address) } catch { throw error.prefixedWithSite(peer.name) }
    }

    /// Makes two sites peers. `own` is the token that the other site gets.
    package func pair(with peer: SiteToken, as own: SiteToken) async throws(RBDError) {
        do { _ = try await network.send(.setPeer(own), to: peer.address) } catch {
            throw error.prefixedWithSite(peer.name)
        }
        _ = try await network.send(.setPeer(peer), to: nil)
    }

    /// Sets the witness at both sites, or removes it if `token` is nil. Both sites must be reachable.
    package func setWitness(_ token: SiteToken?) async throws(RBDError) {
        let (link, peer) = try await pairedLink()
        if let token {
            guard token.address.pool == nil, token.address.cluster != peer.address.cluster,
                token.address.cluster != (try await network.site())
            else { throw .invalid("the witness must be a third cluster: see 'nacre rbd mirror witness token'") }
            // Check that the witness is reachable. ENOTCONN is expected, because this pool is not enrolled yet.
            do { _ = try await network.send(.askWitness(newID(), []), to: token.address) } catch {
                guard error.errno == Errno.notConnected else { throw error.prefixedWithSite("the witness") }
            }
        }
        let there: MirrorLink?
        do { there = try await network.link(.voters, at: peer.address) } catch {
            throw error.prefixedWithSite(peer.name)
        }
        var configuration = WitnessSetting(
            generation: max(link.witness.generation, there?.witness.generation ?? 0) + 1, enrolment: newID(),
            token: token ?? link.witness.token)
        let fences = try await storeAtBothSites(on: configuration, with: peer)
        if let token {
            let request = MirrorRequest.enrol(configuration.enrolment, fences, replacing: link.witness.enrolment)
            do { _ = try await network.send(request, to: token.address) } catch {
                throw error.prefixedWithSite("the witness")
            }
        } else {
            // The witness does not know the enrolment that both sites now use, so neither site can store a fence there.
            // It is therefore safe for writers to stop asking for votes.
            (configuration.generation, configuration.token) = (configuration.generation + 1, nil)
            _ = try await storeAtBothSites(on: configuration, with: peer)
        }
    }

    /// Stores the witness configuration at both sites, and returns the fences of both.
    private func storeAtBothSites(on configuration: WitnessSetting, with peer: SiteToken) async throws(RBDError)
        -> [SiteTerm]
    {
        let peerFences: [SiteTerm]
        do { peerFences = try await network.requestFences(.setWitness(configuration), at: peer.address) } catch {
            throw error.prefixedWithSite(peer.name)
        }
        return peerFences + (try await network.requestFences(.setWitness(configuration), at: nil))
    }

    /// Throws EBUSY if a Ceph client has a primary image open.
    package func requireNoCephClients() async throws(RBDError) {
        for image in try await mirroredImages() {
            try await MirrorRecordWriter(store).requireNoOpenHandles(of: image.info, .cephClients)
        }
    }

    /// Applies the pool's witness configuration to all local primary images.
    package func applyWitnessToAll() async throws(RBDError) {
        let configuration = try await network.link(.voters)?.witness
        for image in try await mirroredImages() where image.mirror.role == .primary {
            // Retry, because the mirror service may be making the same change.
            for attempt in 1... {
                do {
                    try await applyWitness(configuration, try await image.reloaded())
                    break
                } catch { guard error.errno == Errno.busy, attempt < 3 else { throw error } }
            }
        }
    }

    /// Applies a witness configuration to a primary image. The header records the witness only after all writers use
    /// it, because a forced promotion relies on that record.
    @discardableResult
    func applyWitness(_ configuration: WitnessSetting?, _ primary: MirroredImage) async throws(RBDError)
        -> MirroredImage
    {
        let generation = configuration?.token == nil ? 0 : configuration?.generation ?? 0
        guard primary.mirror.witness != generation || primary.info.header.isWitnessed != (generation != 0) else {
            return primary
        }
        // A stale configuration must not overwrite a newer one.
        guard try await network.link(.voters)?.witness.generation == configuration?.generation else {
            throw .contended(primary.label)
        }
        var image = try await primary.transition(
            excluding: generation == 0 ? .nobody : .cephClients, isWitnessed: generation != 0
        ) {
            $0.witness = 0
        }
        image = try await image.updateRecord { $0.witness = generation }
        try await image.requestReconciliation()
        return image
    }

    /// Tells the witness that a primary is leaving the mirror. The witness then refuses a forced promotion of its copy.
    func endTerm(of primary: MirroredImage) async throws(RBDError) {
        guard primary.info.header.isWitnessed, let witness = try await network.link()?.witness,
            let address = witness.token?.address
        else { return try await store.requireWithVote(.write, on: primary.info) }
        let term = SiteTerm(
            image: primary.mirror.globalID, number: primary.mirror.term, site: try await network.site(), isFinal: true)
        do { _ = try await network.send(.fenceAtWitness(witness.enrolment, [term]), to: address) } catch {
            throw RBDError(
                errno: error.errno,
                "the witness does not let '\(primary.label)' leave the mirror (\(error)): try again, or give --force")
        }
    }

    /// Lets this site write without votes until the other site answers again.
    package func resume(siteIsOff name: String) async throws(RBDError) {
        try Self.check(name, try await pairedLink().peer)
        _ = try await network.send(.resume(true), to: nil)
    }

    /// Removes the peer. With a witness, the operator must confirm that the peer is off, because this site stops asking
    /// for votes.
    package func removePeer(_ name: String, siteIsOff: String?, withdrawKeys: () async throws -> Void) async throws {
        let (link, peer) = try await pairedLink()
        guard [peer.name, peer.address.cluster.description].contains(name) else {
            throw RBDError(
                errno: Errno.noEntry,
                "the peer of '\(store.pool.name)' is \(peer.name), not '\(ImageSpec.displayName(name))'")
        }
        if let siteIsOff { try Self.check(siteIsOff, peer) }
        guard link.witness.token == nil || siteIsOff != nil else {
            throw RBDError(
                errno: Errno.busy,
                "'\(store.pool.name)' has a witness: run 'rbd mirror pool witness --remove \(store.pool.name)' first, or give --site-is-off \(peer.name)"
            )
        }
        try await withdrawKeys()
        _ = try await network.send(.removePeer, to: nil)
    }

    /// Throws EINVAL unless the value of `--site-is-off` is the peer's name.
    static func check(_ name: String, _ peer: SiteToken) throws(RBDError) {
        guard name == peer.name else {
            throw .invalid(
                "the other site is \(peer.name), not '\(ImageSpec.displayName(name))': correct --site-is-off")
        }
    }
}

extension RBDError {
    /// This error, prefixed with the name of the site or witness that caused it.
    func prefixedWithSite(_ site: String) -> RBDError { RBDError(errno: errno, "\(site): \(description)") }
}
