import Protocol
import RADOS
import Sites
import Wire

/// Asks whether this site is still the primary of some images.
///
/// A forced promotion stores its fence at the other site and at the witness, so a reply from either is enough. Each
/// poll first reads the current witness configuration, because a former witness's vote is not valid.
package struct VotePoll: Sendable {
    package typealias Term = (image: UniqueID, number: UInt64)

    private let store: ImageStore
    private let network: any SiteNetwork
    /// The voter that answered last is asked first.
    private var asksPeerFirst = false

    package init(_ store: ImageStore, _ network: any SiteNetwork) { (self.store, self.network) = (store, network) }

    /// One vote for each term.
    package mutating func votes(on terms: [Term]) async -> [Vote] {
        guard let site = try? await network.site(),
            let fences = try? await fetchFences(of: terms.map(\.image), at: site)
        else { return terms.map { _ in .unanswered } }
        let byImage = Dictionary(fences.map { ($0.image, $0) }) { $1 }
        return terms.map {
            SiteTerm(image: $0.image, number: $0.number, site: site).passes(byImage[$0.image]) ? .granted : .refused
        }
    }

    /// The fences that apply to these images; nil if neither the peer nor the witness replies.
    private mutating func fetchFences(of ids: [UniqueID], at site: UniqueID) async throws(RBDError) -> [SiteTerm]? {
        guard let link = try await network.link(.voters), let peer = link.peer else { return [] }
        if link.witness.token == nil, (try? await store.isSitePresent()) == true { return [] }
        for isPeer in [asksPeerFirst, !asksPeerFirst] {
            guard let address = isPeer ? peer.address : link.witness.token?.address else { continue }
            let request: MirrorRequest = isPeer ? .ask(ids, by: site) : .askWitness(link.witness.enrolment, ids)
            guard let fences = try? await network.requestFences(request, at: address) else { continue }
            asksPeerFirst = isPeer
            return fences
        }
        return link.isResumed ? [] : nil
    }
}

extension ImageStore {
    /// False if this site was down for so long that an operator may have promoted the other one.
    package func isSitePresent() async throws(RBDError) -> Bool {
        let times = try await entries(of: ImageNaming.mirrorDirectory, prefix: ImageNaming.mirrorPresence, "the mirror")
        {
            entry throws(WireError) in
            var reader = ByteReader(entry.value)
            return try reader.readU64()
        }
        let now = UInt64(now().seconds)
        return times.contains { max($0, now) - min($0, now) < MirrorTimes.absenceSeconds }
    }
}
