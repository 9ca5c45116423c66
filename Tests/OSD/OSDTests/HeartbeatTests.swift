import ClusterMap
import Protocol
import Testing
import Wire

/// The information that heartbeats carry between OSDs.
@Suite struct HeartbeatTests {
    private let pool = History.pool(1, size: 2)
    private let member = OSDID(1)

    /// osd.0 is the primary of a PG with two members. The other member reported at activation that it is full.
    private func withFullMember() throws -> (osd: LoneOSD, epoch: Epoch) {
        var history = try History(osds: 2, pools: [pool])
        history.next { $0.osds[member]?.primaryAffinity = 0 }
        history.start()
        let osd = try LoneOSD(Disk())
        osd.apply(history)
        #expect(osd.write(1, to: pool))
        history.start(member)
        osd.apply(history)
        for message in osd.toPeers {
            guard case .queryInfo = message.body else { continue }
            let nothing = PGInfo(group: message.group, cutAt: message.interval)
            osd.receive(.info(nothing, leases: []), answering: message, from: member)
        }
        osd.settle()
        for message in osd.toPeers {
            guard case .activate = message.body else { continue }
            osd.receive(.activated(isFull: true), answering: message, from: member)
        }
        osd.settle()
        return (osd, history.newest)
    }

    /// The errno of the newest write that was replicated to the member.
    private func errno(_ osd: LoneOSD) -> Int32? {
        for message in osd.toPeers.reversed() {
            if case .replicate(let entry, _, _) = message.body { return entry.errno }
        }
        return nil
    }

    @Test func writesResumeWhenMemberIsNoLongerFull() throws {
        let (osd, epoch) = try withFullMember()
        osd.send(7, to: pool, under: epoch, from: LoneOSD.clients[0])
        #expect(errno(osd) == 28)
        osd.receive(Heartbeat(isReply: true, stamp: osd.nowMilliseconds, epoch: epoch, lease: 5000), from: member)
        osd.send(8, to: pool, under: epoch, from: LoneOSD.clients[0])
        #expect(errno(osd) == 0)
    }

    @Test func heartbeatReportsWhetherOSDIsFull() throws {
        let (osd, epoch) = try withFullMember()
        for isFull in [false, true, false] {
            osd.disk.device.isOutOfSpace = isFull
            // The store checks once a second.
            for _ in 0..<10 {
                osd.tick()
                osd.settle()
            }
            osd.receive(Heartbeat(isReply: false, stamp: 1, epoch: epoch, lease: 0), from: member)
            #expect(osd.heartbeatReplies.last?.isFull == isFull)
        }
    }

    /// The member answers a heartbeat after `ticks` ticks. There are five ticks in a second.
    private func answer(_ osd: LoneOSD, after ticks: Int, under epoch: Epoch) {
        let sent = osd.nowMilliseconds
        for _ in 0..<ticks { osd.tick() }
        osd.receive(Heartbeat(isReply: true, stamp: sent, epoch: epoch, lease: 5000), from: member)
    }

    @Test func slowPeerIsReportedUntilClearlyFaster() throws {
        let (osd, epoch) = try withFullMember()
        osd.tick()
        for _ in 0..<30 { answer(osd, after: 4, under: epoch) }
        #expect(osd.slowPeers.isEmpty)
        for _ in 0..<30 { answer(osd, after: 6, under: epoch) }
        #expect(osd.slowPeers == [member])
        for _ in 0..<30 { answer(osd, after: 4, under: epoch) }
        #expect(osd.slowPeers == [member])
        for _ in 0..<30 { answer(osd, after: 1, under: epoch) }
        #expect(osd.slowPeers.isEmpty)
    }

    @Test func lateFirstReplyDoesNotMakeAPeerSlow() throws {
        var history = try History(osds: 2, pools: [pool])
        history.start()
        history.start(member)
        let osd = try LoneOSD(Disk())
        osd.apply(history)
        osd.tick()
        answer(osd, after: 10, under: history.newest)
        #expect(osd.slowPeers.isEmpty)
        for _ in 0..<6 { answer(osd, after: 10, under: history.newest) }
        #expect(osd.slowPeers == [member])
    }

    @Test func osdThatWasCutOffDoesNotReportPeersAsSlow() throws {
        var history = try History(osds: 2, pools: [pool])
        history.start()
        history.start(member)
        let osd = try LoneOSD(Disk())
        osd.apply(history)
        osd.tick()
        let start = osd.nowMilliseconds
        for _ in 0..<150 { osd.tick() }
        history.next { map in
            let epoch = map.epoch
            map.osds[OSDID(0)]?.markDown(in: epoch, isDead: false)
        }
        osd.apply(history)
        for stamp in stride(from: start, to: osd.nowMilliseconds, by: 1000) {
            osd.receive(Heartbeat(isReply: true, stamp: stamp, epoch: history.newest, lease: 0), from: member)
        }
        #expect(osd.slowPeers.isEmpty)
        for _ in 0..<30 { answer(osd, after: 6, under: history.newest) }
        #expect(osd.slowPeers == [member])
    }

    @Test(arguments: [false, true])
    func stalledOSDDoesNotReportPeersAsSlow(ticksFirst: Bool) throws {
        let (osd, epoch) = try withFullMember()
        for _ in 0..<30 {
            osd.tick()
            let reply = Heartbeat(isReply: true, stamp: osd.nowMilliseconds, epoch: epoch, lease: 5000)
            osd.stall(3800) { if !ticksFirst { osd.receive(reply, from: member) } }
            if ticksFirst { osd.receive(reply, from: member) }
        }
        #expect(osd.slowPeers.isEmpty)
    }
}
