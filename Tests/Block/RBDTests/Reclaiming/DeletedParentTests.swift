import ClientTestSupport
import Protocol
import RADOS
import RBD
import Storage
import Synchronization
import Testing
import Wire

/// The image `parent` has two objects of four blocks. Its snapshot `s` has the clone `kid`.
@Suite struct DeletedParentTests {
    private static let original: [UInt8] = [1, 2, 3, 4, 5, 6, 7, 8]
    private let bench = CloneBench(seed: 1)
    private let parent: ImageInfo
    private var images: Images { bench.images }
    private var held: Int { bench.storedBlocks(of: parent) }

    init() async throws {
        parent = try await bench.images.create("parent", size: ByteCount(8 * 4096), options: ImageOptions(order: 14))
        try await bench.write("parent", block: 0, Self.original)
        try await bench.images.createSnapshot("s", of: "parent")
        try await bench.clone("parent", to: "kid")
    }

    private func deleteParent() async throws {
        try await images.removeSnapshot("s", of: "parent")
        try await bench.delete("parent")
    }

    private func reclaim() async { #expect(await bench.reclaim() == []) }

    private func expect(_ name: Name, at snapshot: Name? = nil, _ bytes: [UInt8], _ comment: Comment? = nil)
        async throws
    {
        let isEqual = try await bench.content(name, at: snapshot) == CloneBench.blocks(bytes)
        #expect(isEqual, comment)
    }

    // MARK: What is freed

    @Test func dataAfterTheLastSnapshotIsFreed() async throws {
        try await images.resize("parent", to: ByteCount(16 * 4096))
        try await bench.write("parent", block: 7, [9, 9, 9, 9, 9, 9])
        try await bench.delete("parent")
        await reclaim()
        #expect(held == 4)
        try await expect("kid", Self.original)
        let item = try #require(try await TrashUsage(images.store).measure().first)
        #expect(item.used == 8 * 4096 && item.dependents.map(\.snapshot) == ["s", nil])
    }

    @Test func onlyBlocksThatAllClonesHaveReplacedAreFreed() async throws {
        try await bench.clone("parent", to: "other")
        try await deleteParent()
        try await bench.write("kid", block: 1, [9, 9, 9, 9, 9, 9, 9])
        try await bench.write("other", block: 3, [7, 7, 7, 7, 7])
        await reclaim()
        #expect(held == 3)
        try await expect("other", [1, 2, 3, 7, 7, 7, 7, 7])
        try await images.remove("other")
        #expect(held == 1)
        try await expect("kid", [1, 9, 9, 9, 9, 9, 9, 9])
        try await images.remove("kid")
        #expect(bench.storedBlocks() == 0)
        #expect(try await images.trash().isEmpty)
    }

    @Test func purgeFreesWhatAShrunkCloneHasLost() async throws {
        try await deleteParent()
        try await images.resize("kid", to: ByteCount(3 * 4096), allowShrink: true)
        try await images.resize("kid", to: ByteCount(8 * 4096))
        #expect(await images.purge(try await images.trash()) == [])
        #expect(held == 3)
        try await expect("kid", [1, 2, 3, 0, 0, 0, 0, 0])
    }

    @Test(arguments: [false, true]) func chainOfRewrittenAncestorsKeepsNoData(wholeObjects: Bool) async throws {
        try await deleteParent()
        var name: Name = "kid"
        for round in UInt8(1)...14 {
            try await bench.write(name, block: 0, Self.original)
            try await images.createSnapshot("s", of: name)
            try await bench.clone(name, to: Name("\(round)"), wholeObjects: wholeObjects)
            try await images.removeSnapshot("s", of: name)
            try await bench.delete(name)
            name = Name("\(round)")
        }
        try await bench.write(name, block: 0, Self.original.reversed())
        #expect(bench.storedBlocks() == 16 * 8)
        await reclaim()
        #expect(bench.storedBlocks() == 8)
        try await expect(name, Self.original.reversed())
    }

    // MARK: What stays

    @Test func snapshotOfTheParentKeepsAllItsBlocks() async throws {
        try await bench.delete("parent")
        try await bench.write("kid", block: 0, Self.original.reversed())
        await reclaim()
        let info = try await images.info(ofID: parent.id)
        _ = try await ImageClones(images.store).clone(
            info.header.snapshots[0], of: info, to: "late", in: images.store, options: nil
        ) { _ in }
        try await expect("late", Self.original)
    }

    @Test func snapshotOfACloneKeepsWhatARollbackBringsBack() async throws {
        try await deleteParent()
        try await bench.write("kid", block: 0, [9, 9])
        try await images.createSnapshot("old", of: "kid")
        try await bench.write("kid", block: 0, Self.original.reversed())
        await reclaim()
        #expect(held == 6)
        try await images.rollBack("kid", to: "old")
        try await expect("kid", [9, 9, 3, 4, 5, 6, 7, 8])
    }

    @Test func copyUpIntoASnapshotFreesNothingThatItsOpenReaderNeeds() async throws {
        try await images.remove("kid")
        try await bench.clone("parent", to: "kid", wholeObjects: true)
        try await deleteParent()
        try await images.createSnapshot("old", of: "kid")
        let reader = try await bench.open("kid", at: "old")
        #expect(reader.content == CloneBench.blocks(Self.original))
        try await bench.write("kid", block: 3, [9, 9])
        await reclaim()
        #expect(reader.content == CloneBench.blocks(Self.original))
    }

    @Test func imagesThatCanBeRestoredLoseNothingAndKeepTheirParents() async throws {
        try await deleteParent()
        try await images.createSnapshot("s", of: "kid")
        try await bench.clone("kid", to: "grandchild")
        try await images.removeSnapshot("s", of: "kid")
        try await bench.write("grandchild", block: 0, Self.original.reversed())
        try await bench.write("kid", block: 0, [9])
        let id = try await images.info("kid").id
        try await images.moveToTrash("kid", keptUntil: images.store.now())
        await reclaim()
        try await images.restore(id)
        try await expect("kid", [9, 2, 3, 4, 5, 6, 7, 8])
    }

    @Test func nothingIsMarkedBelowItsLevel() async throws {
        let old = Images(pool: MemoryPool(level: FormatLevel(rawValue: 11)))
        let info = try await old.create("a", size: ByteCount(1))
        try await old.createSnapshot("s", of: "a")
        try await VolumeImages(old.store).beginDeletion(of: old.info("a"), keptUntil: nil)
        #expect(await old.purge(try await old.trash()) == [])
        try await old.restore(info.id)
    }

    // MARK: The mark

    @Test func noClientRestoresOrReadsAFinalImage() async throws {
        try await deleteParent()
        await reclaim()
        func setState(_ new: TrashEntry.State, from old: TrashEntry.State) async -> Bool {
            let input = Bytes.encoding {
                $0.writeString(parent.id)
                $0.writeU8(new.rawValue)
                $0.writeU8(old.rawValue)
            }
            let call = ClassCall("ceph.rbd", "trash_state_set", input: input, changes: true)
            return (try? await bench.pool.perform([.call(call)], on: ImageNaming.trash)) != nil
        }
        // Ceph's `rbd` sends the first after a removal has failed, and the second to begin a restore.
        #expect(await setState(.normal, from: .removing))
        #expect(await !setState(.restoring, from: .normal))
        let error = await #expect(throws: RBDError.self) { try await images.restore(parent.id) }
        #expect(error?.description.contains("cannot be restored") == true)
        #expect(try await images.trashedHeader(parent.id)?.size == .zero)
    }

    @Test func crashLeavesAnImageThatIsWholeOrFinal() async throws {
        try await bench.write("parent", block: 7, [9])
        try await deleteParent()
        try await bench.write("kid", block: 1, [7, 7])
        let before = bench.pool.objects
        var (step, restored) = (0, 0)
        while await bench.reclaim(crashingBefore: step) {
            try await expect("kid", [1, 7, 7, 4, 5, 6, 7, 8], "step \(step)")
            if (try? await images.restore(parent.id)) != nil {
                try await expect("parent", [1, 2, 3, 4, 5, 6, 7, 9], "step \(step)")
                restored += 1
            } else {
                await reclaim()
                #expect(held == 2, "step \(step)")
            }
            bench.pool.objects = before
            step += 1
        }
        #expect(restored > 0 && restored < step)
    }

    // MARK: Other clients

    /// Lets `other` run before each request of a search, always starting from the current state.
    private func interleave(_ other: @escaping @Sendable () async throws -> Void, check: (Int) async throws -> Void)
        async throws
    {
        let before = bench.pool.objects
        bench.pool.begin()
        await reclaim()
        for step in 1..<bench.pool.requests {
            bench.pool.objects = before
            bench.pool.interpose(before: step) { try? await MemoryPool.$client.withValue(2, operation: other) }
            await reclaim()
            try await check(step)
        }
    }

    @Test func concurrentRestoreGetsAllDataOrFails() async throws {
        try await deleteParent()
        try await bench.write("kid", block: 0, Self.original.reversed())
        try await interleave {
            try await images.restore(parent.id)
        } check: { step in
            if try await images.list().contains("parent") {
                try await expect("parent", Self.original, "step \(step)")
            } else {
                #expect(held == 0, "step \(step)")
            }
        }
    }

    @Test func concurrentSnapshotKeepsWhatItsImageOverwritesNext() async throws {
        try await deleteParent()
        try await interleave {
            try await images.createSnapshot("new", of: "kid")
            try await bench.write("kid", block: 0, Self.original.reversed())
        } check: { step in
            try await expect("kid", at: "new", Self.original, "step \(step)")
        }
    }

    @Test func dataStaysUntilEverySessionHasForgottenIt() async throws {
        try await deleteParent()
        let session = try await bench.open("kid")
        session.image.assumeSoleWriter()
        #expect(session.content == CloneBench.blocks(Self.original))
        // As a flatten does, without the session's knowledge.
        let filling = BlockOwnership.Filling(offset: 0, data: Bytes(CloneBench.blocks([1])))
        let object = ImageNaming.dataObject(
            prefix: Array(try await images.info("kid").header.objectPrefix.utf8), number: 0)
        try await bench.pool.perform([BlockOwnership.take(0..<0, filling: [filling])], on: object)

        bench.pool.objects.answer = { _, _ in nil }
        await reclaim()
        #expect(held == 8)

        bench.pool.objects.answer = { $1 == ImageNaming.parentLosesData ? ImageNaming.headerChanged : nil }
        bench.use { session.image.parentLosesData(notification: 1) }
        await reclaim()
        #expect(held == 7 && session.content == CloneBench.blocks(Self.original))
    }

    @Test func suspendedSessionKeepsTheParentUntilItIsBlocklisted() async throws {
        try await deleteParent()
        try await bench.write("kid", block: 0, Self.original.reversed())
        _ = try await bench.open("kid")
        bench.bench.expireWatches()
        await reclaim()
        #expect(held == 8)
        try await bench.pool.blocklist(7, seconds: 1)
        await reclaim()
        #expect(held == 0)
    }

    @Test func sessionRepliesOnlyAfterItsEarlierReads() {
        let rig = ImageRig(seed: 1, size: 1 << 20, order: 12)
        rig.isHolding = true
        _ = rig.read(0, 1)
        let read = rig.held[0]
        rig.isHolding = false
        rig.image.parentLosesData(notification: 70)
        rig.cluster.settle()
        #expect(rig.cluster.objects.acknowledged.isEmpty)
        rig.image.received(OperationReply(number: 1, outcome: .done(errno: Errno.noEntry)), token: read.token)
        rig.cluster.settle()
        #expect(rig.cluster.objects.acknowledged == [70])
    }

    // MARK: Cost

    private func requests(_ body: () async throws -> Void) async rethrows -> Int {
        bench.pool.begin()
        try await body()
        return bench.pool.requests
    }

    /// Makes the snapshot and its clone again, with this many full objects.
    private func growParent(to objects: Int) async throws {
        try await images.remove("kid")
        try await images.removeSnapshot("s", of: "parent")
        try await images.resize("parent", to: ByteCount(UInt64(objects) << 14))
        try await bench.write("parent", block: 8, Array(repeating: 1, count: 4 * objects - 8))
        try await images.createSnapshot("s", of: "parent")
        try await bench.clone("parent", to: "kid")
    }

    @Test func searchWithoutNewsAsksNoDataObject() async throws {
        try await growParent(to: 80)
        try await deleteParent()
        #expect(await requests(reclaim) > 80)
        #expect(await requests(reclaim) < 20)
        try await bench.write("kid", block: 0, [9])
        await reclaim()
        #expect(held == 319)
    }

    @Test func openCloneIsSearchedAgainAfterAWhile() async throws {
        try await growParent(to: 80)
        try await deleteParent()
        bench.pool.objects.answer = { _, _ in ImageNaming.headerChanged }
        let session = try await bench.open("kid")
        await reclaim()
        bench.use { _ = session.write(0, CloneBench.blocks([9])) }
        await reclaim()
        #expect(held == 320)
        let later = Images(
            pool: bench.pool, drawID: { 99 }, now: { Timestamp(seconds: 11, nanoseconds: 0) }, pause: { _ in })
        #expect(await later.purge(try await later.trash()) == [])
        #expect(held == 319)
    }

    @Test(arguments: [20, 40]) func requestsGrowLinearlyWithTheClones(count: Int) async throws {
        try await images.remove("kid")
        for number in 0..<count {
            try await bench.clone("parent", to: Name("\(number)"))
            try await bench.write(Name("\(number)"), block: 0, Self.original.reversed())
        }
        try await deleteParent()
        #expect(await requests(reclaim) < 40 + 10 * count)
        #expect(held == 0)
    }
}
