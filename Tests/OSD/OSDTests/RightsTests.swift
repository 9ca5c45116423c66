import ClusterMap
import ImageFormat
import OSD
import Protocol
import Storage
import Testing
import Wire

/// The permissions of authenticated clients.
@Suite struct RightsTests {
    private let session = SessionID(2000)

    private func serving() throws -> (LoneOSD, Pool, Epoch) {
        let pool = History.pool(1)
        var history = try History(pools: [pool])
        history.start()
        let osd = try LoneOSD(Disk())
        osd.apply(history)
        return (osd, pool, history.newest)
    }

    /// The errno of a request, or 0.
    private func end(_ capability: String, _ steps: [ObjectOperation]) throws -> Int32 {
        let (osd, pool, epoch) = try serving()
        // These writes come from an unauthenticated client.
        #expect(osd.write(2, to: pool))
        osd.open(session, provenAs: "client.vms", capability)
        osd.ask(steps, of: 1, in: pool, under: epoch, from: session)
        osd.settle()
        #expect(osd.acknowledged + UInt64(osd.failures.count) == 3)
        return osd.failures.first ?? 0
    }

    @Test func writesNeedWriteCapForPool() throws {
        let write = [ObjectOperation.writeFull(data: Bytes("x"))]
        #expect(try end("allow rw pool=rbd", write) == 0)
        #expect(try end("profile rbd pool=rbd", write) == 0)
        #expect(try end("allow r pool=rbd", write) == Errno.notPermitted)
        #expect(try end("allow rw pool=other", write) == Errno.notPermitted)
        #expect(try end("allow rw namespace=a", write) == Errno.notPermitted)
        #expect(try end("allow rw object_prefix object", write) == 0)
        #expect(try end("", write) == Errno.notPermitted)
    }

    @Test func readersOnlyRegisterInHeaders() throws {
        let (osd, pool, epoch) = try serving()
        osd.open(session, provenAs: "client.vms", "profile rbd-read-only pool=rbd")
        var number: UInt64 = 0
        func isAllowed(
            _ steps: [ObjectOperation], on text: String = "rbd_header.1", context: SnapContext = .none,
            from client: SessionID? = nil
        ) -> Bool {
            let name = ObjectName(text)
            let object = ObjectID(pool: pool.id, hash: pool.hash(of: name), name: name)
            let refusals = osd.failures.count
            number += 1
            osd.receive(
                OperationRequest(
                    id: RequestID(client: 5, number: number), epoch: epoch, group: pool.group(ofHash: object.hash),
                    object: object, steps: steps, context: context), from: client ?? session)
            osd.settle()
            return osd.failures.count == refusals
        }
        func opener(_ cookie: UInt64, of client: UInt64) -> ObjectOperation {
            let record = OpenHandleRecord(client: client, mayHaveWritten: false, peers: [])
            return .setOmap(entries: [KeyValue(ImageNaming.openHandleKey(cookie), record.encoded)])
        }
        for name in ["rbd_header.1", "rbd_data.1.0"] {
            #expect(isAllowed([.create(exclusive: true)], on: name, from: LoneOSD.clients[0]))
        }
        let child = ImageChild(pool: PoolID(2), namespace: "", id: "c", snap: SnapID(1))
        let watch = ObjectOperation.watch(cookie: 5, timeoutMilliseconds: 30_000)
        #expect(isAllowed([.assertExists, watch, opener(5, of: 5)]))
        #expect(isAllowed([.assertExists, .setOmap(entries: [KeyValue(ImageNaming.childKey(child), child.encoded)])]))
        #expect(
            isAllowed([.assertExists, .removeOmap(keys: [ImageNaming.openHandleKey(5), ImageNaming.childKey(child)])]))

