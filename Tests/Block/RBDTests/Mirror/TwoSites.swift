import ImageMirroring
import Protocol
import RADOS
import Sites
import Wire

import RBD

/// The records of monitors, in memory.
final class MemoryVoter: VoterRecords, @unchecked Sendable {
    var records: [String: Bytes] = [:]

    func value(_ key: String) -> Bytes? { records[key] }

    func values(under prefix: String) -> [(key: String, value: Bytes)] {
        records.filter { $0.key.hasPrefix(prefix) }.sorted { $0.key < $1.key }
    }

    @discardableResult
    func answer(_ request: MirrorRequest) throws(Voter.Refusal) -> Bytes {
        // Requests travel as bytes.
        let decoded = try! MirrorRequest(request.command, input: request.input)
        var voter = Voter(self, pool: request.command.needsPool ? PoolID(1) : nil)
        let output = try voter.answer(decoded)
        for (key, value) in voter.changes { records[key] = value }
        return output
    }
}

/// Two clusters and a witness, with links that can be cut. Places 0 and 1 are the sites, and 2 is the witness.
final class TwoSites: @unchecked Sendable {
    static let witness = 2
    let time = VirtualTime()
    let worlds: [ImageWorld]
    let voters = [MemoryVoter(), MemoryVoter(), MemoryVoter()]
    /// Until when each link is cut, by the place that it does not touch.
    private var cuts = [0, 0, 0]
    /// The ends of processes at the other site.
    private var visitors: [WorldHost] = []
    /// Makes voters forget their fences, to show that the checks notice.
    var forgetsFences = false

    init(seed: UInt64) {
        worlds = [ImageWorld(seed: 2 * seed, time: time), ImageWorld(seed: 2 * seed + 1, time: time)]
    }

    static func token(_ place: Int) -> SiteToken {
        let address = SiteAddress(
            cluster: UniqueID(high: 1, low: UInt64(place)), monitors: [], pool: place == witness ? nil : PoolID(1),
            key: nil)
        return SiteToken(name: ["site-a", "site-b", "witness"][place], address: address, voteKey: nil)
    }

    func isDisconnected(_ one: Int, _ other: Int) -> Bool { one != other && time.now < cuts[3 - one - other] }

    func cut(_ one: Int, _ other: Int, for milliseconds: Int) {
        guard !isDisconnected(one, other) else { return }
        cuts[3 - one - other] = time.now + milliseconds
        guard one + other == 1 else { return }
        visitors.removeAll(where: \.isDead)
        for host in visitors { host.world.cut(host, for: milliseconds) }
    }

    func process(_ kind: String, at site: Int) -> SiteProcess {
        let process = SiteProcess(kind, at: site, in: self)
        visitors.append(process.there)
        if isDisconnected(0, 1) { process.there.world.cut(process.there, for: cuts[2] - time.now) }
        return process
    }
}

/// A process at one site, which also has a connection to the other.
final class SiteProcess: MirrorSites, SiteNetwork, @unchecked Sendable {
    let place: Int
    let here: WorldHost
    let there: WorldHost
    private unowned let sites: TwoSites
    var task: Task<Void, Never>?

    fileprivate init(_ kind: String, at place: Int, in sites: TwoSites) {
        (self.place, self.sites) = (place, sites)
        (here, there) = (
            WorldHost(kind, in: sites.worlds[place]), WorldHost("peer-" + kind, in: sites.worlds[1 - place])
        )
        here.network = self
    }

    func kill() {
        task?.cancel()
        for host in [here, there] { host.world.end(host) }
        here.network = Gone()
    }

    /// Suspends the process. What it has sent arrives later.
    func suspend(for milliseconds: Int) {
        for host in [here, there] { host.world.cut(host, for: milliseconds) }
    }

    // MARK: MirrorSites

    var network: any SiteNetwork { self }

    func local() -> any MirrorSite { WorldSite(host: here, store: here.images(as: here.world.nextNumber()).store) }

    func remote(at address: SiteAddress) async throws(RBDError) -> any MirrorSite {
        guard !sites.isDisconnected(0, 1) else { throw await timeout() }
        return WorldSite(host: there, store: there.images(as: there.world.nextNumber()).store)
    }

    // MARK: SiteNetwork

    func site() -> UniqueID { TwoSites.token(place).address.cluster }

    func send(_ request: MirrorRequest, to address: SiteAddress?) async throws(RBDError) -> Bytes {
        let target = address.map { Int($0.cluster.low) } ?? place
        try await travel(to: target)
        let output: Bytes
        do { output = try sites.voters[target].answer(request) } catch {
            throw RBDError(errno: error.errno, error.message)
        }
        try await travel(to: target)
        if sites.forgetsFences, [.ask, .askWitness].contains(request.command) { return Bytes([0, 0, 0, 0]) }
        return output
    }

    func close() {}

    private func travel(to target: Int) async throws(RBDError) {
        let world = here.world
        await sites.time.pause(world.oneIn(200) ? world.draw(2500) : world.draw(5))
        // A suspended process gets an old answer when it wakes up.
        while here.isDisconnected, !here.isDead { await sites.time.pause(500) }
        guard !here.isDead else { throw RBDError(errno: Errno.inputOutput, "the process has ended") }
        if sites.isDisconnected(place, target) { throw await timeout() }
    }

    private func timeout() async -> RBDError {
        await sites.time.pause(MirrorTimes.voteSeconds * 1000)
        return RBDError(errno: Errno.timedOut, "no monitor answers")
    }

    private struct Gone: SiteNetwork {
        func site() throws(RBDError) -> UniqueID { throw RBDError(errno: Errno.inputOutput, "the process has ended") }
        func send(_ request: MirrorRequest, to address: SiteAddress?) throws(RBDError) -> Bytes {
            Bytes(try site().description)
        }
        func close() {}
    }
}

private struct WorldSite: MirrorSite {
    let host: WorldHost
    let store: ImageStore

    func withImage<Result>(
        _ name: Name, at snapshot: Name?, as actor: ImageActor,
        _ body: (any ImageAccess, ImageInfo) async throws(RBDError) -> Result
    ) async throws(RBDError) -> Result {
        var user = ImageUser()
        user.actor = actor
        let disk = try await WorldDisk.open(name, at: snapshot, in: host, as: user, asks: snapshot == nil)
        do {
            let result = try await body(WorldAccess(disk: disk), disk.info)
            await disk.close()
            return result
        } catch {
            await disk.close()
            throw error
        }
    }
}
