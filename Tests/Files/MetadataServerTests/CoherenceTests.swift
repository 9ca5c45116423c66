import Conditions
import FileFormat
import FileWire
import MetadataServer
import Testing
import Wire

/// Three clients share a one-byte counter while they lag, fall silent and get blocklisted, and while servers crash. The
/// simulation checks only what programs would see. It knows nothing about the server's rules.
@Suite struct CoherenceTests {
    private enum Violation: Error { case staleData, changeByBlocklistedClient }

    private final class Simulation {
        private let world: World
        private let inode: InodeNumber
        private var counter: UInt8 = 0
        private var lastWriter: ModelClient?
        /// The time until which each silent client still reads from its cache.
        private var cacheExpiry: [UInt64: UInt64] = [:]

        init(seed: UInt64, omitting rule: CoherenceRule?) throws {
            world = World(Seeded(seed: seed), omitting: rule)
            for isLinux in [false, false, true] { _ = world.addClient(isLinux: isLinux) }
            inode = try world.result { [world] in world.clients[0].write(0, at: 0, to: "counter", then: $0) }
            world.clients[0].forgetAll()
        }

        func step() throws {
            let client = world.clients[Int.random(in: 0..<3, using: &world.random)]
            switch (Int.random(in: 0..<40, using: &world.random), client.isAlive) {
            case (0, _), (1..<8, false): takeOver(waking: client)
            case (8..<20, false): try wake(client)
            case (_, false): break
            case (1, _): try blocklist(client)
            case (2..<6, _): try silence(client)
            case (6..<9, _): client.forgetAll()
            case (9..<18, _):
                world.delays["0 link \(client.id) down"] = world.now + 2000
                client.close(inode)
            case (18..<30, _): try read(client)
            default: try increment(client)
            }
            for client in world.clients where client.isAlive && isBlocklisted(client) { try replace(client) }
            try checkCaches()
        }

        private func isBlocklisted(_ client: ModelClient) -> Bool { world.blocklist.contains(client.address) }

        private func check(_ content: [UInt8]) throws {
            // An eviction may lose a buffered write.
            if let lastWriter, isBlocklisted(lastWriter), lastWriter.files[inode]?.isBuffered == true {
                counter = world.data[inode.objectName(0)]?.data.first ?? 0
            }
            guard content == [counter] else { throw Violation.staleData }
        }

        /// With `Fc` and `Fr`, a client reads from its cache without a request.
        private func checkCaches() throws {
            for client in world.clients where client.isAlive || world.now < cacheExpiry[client.id] ?? 0 {
                guard let file = client.files[inode], file.grant.rights.contains([.cacheData, .read]) else { continue }
                if let content = file.cached ?? file.mapped { try check(content) }
            }
        }

        private func read(_ client: ModelClient) throws {
            try check(try world.result { client.read("counter", then: $0) })
        }

        private func increment(_ client: ModelClient) throws {
            try read(client)
            _ = try world.result { client.write(counter &+ 1, at: 0, to: "counter", then: $0) }
            (counter, lastWriter) = (counter &+ 1, client)
        }

        /// The client fills its cache and falls silent. Then another client writes, sometimes after a takeover.
        private func silence(_ client: ModelClient) throws {
            let others = world.clients.filter { $0.isAlive && $0 !== client }
            for other in others { other.close(inode) }
            world.run(seconds: 1)
            if Bool.random(using: &world.random) { try increment(client) } else { try read(client) }
            client.renew()
            client.isAlive = false
            cacheExpiry[client.id] = world.now + UInt64(world.record.sessionTimeout) * 1000
            if Int.random(in: 0..<4, using: &world.random) == 0 { takeOver(waking: nil) }
            if let writer = others.first, !isBlocklisted(writer) { try increment(writer) }
        }

        private func wake(_ client: ModelClient) throws {
            guard !isBlocklisted(client) else { return try replace(client) }
            client.isAlive = true
            client.resume(with: 0)
            client.renew()
            // The client trusts its cache again only after the reply to a new renewal.
            world.run { [sent = world.now] in client.renewedAt >= sent || isBlocklisted(client) }
        }

        private func takeOver(waking client: ModelClient?) {
            client?.isAlive = true
            world.startServer()
            world.run { world.core.state == .active }
        }

        private func blocklist(_ client: ModelClient) throws {
            world.drop(channels: "0 link \(client.id) ")
            world.blocklist.append(client.address)
            world.core.evictBlocklisted()
            try tryChange(by: client)
        }

        private func tryChange(by client: ModelClient) throws {
            var hasSucceeded = false
            client.request(.mkdir, "d\(world.nextNumber())") { hasSucceeded = $0.errno == 0 }
            world.run(seconds: 1)
            if hasSucceeded { throw Violation.changeByBlocklistedClient }
        }

        /// The blocklisted client first tries a new session, as Linux does. Then its host mounts again.
        private func replace(_ client: ModelClient) throws {
            world.drop(channels: "0 link \(client.id) ")
            client.isAlive = true
            client.openSession(with: 0)
            try tryChange(by: client)
            client.isAlive = false
            world.clients.removeAll { $0 === client }
            _ = world.addClient(isLinux: client.isLinux)
        }
    }

    private func firstViolation(seeds: some Sequence<UInt64>, omitting rule: CoherenceRule?) throws -> Violation? {
        for seed in seeds {
            let simulation = try Simulation(seed: seed, omitting: rule)
            do { for _ in 0..<100 { try simulation.step() } } catch let violation as Violation { return violation }
        }
        return nil
    }

    private static let seeds: Range<UInt64> = 0..<12

    @Test(arguments: seeds) func clientsSeeEveryWrite(seed: UInt64) throws {
        #expect(try firstViolation(seeds: [seed], omitting: nil) == nil)
    }

    /// Negative controls, with the same seeds.
    @Test(arguments: CoherenceRule.allCases) func simulationFailsWithoutARule(rule: CoherenceRule) throws {
        let isAboutBlocklist = rule == .endBlocklistedSessions || rule == .refuseBlocklistedClients
        let expected: Violation = isAboutBlocklist ? .changeByBlocklistedClient : .staleData
        #expect(try firstViolation(seeds: Self.seeds, omitting: rule) == expected)
    }
}
