import ClusterMap
import KeyValueStore
import ObjectStore
import Protocol
import Storage
import Testing
import Wire

@Suite struct IndexScrubTests {
    @Test func deepScrubAddsAnObjectThatTheIndexLacks() throws {
        let pool = History.pool(1), name = ObjectName("rbd_data.1.0"), disk = try Disk(hasNewestFormat: true)
        let object = ObjectID(pool: pool.id, hash: pool.hash(of: name), name: name), pg = PGID(pool: pool.id, seed: 0)
        var history = try History(pools: [pool])
        history.next { $0.flags.level = .newest }
        history.start()
        let osd = try LoneOSD(disk)
        osd.apply(history)
        try #require(osd.passes { osd.store.spaceByPool != nil })
        let write = OperationRequest(
            id: RequestID(client: 6, number: 1), epoch: history.newest, group: pg, object: object,
            steps: [.writeFull(data: Bytes("data"))])
        osd.receive(write, from: LoneOSD.clients[0])
        func listed() throws -> [ObjectID] {
            let range = ObjectRange(pool: pool.id, seed: 0, bits: 0)
            return try osd.store.list(ObjectQuery(range, prefix: Bytes("rbd_data.1."), limit: 9)).objects
        }
        osd.settle()
        #expect(try listed() == [object])
        osd.store.requestCheckpoint()
        osd.settle()
        var writer = KeyBatchWriter(capacity: 16)
        writer.removeRange(Bytes("I"), Bytes("J"))
        try disk.keys.write([writer.finish()], .durable)
        try #require(try listed() == [])
        osd.ask(.deepScrub, of: pg, under: history.newest)
        #expect(osd.passes { (try? listed()) == [object] })
    }
}
