import ClusterMap
import Protocol
import Testing
import Wire

/// The removal of a deleted pool's PGs and objects.
@Suite struct PoolDeletionTests {
    private let deleted = History.pool(1)
    private let other = History.pool(2)

    /// More objects than one removal step deletes.
    private static let objects = PGLimits.removals + 30

    @Test func deletionRemovesObjectsAndFreesSpace() throws {
        var history = try History(pools: [deleted, other])
        history.start()
        let osd = try LoneOSD(Disk())
        osd.apply(history)
        #expect(osd.write(20, to: other))
        let used = osd.store.usage.used
        #expect(osd.write(Self.objects, to: deleted))
        #expect(osd.store.usage.used > used)

        history.next { $0.pools[deleted.id] = nil }
        osd.apply(history)
        #expect(try !osd.has(deleted))
        #expect(try osd.objects(of: other) == 20)
        let isFree = osd.passes { osd.store.usage.used <= used }
        #expect(isFree, "\(osd.store.usage), \(used) without the pool")
    }

    /// The PGs are removed one after the other, so that turns of the loop stay short for clients of other pools.
    @Test func oneTurnRemovesPartOfOnePG() throws {
        let large = History.pool(1, pgs: 4)
        var history = try History(pools: [large])
        history.start()
        let osd = try LoneOSD(Disk())
        osd.apply(history)
        #expect(osd.write(Self.objects, to: large))

        history.next { $0.pools[large.id] = nil }
        osd.take(history)
        var (left, isBusy) = (Self.objects, true)
        while isBusy {
            isBusy = osd.turn()
            let now = try osd.objects(of: large)
            #expect(left - now < Self.objects / 2, "\(left - now) objects went in one turn")
            left = now
        }
        #expect(try !osd.has(large))
    }

    @Test func clientsHavePriorityOverRemoval() throws {
        var history = try History(pools: [deleted, other])
        history.start()
        let osd = try LoneOSD(Disk())
        osd.apply(history)
        #expect(osd.write(Self.objects, to: deleted))
        // A write that takes a whole tick leaves no spare time.
        osd.tick()
        osd.send(0, to: other, under: history.newest, from: LoneOSD.clients[0])
        osd.tick()
        osd.settle()

        history.next { $0.pools[deleted.id] = nil }
        osd.apply(history)
        #expect(try osd.objects(of: deleted) == Self.objects - PGLimits.removals)
        for _ in 0..<1000 { osd.millisecond() }
        #expect(try !osd.has(deleted))
    }

    @Test func newPoolWithSameNameIsKept() throws {
        var history = try History(pools: [deleted])
        history.start()
        let osd = try LoneOSD(Disk())
        osd.apply(history)
        #expect(osd.write(Self.objects, to: deleted))

        let anew = History.pool(3, created: history.maps[1].epoch.next)
        history.next { map in
            map.pools[deleted.id] = nil
            map.pools[anew.id] = anew
        }
        osd.apply(history)
        #expect(osd.write(20, to: anew))
        #expect(try !osd.has(deleted))
        #expect(try osd.objects(of: anew) == 20)
    }

    @Test func restartFinishesInterruptedRemoval() throws {
        var history = try History(pools: [deleted, other])
        history.start()
        let disk = try Disk()
        let before = try LoneOSD(disk)
        before.apply(history)
        #expect(before.write(20, to: other) && before.write(Self.objects, to: deleted))
        history.next { $0.pools[deleted.id] = nil }
        before.take(history)
        while try before.objects(of: deleted) == Self.objects, before.turn() {}
        let left = try before.objects(of: deleted)
        #expect(left > 0 && left < Self.objects)
        disk.crash()

        history.end()
        history.start(incarnation: 2)
        let after = try LoneOSD(disk, incarnation: 2)
        #expect(try after.has(deleted))
        after.apply(history)
        #expect(try !after.has(deleted))
        #expect(try after.objects(of: other) == 20)
    }

    @Test func returningOSDRemovesItsCopy() throws {
        var history = try History(pools: [deleted, other])
        history.start()
        let disk = try Disk()
        let before = try LoneOSD(disk)
        before.apply(history)
        #expect(before.write(20, to: other) && before.write(Self.objects, to: deleted))
        disk.crash()

        history.end()
        history.next { $0.pools[deleted.id] = nil }
        history.start(incarnation: 2)
        let after = try LoneOSD(disk, incarnation: 2)
        after.apply(history)
        #expect(try !after.has(deleted))
        #expect(try after.objects(of: other) == 20)
    }

    /// The PG's last interval may have a member that is gone. The OSD must not wait for it.
    @Test func pgOfDeletedPoolDoesNotPeer() throws {
        var history = try History(osds: 2, pools: [History.pool(1, size: 2)])
        history.start(OSDID(1))
        history.next { map in
            let epoch = map.epoch
            map.osds[OSDID(0)]?.markUp(in: epoch, incarnation: 1, endpoint: LoneOSD.endpoint)
            map.exceptions.temporary[PGID(pool: PoolID(1), seed: 0)] = [OSDID(0)]
        }
        history.next { $0.pools[PoolID(1)] = nil }
        history.end(OSDID(1))
        history.start(incarnation: 2)
        let osd = try LoneOSD(Disk(), incarnation: 2)
        osd.apply(history)
        #expect(osd.isServing && osd.primaryPGs == 0)
    }

    /// Pushes that are in flight when the pool is deleted do not block the recovery of other pools.
    @Test func deletionReleasesRecoverySlots() throws {
        let (large, small) = (History.pool(1, size: 2, pgs: 4), History.pool(2, size: 2))
        var history = try History(osds: 2, pools: [large, small])
        let member = OSDID(1)
        history.next { $0.osds[member]?.primaryAffinity = 0 }
        history.start()
        let osd = try LoneOSD(Disk())
        osd.apply(history)
        #expect(osd.write(Self.objects, to: large) && osd.write(5, to: small))
        history.start(member)
        osd.apply(history)

        func pushes(of pool: Pool) -> Int {
            osd.toPeers.count { message in
                if case .push = message.body { message.group.pool == pool.id } else { false }
            }
        }
        for pool in [large, small] { join(pool, as: member, osd) }
        #expect(pushes(of: large) > 0)
        #expect(pushes(of: small) == 0, "the large pool's objects leave room for others: the test shows nothing")
        history.next { $0.pools[large.id] = nil }
        osd.apply(history)
        #expect(pushes(of: small) > 0)
    }

    /// Answers as an empty member that activates, but never acknowledges a push.
    private func join(_ pool: Pool, as member: OSDID, _ osd: LoneOSD) {
        for message in osd.toPeers where message.group.pool == pool.id {
            guard case .queryInfo = message.body else { continue }
            let nothing = PGInfo(group: message.group, cutAt: message.interval)
            osd.receive(.info(nothing, leases: []), answering: message, from: member)
        }
        osd.settle()
        for message in osd.toPeers where message.group.pool == pool.id {
            guard case .activate = message.body else { continue }
            osd.receive(.activated(isFull: false), answering: message, from: member)
        }
        osd.settle()
    }
}
