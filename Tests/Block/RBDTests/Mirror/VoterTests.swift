import Authentication
import ClusterMap
import Protocol
import Sites
import Testing
import Wire

@Suite struct VoterTests {
    private let image = UniqueID(high: 7, low: 7)
    private let a = TwoSites.token(0)
    private let b = TwoSites.token(1)

    private func paired() throws -> MemoryVoter {
        let voter = MemoryVoter()
        try voter.answer(.setName("site-b"))
        try voter.answer(.setPeer(a))
        return voter
    }

    private func term(_ number: UInt64, _ token: SiteToken) -> SiteTerm {
        SiteTerm(image: image, number: number, site: token.address.cluster)
    }

    private func errno(_ request: MirrorRequest, _ voter: MemoryVoter) -> Int32 {
        do { try voter.answer(request) } catch { return error.errno }
        return 0
    }

    @Test func fenceRefusesOlderTermsAndSameTermOfOtherSite() {
        let fence = term(3, b)
        #expect(
            [term(2, a), term(2, b), term(3, a), term(3, b), term(4, a)].map { $0.passes(fence) } == [
                false, false, false, true, true,
            ])
    }

    @Test func fenceTermNeverDecreases() throws {
        let voter = try paired()
        #expect(
            [term(3, b), term(3, b), term(3, a), term(2, b)].map { errno(.fence([$0]), voter) } == [
                0, 0, Errno.busy, Errno.busy,
            ])
        // It also outlasts the peer.
        try voter.answer(.removePeer)
        try voter.answer(.setPeer(a))
        #expect(try SiteTerm.list(decoding: voter.answer(.ask([image], by: a.address.cluster))) == [term(3, b)])
    }

    @Test func finalTermAndForcedPromotionExcludeEachOther() throws {
        var final = term(2, a)
        final.isFinal = true
        let (ended, fenced) = (try paired(), try paired())
        #expect([final, term(3, b)].map { errno(.fence([$0]), ended) } == [0, Errno.busy])
        #expect([term(3, b), final].map { errno(.fence([$0]), fenced) } == [0, Errno.busy])
        // After an interrupted command, the primary and its successor still get votes.
        #expect(term(2, a).passes(final) && term(3, b).passes(final))
    }

    @Test func onlyThePeerGetsAVote() throws {
        #expect(errno(.ask([image], by: b.address.cluster), try paired()) == Errno.notConnected)
        #expect(errno(.ask([image], by: a.address.cluster), MemoryVoter()) == Errno.notConnected)
        #expect(errno(.setPeer(b), try paired()) == Errno.exists)
    }

    @Test func emptyWitnessGivesNoVoteUntilItHasTheFencesOfBothSites() throws {
        let (witness, first, second) = (MemoryVoter(), UniqueID(high: 1, low: 1), UniqueID(high: 2, low: 2))
        #expect(errno(.askWitness(first, [image]), witness) == Errno.notConnected)
        #expect(errno(.fenceAtWitness(first, [term(2, b)]), witness) == Errno.notConnected)
        try witness.answer(.enrol(first, [term(3, a), term(2, b)], replacing: second))
        #expect(try SiteTerm.list(decoding: witness.answer(.askWitness(first, [image]))) == [term(3, a)])
        // If both sites were forced to one term, neither passes.
        try witness.answer(.enrol(second, [term(4, a), term(4, b)], replacing: first))
        let fence = try SiteTerm.list(decoding: witness.answer(.askWitness(second, [image]))).first
        #expect(!term(4, a).passes(fence) && !term(4, b).passes(fence))
        #expect(errno(.askWitness(first, [image]), witness) == Errno.notConnected)
    }

    @Test func onlyNewerConfigurationReplacesWitness() throws {
        let voter = try paired()
        func choice(_ generation: UInt64, _ id: UInt64) -> MirrorRequest {
            .setWitness(
                WitnessSetting(generation: generation, enrolment: UniqueID(high: id, low: 0), token: TwoSites.token(2)))
        }
        #expect(
            [choice(2, 1), choice(2, 1), choice(2, 2), choice(1, 3), choice(3, 4)].map { errno($0, voter) } == [
                0, 0, Errno.busy, Errno.busy, 0,
            ])
    }

    @Test func writersGetOnlyTheKeyForVotes() throws {
        func key(_ name: String, _ byte: UInt8) -> Keyring.Entry {
            Keyring.Entry(name: EntityName(name)!, secret: Secret(Bytes(repeating: byte, count: 16)))
        }
        var token = a
        (token.address.key, token.voteKey) = (key("client.peer", 1), key("client.vote", 2))
        token.address.monitors = [Endpoint(host: "10.0.0.1", port: 6789)]
        #expect(SiteToken(text: " \(token.text.prefix(20))\r\n\(token.text.dropFirst(20))\n") == token)
        #expect(SiteToken(text: String(token.text.dropLast(4))) == nil)
        let voter = try paired()
        try voter.answer(.setPeer(token))
        #expect(try MirrorLink(decoding: voter.answer(.link))?.peer == token)
        #expect(try MirrorLink(decoding: voter.answer(.voters))?.peer?.address.key == token.voteKey)
    }
}