        #expect(!isAllowed([opener(5, of: 5)], on: "rbd_header.2"))
        #expect(!isAllowed([.assertExists, opener(5, of: 5)], on: "rbd_data.1.0"))
        #expect(!isAllowed([.assertExists, opener(6, of: 5)]))
        #expect(!isAllowed([.assertExists, opener(5, of: 6)]))
        #expect(!isAllowed([.assertExists, .removeOmap(keys: [ImageNaming.openHandleKey(6)])]))
        for key in [ImageNaming.openHandleKey(5), ImageNaming.childKey(child), ImageNaming.size] {
            #expect(!isAllowed([.assertExists, .setOmap(entries: [KeyValue(key, Bytes("x"))])]))
        }
        let context = try #require(SnapContext(sequence: SnapID(9), snaps: [SnapID(9)]))
        #expect(!isAllowed([watch], on: "rbd_data.1.0", context: context))
        #expect(!isAllowed([.notify(payload: ImageNaming.imageWanted, timeoutMilliseconds: 1)]))
    }

    @Test func pgCommandsNeedAdministratorRights() throws {
        #expect(try end("allow rwx pool=rbd", [.administer(.query)]) == Errno.notPermitted)
        #expect(try end("allow *", [.administer(.query)]) == 0)
    }

    @Test func listingIsLimitedToOwnNamespace() throws {
        func list(_ prefix: String) -> [ObjectOperation] {
            [.listObjects(after: nil, prefix: Bytes(prefix), limit: 10)]
        }
        #expect(try end("allow r namespace=a", list("a\u{1f}")) == 0)
        #expect(try end("allow r namespace=a", list("b\u{1f}")) == Errno.notPermitted)
        #expect(try end("allow r namespace=a", list("")) == Errno.notPermitted)
        #expect(try end("allow r", list("")) == 0)
        // Appending a permitted step does not make the listing permitted.
        #expect(try end("allow r object_prefix object", list("") + [.stat]) == Errno.notPermitted)
    }

    @Test func refusalNamesMissingCapability() throws {
        let (osd, pool, epoch) = try serving()
        osd.open(session, provenAs: "client.vms", "allow r")
        osd.ask([.remove], of: 1, in: pool, under: epoch, from: session)
        #expect(osd.denials == ["client.vms lacks osd 'allow w pool=rbd'"])
    }

    @Test func renamedPoolNoLongerMatchesCapability() throws {
        var history = try History(pools: [History.pool(1)])
        history.start()
        let osd = try LoneOSD(Disk())
        osd.apply(history)
        osd.open(session, provenAs: "client.vms", "allow rw pool=rbd")
        osd.send(1, to: History.pool(1), under: history.newest, from: session)
        osd.settle()
        #expect(osd.acknowledged == 1)
        history.next { $0.pools[PoolID(1)]?.name = "other" }
        osd.apply(history)
        osd.send(1, to: History.pool(1), under: history.newest, from: session)
        osd.settle()
        #expect(osd.failures == [Errno.notPermitted])
    }

    /// All requests of `LoneOSD` come from one client instance.
    @Test func clientCannotUseAnotherEntitysInstance() throws {
        let (osd, pool, epoch) = try serving()
        let other = SessionID(2001)
        osd.open(session, provenAs: "client.a", "allow rw")
        osd.open(other, provenAs: "client.b", "allow rw")
        osd.send(1, to: pool, under: epoch, from: session)
        osd.send(1, to: pool, under: epoch, from: other)
        osd.settle()
        #expect(osd.acknowledged == 1 && osd.denials == ["client.b uses the instance id of another client"])
        // The instance's owner may use another session, even after the first has closed.
        osd.leave(session)
        osd.open(session, provenAs: "client.b", "allow rw")
        osd.open(other, provenAs: "client.a", "allow rw")
        osd.send(1, to: pool, under: epoch, from: session)
        osd.send(1, to: pool, under: epoch, from: other)
        osd.settle()
        #expect(osd.acknowledged == 2)
    }

    @Test func clientCannotImpersonateOSD() throws {
        let (osd, _, epoch) = try serving()
        let beat = Heartbeat(isReply: false, stamp: 1, epoch: epoch, lease: 0)
        osd.open(session, provenAs: "client.vms", "allow *", by: .osd(OSDID(1), incarnation: 1))
        osd.receive(beat, on: session)
        #expect(osd.heartbeatReplies.isEmpty)
        let own = SessionID(2001)
        osd.open(own, provenAs: "osd.1", "allow *", by: .osd(OSDID(1), incarnation: 1))
        osd.receive(beat, on: own)
        #expect(osd.heartbeatReplies.count == 1)
    }
}
