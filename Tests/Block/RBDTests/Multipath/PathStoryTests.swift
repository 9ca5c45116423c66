import ClientTestSupport
import Protocol
import RBD
import Testing
import Wire

/// Hosts that move their writes between paths, without waiting for the old one.
@Suite struct PathStoryTests {
    private static let lateWrite = "has replaced a newer one"

    @Test(arguments: [false, true], [false, true])
    func heldWriteIsLateOnlyWithoutConfirmation(isShared: Bool, asksHosts: Bool) {
        let failure = PathStory(seed: 1, isShared: isShared, asksHosts: asksHosts).run { story in
            let host = try await story.addHost()
            let (live, dead) = (host.paths[0], host.paths[1])
            await host.write(first: live)
            dead.hold(.io, for: PathStory.hostTimeout + 5000)
            await host.write(first: dead)
            await host.write()
            await story.world.time.pause(10_000)
            await host.verify()
            await host.write()
        }
        #expect(asksHosts ? failure == nil : failure?.contains(Self.lateWrite) == true, "\(failure ?? "no failure")")
    }

    private static func playRandomly(_ seed: UInt64, asksHosts: Bool) -> ImageWorld {
        let isShared = seed % 2 == 0
        let story = PathStory(seed: seed, isShared: isShared, asksHosts: asksHosts)
        _ = story.run { story in
            var hosts = [try await story.addHost()]
            if isShared { hosts.append(try await story.addHost()) }
            try await story.play(hosts, faults: 25)
        }
        return story.world
    }

    @Test func noWriteIsLateUnderRandomFaults() {
        var events: Set<String> = []
        for seed in testSeeds(6) {
            let world = Self.playRandomly(seed, asksHosts: true)
            #expect(world.failure == nil, "seed \(seed)")
            events.formUnion(world.counts.keys)
        }
        let rare: Set = [
            "a command arrived late", "a dead path was not confirmed", "a path backed off",
            "a write of one that was shut out came too late", "a client went on in an image that was moved",
        ]
        #expect(testSeeds(2).count == 1 || rare.subtracting(events) == [])
    }

    @Test func randomFaultsFindALateWriteWithoutConfirmation() {
        #expect((1...20).contains { Self.playRandomly($0, asksHosts: false).failure?.contains(Self.lateWrite) == true })
    }

    /// The other host's session at the killed gateway does not answer either.
    @Test func killedGatewayPausesWritesForLessThanThreeSeconds() {
        let failure = PathStory(seed: 1, isShared: true).run { story in
            let hosts = [try await story.addHost(), try await story.addHost()]
            for host in hosts { await host.write(first: host.paths[0]) }
            story.world.end(story.gateways[0])
            for host in hosts.reversed() {
                let start = story.world.time.now
                await host.write()
                #expect(story.world.time.now - start < 3000)
            }
        }
        #expect(failure == nil)
    }

    @Test func fencedPathIsRefusedByEveryPG() {
        let failure = PathStory(seed: 1).run { story in
            let host = try await story.addHost()
            let (old, new) = (host.paths[0], host.paths[1])
            await host.write(first: old)
            story.world.cut(old.gateway, for: 20_000)
            for object in 0..<PathStory.objects {
                story.world.time.begin {
                    _ = await old.execute { $0.write(offset: object << 12, data: Bytes([1]), reply: $1) }
                }
            }
            await story.world.time.pause(8000)
            await host.write(first: new)
            await story.world.time.pause(20_000)
            #expect(story.world.counts["a write of one that was shut out came too late"] == Int(PathStory.objects))
        }
        #expect(failure == nil)
    }

    @Test func rollbackIsRefusedWhileTheHostMayReturn() {
        let failure = PathStory(seed: 1).run { story in
            try await story.images().createSnapshot("s", of: "x")
            let host = try await story.addHost()
            await host.write()
            for path in host.paths { path.giveUp() }
            await story.world.time.pause(40_000)
            let error = await #expect(throws: RBDError.self) { try await story.images().rollBack("x", to: "s") }
            #expect(error?.description.contains("may reconnect") == true)
            try await story.detach(host)
            _ = try await story.images().rollBack("x", to: "s")
        }
        #expect(failure == nil)
    }
}
