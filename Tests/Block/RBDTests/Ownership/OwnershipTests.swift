import ClientTestSupport
import Conditions
import Protocol
import RADOS
import Testing
import Wire

import RBD

/// One host writes an image at a time.
@Suite struct OwnershipTests {
    private let ownEntry = ImageOwner(client: 1, name: "a", seat: "A")
    private let other = ImageOwner(client: 2, name: "b", seat: "B")

    @Test func onlyFirstWriteStartsTakeover() {
        var rule = Ownership(ownEntry)
        #expect(!rule.mayChange && rule.headerWasRead(1, other) == nil)
        #expect(rule.requestChange() == .waits(begins: true))
        #expect(rule.requestChange() == .waits(begins: false))
        rule.takeoverSucceeded(nextRead: 4)
        // This header read started before the header named us.
        #expect(rule.headerWasRead(3, other) == nil && !rule.mayChange)
        #expect(rule.headerWasRead(4, ownEntry) == .isOwn)
        #expect(rule.mayChange && rule.isOnlyWriter && rule.headerWasRead(5, ownEntry) == nil)
    }

    @Test func displacedOwnerCannotWrite() {
        var rule = Ownership(ownEntry)
        _ = rule.requestChange()
        rule.takeoverSucceeded(nextRead: 1)
        _ = rule.headerWasRead(1, ownEntry)
        #expect(rule.headerWasRead(2, other) == .lost(to: other))
        #expect(!rule.isOnlyWriter && rule.requestChange() == .fails)
        // This holds even after the other owner has left, because our clients' caches are stale.
        #expect(rule.headerWasRead(3, nil) == nil && rule.requestChange() == .fails)
    }

    /// Another client takes the image before our first write.
    @Test func ownerDisplacedBeforeFirstWriteCannotWrite() {
        var rule = Ownership(ownEntry)
        _ = rule.requestChange()
        rule.takeoverSucceeded(nextRead: 1)
        #expect(rule.headerWasRead(1, other) == .lost(to: other) && rule.requestChange() == .fails)
    }

    @Test func rejectedClientRetriesWhenOwnerChanges() {
        var rule = Ownership(ownEntry)
        _ = rule.requestChange()
        rule.takeoverFailed(other)
        #expect(rule.headerWasRead(1, other) == nil && rule.requestChange() == .fails)
        #expect(rule.headerWasRead(2, nil) == nil && rule.requestChange() == .waits(begins: true))
    }

    @Test func sharedImageHasNoExclusiveWriter() {
        var rule = Ownership(.shared)
        _ = rule.requestChange()
        rule.takeoverSucceeded(nextRead: 1)
        #expect(rule.headerWasRead(1, .shared) == .isOwn && rule.mayChange && !rule.isOnlyWriter)
        #expect(rule.headerWasRead(2, other) == .lost(to: other))
    }

    /// Gateways are suspended, lose sessions and clients, and take the image from each other.
    @Test(.whenOptimised) func writersNeverOverlap() {
        var counts: [String: Int] = [:]
        for seed in testSeeds(50) {
            let world = OwnershipWorld(seed: seed, gateways: seed % 2 == 0 ? 2 : 3)
            if seed % 3 == 0 {
                for number in 0..<(1 + seed / 3 % 2) { world.users.append(CephUser(100 + number, in: world)) }
            }
            for _ in 0..<1500 where world.failures.isEmpty { world.step() }
            for gateway in world.gateways { gateway.wake() }
            #expect(
                world.settles { world.gateways.allSatisfy { $0.pending == 0 } && world.users.allSatisfy(\.isIdle) },
                "seed \(seed): somebody waits for ever"
            )
            // A gateway that has never lost the image can take it.
            let last = OwnershipGateway(9, in: world)
            world.gateways.append(last)
            last.write()
            #expect(world.settles { last.pending == 0 }, "seed \(seed): the last waits for ever")
            #expect(last.outcomes == [.done] && world.writers.last == last.instance, "seed \(seed)")
            #expect(world.failures == [], "seed \(seed)")
            counts.merge(world.counts) { $0 + $1 }
        }
        for event in [
            "a client of Ceph's gave the image up", "a client of Ceph's was refused", "a client of Ceph's has written",
            "a client did not get the image back", "a sleeper was shut out", "a sleeper woke up",
            "a write of a sleeper came too late", "an owner was displaced",
            "an owner was displaced in the middle of a write", "two took the image at once",
        ] where testSeeds(2).count > 1 {
            #expect(counts[event, default: 0] > 0, "never: \(event)")
        }
    }
}
