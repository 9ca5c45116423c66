import KeyValueStore
import ObjectStore
import Simulation
import Storage
import Testing
import Wire

/// The index answers like a listing of all objects, without examining the others.
@Suite struct ImageIndexTests {
    private let whole = ObjectRange(pool: PoolID(1), seed: 0, bits: 0)

    /// Two objects share each hash.
    private func object(_ prefix: String, _ number: Int) -> ObjectID {
        ObjectID(pool: PoolID(1), hash: UInt32(number / 2) &* 0x9e37_79b9, name: ObjectName("\(prefix)\(number)"))
    }

    private func written(_ id: ObjectID, knowing snap: UInt64) -> Transaction.Operation {
        let value = Bytes.encoding { writer in
            writer.versioned(1) { w in
                w.writeU64(snap)
                w.writeBytes(.empty)
            }
        }
        return .setAttribute(id, name: VersionAttributes.snapshots, value: value)
    }

    private func heads(_ harness: Harness, _ query: ObjectQuery) throws -> (objects: [ObjectID], pages: Int) {
        var (query, objects, pages) = (query, [ObjectID](), 0)
        repeat {
            let page = try harness.store.list(query)
            #expect(page.objects.count <= query.limit)
            objects += page.objects.filter { $0.snap == .head }
            (query.after, pages) = (page.last, pages + 1)
        } while query.after != nil && pages < 10_000
        return (objects, pages)
    }

    @Test(arguments: [3, 500] as [UInt64]) func randomChangesAreListedExactly(snapshots: UInt64) throws {
        var harness = try Harness.packing(), random = SeededGenerator(seed: baseSeed)
        let prefixes = ["rbd_data.1.", "rbd_data.12.", "n\0s rbd_data.1."]
        var sequences: [ObjectID: UInt64] = [:]
        for round in 0..<60 {
            var operations: [Transaction.Operation] = []
            for _ in 0..<20 {
                let id = object(
                    prefixes[Int.random(in: 0..<3, using: &random)], Int.random(in: 0..<150, using: &random))
                switch Int.random(in: 0..<8, using: &random) {
                case 0:
                    operations.append(.remove(id))
                    sequences[id] = nil
                case 1:
                    operations += [.touch(id), .removeAttribute(id, name: VersionAttributes.snapshots)]
                    sequences[id] = 0
                case 2 where sequences[id] != nil:
                    let clone = id.at(SnapID(1))
                    operations += [.clone(id, to: clone), written(id, knowing: 1), .clone(clone, to: id)]
                default:
                    let snap = UInt64.random(in: 1...snapshots, using: &random)
                    operations.append(written(id, knowing: snap))
                    sequences[id] = snap
                }
            }
            try harness.commit(Transaction(operations))
            if round % 7 == 0 { try harness.crash() }
            for prefix in prefixes {
                let since = round % 2 == 0 ? UInt64(round % 4) : UInt64.random(in: 0...snapshots, using: &random)
                let range = ObjectRange(pool: PoolID(1), seed: UInt32(round % 3 / 2), bits: round % 3)
                let query = ObjectQuery(range, prefix: Bytes(prefix), limit: 1 + round % 9, changedSince: SnapID(since))
                let expected = sequences.filter { query.admits($0.key) && range.contains($0.key) && $0.value >= since }
                #expect(try heads(harness, query).objects == expected.keys.sorted(), "seed \(baseSeed), round \(round)")
            }
        }
        try harness.verify()
    }

    @Test func queryExaminesNoOtherObjects() throws {
        var harness = try Harness.packing()
        let (small, changed) = (object("rbd_data.2.", 0), object("rbd_data.1.", 7))
        try harness.commit(Transaction((0..<500).map { written(object("rbd_data.1.", $0), knowing: 4) }))
        try harness.commit(.touch(small), written(changed, knowing: 5))
        #expect(try heads(harness, ObjectQuery(whole, prefix: Bytes("rbd_data.2."), limit: 2)) == ([small], 1))
        let query = ObjectQuery(whole, prefix: Bytes("rbd_data.1."), limit: 2, changedSince: SnapID(5))
        #expect(try heads(harness, query) == ([changed], 1))
    }

    @Test func prefixOfSeveralFamiliesListsThemAll() throws {
        var harness = try Harness.packing()
        let objects = ["rbd_data.1.", "rbd_data.1.a.", "rbd_data.1.\0."].enumerated().map { object($1, 2 * $0) }
        for count in 1...3 {
            try harness.commit(.touch(objects[count - 1]))
            for prefix in ["rbd_data.1.", "rbd_data."] {
                let found = try heads(harness, ObjectQuery(whole, prefix: Bytes(prefix), limit: 9)).objects
                #expect(found == objects.prefix(count).sorted())
            }
        }
    }

    @Test func objectWithDamagedSnapshotsCountsAsChanged() throws {
        var harness = try Harness.packing()
        let id = object("rbd_data.1.", 0)
        try harness.commit(.setAttribute(id, name: VersionAttributes.snapshots, value: Bytes("?")))
        let query = ObjectQuery(whole, prefix: Bytes("rbd_data.1."), limit: 9, changedSince: .last)
        #expect(try heads(harness, query).objects == [id])
    }

    @Test func objectsOfAnEarlierFormatAreListedWhileTheyAreIndexed() throws {
        var harness = try Harness(seed: baseSeed, journal: 2 << 20, isNewest: true)
        harness.options.recordsPerCountingStep = 40
        let objects = (0..<100).map { object("rbd_data.1.", $0) }
        try harness.commit(Transaction(objects.map { written($0, knowing: 1) }))
        harness.pack()
        try harness.crash()
        let query = ObjectQuery(whole, prefix: Bytes("rbd_data.1."), limit: 30, changedSince: SnapID(2))
        var changed: Set<ObjectID> = []
        while harness.store.space(in: whole) == nil, changed.count < 100 {
            changed.insert(objects[changed.count])
            harness.store.secondPassed()
            try harness.commit(written(objects[changed.count - 1], knowing: 2))
            #expect(try changed.isSubset(of: heads(harness, query).objects))
        }
        #expect(try heads(harness, query).objects == changed.sorted() && changed.count < 100)
        try harness.verify()
    }

    @Test(arguments: ["I", "J", "O"]) func checkFindsAnIndexThatDiffersFromTheObjects(lost: String) throws {
        var harness = try Harness.packing()
        try harness.commit(written(object("rbd_data.1.", 0), knowing: 1))
        try harness.verify()
        var writer = KeyBatchWriter(capacity: 16)
        writer.removeRange(Bytes(lost), StoreKeys.end(ofPrefix: Bytes(lost)))
        try harness.keys.write([writer.finish()], .durable)
        #expect(try harness.findings().count { $0.detail.contains("index of images") } == 1)
    }

    @Test(arguments: ["I", "J"]) func repairRestoresALostEntry(lost: String) throws {
        var harness = try Harness.packing()
        let id = object("rbd_data.1.", 0)
        try harness.commit(written(id, knowing: 1))
        try harness.verify()
        #expect(try !harness.store.repairIndex(of: id))
        var writer = KeyBatchWriter(capacity: 16)
        writer.removeRange(Bytes(lost), StoreKeys.end(ofPrefix: Bytes(lost)))
        try harness.keys.write([writer.finish()], .durable)
        try harness.crash()
        #expect(try harness.store.repairIndex(of: id))
        try harness.commit(.touch(object("other", 0)))
        try harness.crash()
        try harness.verify()
    }
}
