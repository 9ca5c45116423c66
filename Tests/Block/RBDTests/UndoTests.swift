import ClientTestSupport
import Protocol
import RADOS
import RBD
import Storage
import Testing
import Wire

/// The image `disk` has two objects of four blocks. Its snapshot `s` has `old`, and its head has `new`.
private struct UndoBench {
    static let (old, new): ([UInt8], [UInt8]) = ([1, 2, 3, 4, 5, 6, 7, 8], [9, 9, 3, 4, 5, 6, 7, 8])
    static let term = UndoTerm(seconds: 100, from: 1)

    let bench = CloneBench(seed: 1)
    var images: Images { bench.images }
    var store: ImageStore { images.store }
    var groups: ImageGroups { ImageGroups(store) }

    init() async throws {
        try await create("disk")
        try await images.createSnapshot("s", of: "disk")
        try await bench.write("disk", block: 0, [9, 9])
    }

    func create(_ name: Name) async throws {
        try await images.create(name, size: ByteCount(8 * 4096), options: ImageOptions(order: 14))
        try await bench.write(name, block: 0, Self.old)
    }

    /// The group `g` has `disk` and `other`, and the snapshot `gs`. Both images were written since.
    func createGroup() async throws {
        try await create("other")
        try await groups.create("g")
        for name in ["disk", "other"] as [Name] { try await groups.add(name, to: "g") }
        try await groups.createSnapshot("gs", of: "g")
        for name in ["disk", "other"] as [Name] { try await bench.write(name, block: 7, [0xee]) }
    }

    /// Runs a command of a person.
    func keeping(_ body: () async throws -> Void) async throws {
        try await UndoTerm.$source.withValue(Self.term, operation: body)
    }

    var entries: [UndoEntry] { get async throws { try await UndoIndex(store, period: 100).entries() } }
    var kinds: [UndoRecord.Kind] { get async throws { try await entries.map(\.record.kind) } }

    /// The id of the oldest entry of a kind. Ids and times of this bench do not go backwards.
    func id(_ kind: UndoRecord.Kind) async throws -> String {
        try #require(try await entries.first { $0.record.kind == kind }).record.id
    }

    /// Does nothing if the entry is gone.
    func undo(_ id: String) async throws {
        guard let entry = try await UndoRestorer(store).find(id, period: 100) else { return }
        try await UndoRestorer(store).restore(entry, keeping: Self.term)
    }

    func expire(at now: UInt64 = 10_000) async throws {
        if let failure = try await UndoReaper(store).freeExpired(period: 100, now: now).first { throw failure }
    }

    func has(_ name: Name, at snapshot: Name? = nil, _ blocks: [UInt8]) async throws -> Bool {
        try await bench.content(name, at: snapshot) == CloneBench.blocks(blocks)
    }

    func bytes(_ id: String) async throws -> UInt64 {
        let entry = try #require(try await entries.first { $0.record.id == id })
        return try await UndoUsage(store).measure(entry).reduce(0) { $0 + $1.bytes }
    }

    /// The records, and the hidden snapshots of the named images.
    var leftovers: Int {
        get async throws {
            var count = try await UndoIndex(store).records().count
            for name in try await images.list() {
                count += try await images.info(name).header.snapshots.count(where: \.isHidden)
            }
            return count
        }
    }

    var imageObjects: [String] { bench.bench.objects.filter { $0 != "rbd_trash" } }
}

@Suite struct UndoTests {
    private let old = UndoBench.old
    private let new = UndoBench.new

    private func errno(_ body: () async throws -> Void) async -> Int32? {
        do { try await body() } catch { return (error as? RBDError)?.errno }
        return nil
    }

    // MARK: Images

    @Test func nothingIsKeptWithoutATerm() async throws {
        let b = try await UndoBench()
        #expect(try await b.images.undoPeriod() == nil)
        try await b.images.rollBack("disk", to: "s")
        try await b.images.removeSnapshot("s", of: "disk")
        try await b.images.remove("disk")
        #expect(b.bench.bench.objects == [])
    }

    @Test func removedImageAnswersToNoNameAndComesBack() async throws {
        let b = try await UndoBench(), id = try await b.images.info("disk").id
        try await b.keeping {
            #expect(try await b.images.undoPeriod() == 100)
            #expect(await errno { try await b.images.remove("disk") } == Errno.notEmpty)
            try await b.images.removeSnapshot("s", of: "disk")
            try await b.images.remove("disk")
        }
        #expect(try await b.images.list() == [])
        #expect(try await b.images.trash().isEmpty)
        #expect(await errno { _ = try await b.images.info(ofID: id) } == Errno.noEntry)
        #expect(try await b.bytes(id) == 10 * 4096)
        #expect(await errno { try await b.undo(b.id(.snapshot)) } == Errno.noEntry)

        try await b.create("disk")
        #expect(await errno { try await b.undo(id) } == Errno.exists)
        try await b.images.rename("disk", to: "newer")
        try await b.undo(id)
        try await b.undo(b.id(.snapshot))
        #expect(try await b.has("disk", new))
        #expect(try await b.has("disk", at: "s", old))
        #expect(try await b.leftovers == 0)
    }

    @Test func imageKeepsItsScheduleAndScheduledSnapshots() async throws {
        let b = try await UndoBench(), schedules = SnapshotSchedules(b.images)
        try await b.images.removeSnapshot("s", of: "disk")
        let info = try await b.images.info("disk")
        let snapshot = try await b.images.createSnapshot(ImageSnapshot.name(for: 3600), of: "disk")
        try await b.store.perform(
            [.setOmap(entries: [ScheduledSnapshots.scheduledMark(ofCopy: snapshot.id, for: 3600)])],
            on: info.headerObject, "disk")
        try await schedules.add(
            Schedule(seconds: 3600, start: nil), keeping: Retention(parsing: "24h"), for: .image("disk"))
        try await b.keeping { try await b.images.remove("disk") }
        let later = Images(pool: b.bench.pool, now: { Timestamp(seconds: 7300, nanoseconds: 0) }, pause: { _ in })
        #expect(try await SnapshotSchedules(later).workOff() == [])
        #expect(try await schedules.list().isEmpty)
        try await b.undo(info.id)
        #expect(try await b.has("disk", at: snapshot.name, new))
        #expect(try await schedules.list().count == 1)
    }

    @Test(arguments: [false, true]) func imageOfTheTrashReturnsThere(isPurged: Bool) async throws {
        let b = try await UndoBench(), id = try await b.images.info("disk").id
        try await b.images.removeSnapshot("s", of: "disk")
        try await b.images.moveToTrash("disk", keptUntil: Timestamp(seconds: 0, nanoseconds: 0))
        let trash = try await b.images.trash()
        try await b.expire()
        try await b.keeping {
            if isPurged { #expect(await b.images.purge(trash) == []) } else { try await b.images.removeFromTrash(id) }
        }
        #expect(try await b.images.trash().isEmpty)
        try await b.undo(id)
        #expect(try await b.images.trash().map(\.entry) == trash.map(\.entry))
        try await b.images.restore(id)
        #expect(try await b.has("disk", new))
    }

    @Test func entriesExpireAtTheirTime() async throws {
        let b = try await UndoBench()
        try await b.keeping {
            try await b.images.purgeSnapshots(of: "disk")
            try await b.images.remove("disk")
        }
        try await b.expire(at: 100)
        #expect(try await b.entries.count == 2)
        try await b.expire(at: 101)
        #expect(try await b.entries.isEmpty && b.imageObjects == [])
    }

    /// Without `undo_period`, they would have refused to remove it.
    @Test func imageOfCephWithSnapshotsNeverExpires() async throws {
        let b = try await UndoBench()
        try await b.images.moveToTrash(
            "disk", keptUntil: Timestamp(seconds: 1 + DaemonOption.undoMarkSeconds, nanoseconds: 2))
        try await b.expire()
        #expect(try await b.entries.map(\.record.isPermanent) == [true])
        try await b.undo(b.id(.image))
        #expect(try await b.has("disk", at: "s", old))
    }

    @Test func shorterPeriodLeavesEarlierImagesOfCeph() async throws {
        let b = try await UndoBench()
        try await b.images.removeSnapshot("s", of: "disk")
        try await b.images.moveToTrash(
            "disk", keptUntil: Timestamp(seconds: 1 + DaemonOption.undoMarkSeconds, nanoseconds: 2))
        try await b.expire(at: 2)
        #expect(try await UndoReaper(b.store).freeExpired(period: 5, now: 100) == [])
        #expect(try await b.kinds == [.image])
        try await b.expire(at: 101)
        #expect(try await b.entries.isEmpty && b.imageObjects == [])
    }

    /// Ceph's clients move an image that has clones to the trash.
    @Test(arguments: [false, true]) func imageOfCephExpiresUnlessTheTrashIsTheUsers(isUsers: Bool) async throws {
        let b = try await UndoBench()
        try await b.bench.clone("disk", to: "kid")
        try await b.images.removeSnapshot("s", of: "disk")
        if isUsers { try await b.images.setForPool("rbd_move_to_trash_on_remove", to: "true") }
        try await b.images.moveToTrash(
            "disk", keptUntil: Timestamp(seconds: 1 + DaemonOption.undoMarkSeconds, nanoseconds: 2))
        #expect(try await b.kinds == (isUsers ? [] : [.image]))
        #expect(try await UndoReaper(b.store).freeExpired(period: nil, now: 10_000) == [])
        #expect(try await b.kinds == (isUsers ? [] : [.image]))
        try await b.expire()
        let entry = try #require(try await b.images.trash().first).entry
        #expect(entry.isKeptForDependents != isUsers && entry.keptUntil == entry.deleted)
        #expect(try await b.has("kid", old))
        try await b.images.remove("kid")
        #expect(try await b.images.trash().count == (isUsers ? 1 : 0))
    }

    @Test func removedNamespaceLeavesNothingForItsSuccessor() async throws {
        let (pool, inside) = (MemoryPool(), MemoryPool(namespace: "tenant"))
        pool.joinCluster(inside)
        try await Namespaces(pool: pool).create("tenant", inside: inside)
        let images = Images(pool: inside)
        try await images.create("disk", size: ByteCount(4096))
        try await UndoTerm.$source.withValue(UndoBench.term) { try await images.remove("disk") }
        try await Namespaces(pool: pool).remove("tenant", inside: inside)
        #expect(inside.objects.names == ["rbd_directory"])
    }

    // MARK: Snapshots and states

    @Test func keptSnapshotIsOutsideTheLimitAndFreesItsName() async throws {
        let b = try await UndoBench()
        try await b.images.limitSnapshots(of: "disk", to: 1)
        try await b.keeping { try await b.images.removeSnapshot("s", of: "disk") }
        let id = try await b.id(.snapshot)
        #expect(try await b.bytes(id) == 2 * 4096)
        try await b.images.createSnapshot("s", of: "disk")
        #expect(await errno { try await b.undo(id) } == Errno.exists)
        try await b.images.renameSnapshot("s", of: "disk", to: "t")
        try await b.undo(id)
        #expect(try await b.has("disk", at: "s", old))
    }

    @Test func keptSnapshotOutlivesItsLastClone() async throws {
        let b = try await UndoBench()
        try await b.bench.clone("disk", to: "kid")
        try await b.keeping { try await b.images.removeSnapshot("s", of: "disk") }
        #expect(try await b.bytes(b.id(.snapshot)) == 0)
        try await b.images.remove("kid")
        try await b.undo(b.id(.snapshot))
        #expect(try await b.has("disk", at: "s", old))
    }

    @Test(arguments: [false, true]) func undoingCanBeUndone(isShrunk: Bool) async throws {
        let b = try await UndoBench()
        try await b.keeping {
            if isShrunk {
                try await b.images.resize("disk", to: ByteCount(3 * 4096), allowShrink: true)
            } else {
                try await b.images.rollBack("disk", to: "s")
            }
        }
        try await b.bench.write("disk", block: 0, [7])
        let id = try await b.id(isShrunk ? .shrink : .rollback), handle = try await b.bench.open("disk")
        #expect(await errno { try await b.undo(id) } == Errno.busy)
        handle.close()
        try await b.undo(id)
        #expect(try await b.has("disk", new))
        #expect(try await b.kinds == [.rollback])
        try await b.undo(b.id(.rollback))
        #expect(try await b.has("disk", isShrunk ? [7, 9, 3] : [7] + old.dropFirst()))
    }

    @Test func refusedRollbackKeepsNothing() async throws {
        let b = try await UndoBench(), handle = try await b.bench.open("disk")
        #expect(await errno { try await b.keeping { try await b.images.rollBack("disk", to: "s") } } == Errno.busy)
        handle.close()
        #expect(try await b.leftovers == 0)
    }

    @Test func undoFencesSuspendedWriters() async throws {
        let b = try await UndoBench()
        try await b.keeping { try await b.images.rollBack("disk", to: "s") }
        _ = try await b.bench.open("disk")
        b.bench.bench.expireWatches()
        try await b.undo(b.id(.rollback))
        #expect(await b.bench.pool.isBlocklisted(7))
    }

    @Test func removedGroupComesBackWithItsSnapshot() async throws {
        let b = try await UndoBench()
        try await b.createGroup()
        try await b.keeping { try await b.groups.remove("g") }
        try await b.undo(b.id(.groupSnapshot))
        try await b.groups.rollBack("g", to: "gs")
        #expect(try await b.has("disk", new))
        #expect(try await b.has("other", old))
    }

    // MARK: Clones

    @Test func keptCloneBlocksNothingAndKeepsItsParentsData() async throws {
        let b = try await UndoBench()
        try await b.images.protectSnapshot("s", of: "disk", true)
        try await b.bench.clone("disk", to: "kid")
        let (parent, kid) = (try await b.images.info("disk"), try await b.images.info("kid").id)
        try await b.keeping {
            try await b.images.remove("kid")
            #expect(try await b.images.children(of: parent).isEmpty)
            try await b.images.protectSnapshot("s", of: "disk", false)
            try await b.images.removeSnapshot("s", of: "disk")
            try await b.images.remove("disk")
        }
        try await UndoReaper(b.store).free(#require(try await UndoIndex(b.store).record(parent.id)))
        #expect(await b.bench.reclaim() == [])
        #expect(try await b.images.trash().map(\.entry.isFinal) == [true])
        try await b.undo(kid)
        #expect(try await b.has("kid", old))
        try await b.images.remove("kid")
        try await b.expire()
        #expect(b.imageObjects == [])
    }

    @Test func keptSnapshotOfADeletedParentStaysWhole() async throws {
        let b = try await UndoBench()
        try await b.bench.clone("disk", to: "kid")
        try await b.bench.write("kid", block: 0, [UInt8](repeating: 5, count: 8))
        try await b.keeping { try await b.images.removeSnapshot("s", of: "disk") }
        let parent = try await b.bench.delete("disk")
        #expect(await b.bench.reclaim() == [])
        try await b.images.remove("kid")
        try await b.undo(b.id(.snapshot))
        let info = try await b.images.info(ofID: parent.id)
        _ = try await ImageClones(b.store).clone(
            b.images.find("s", info), of: info, to: "copy", in: b.store, options: nil
        ) { _ in }
        #expect(try await b.has("copy", old))
    }

    @Test(arguments: [false, true]) func finalRemovalGivesUpKeptClones(isFlattened: Bool) async throws {
        let b = try await UndoBench()
        var options = ImageOptions(order: 14)
        options.features = [.exclusiveLock]
        try await b.images.clone("s", of: "disk", to: "kid", in: b.images, options: options)
        try await b.keeping {
            if isFlattened {
                try await b.images.resize("kid", to: ByteCount(4096), allowShrink: true)
                try await b.images.flatten("kid")
            } else {
                try await b.images.remove("kid")
            }
            try await b.images.removeSnapshot("s", of: "disk")
        }
        try await b.images.remove("disk")
        #expect(try await b.entries.isEmpty)
        #expect(try await b.images.trash().isEmpty)
        if isFlattened { #expect(try await b.has("kid", [1])) } else { #expect(b.imageObjects == []) }
    }

    // MARK: Crashes

    enum Step: CaseIterable, Sendable {
        case removal, trashRemoval, snapshotRemoval, rollback, shrink, groupSnapshotRemoval, groupRollback

        fileprivate var isOfGroup: Bool { self == .groupSnapshotRemoval || self == .groupRollback }

        fileprivate func prepare() async throws -> UndoBench {
            let b = try await UndoBench()
            if self == .removal || self == .trashRemoval { try await b.images.removeSnapshot("s", of: "disk") }
            if self == .trashRemoval { try await b.images.moveToTrash("disk", keptUntil: b.store.now()) }
            if isOfGroup { try await b.createGroup() }
            return b
        }

        fileprivate func run(_ b: UndoBench) async throws {
            try await b.keeping {
                switch self {
                case .removal: try await b.images.remove("disk")
                case .trashRemoval: for (id, _) in try await b.images.trash() { try await b.images.removeFromTrash(id) }
                case .snapshotRemoval: try await b.images.removeSnapshot("s", of: "disk")
                case .rollback: try await b.images.rollBack("disk", to: "s")
                case .shrink: try await b.images.resize("disk", to: ByteCount(4096), allowShrink: true)
                case .groupSnapshotRemoval: try await b.groups.removeSnapshot("gs", of: "g")
                case .groupRollback: try await b.groups.rollBack("g", to: "gs")
                }
            }
        }

        /// The oldest entry that can be restored.
        fileprivate func entry(_ b: UndoBench) async throws -> String {
            let entries = try await b.entries.filter { !isOfGroup || $0.snapshots.count == 2 }
            return try #require(entries.first).record.id
        }

        fileprivate func isUndone(_ b: UndoBench) async throws -> Bool {
            for (id, _) in try await b.images.trash() { try await b.images.restore(id) }
            let (old, new) = (UndoBench.old, UndoBench.new)
            switch self {
            case .snapshotRemoval: return try await b.has("disk", at: "s", old)
            case .groupSnapshotRemoval:
                try await b.groups.rollBack("g", to: "gs")
                return try await [b.has("disk", new), b.has("other", old)] == [true, true]
            case .groupRollback:
                return try await [b.has("disk", new.dropLast() + [0xee]), b.has("other", old.dropLast() + [0xee])]
                    == [true, true]
            default: return try await b.has("disk", new)
            }
        }
    }

    /// Runs `command` with a crash before its request 0, 1, 2 … until it completes.
    private func forEveryCrash(
        prepare: () async throws -> UndoBench, in command: (UndoBench) async throws -> Void,
        then check: (UndoBench, Comment) async throws -> Void
    ) async throws {
        for stop in 0... {
            let b = try await prepare()
            b.bench.pool.begin(stopsBefore: stop)
            let hasEnded = (try? await command(b)) != nil
            b.bench.pool.begin()
            b.bench.bench.expireWatches()
            try await check(b, "stopped before request \(stop)")
            if hasEnded { return #expect(stop > 1) }
        }
    }

    @Test(arguments: Step.allCases) func interruptedStepCanBeRepeatedAndUndone(step: Step) async throws {
        try await forEveryCrash(prepare: step.prepare, in: step.run) { b, comment in
            let failure = await errno { try await step.run(b) }
            #expect(failure == nil || failure == Errno.noEntry, comment)
            try await b.undo(step.entry(b))
            #expect(try await step.isUndone(b), comment)
            try await b.expire()
            #expect(try await b.leftovers == 0, comment)
        }
    }

    @Test(arguments: Step.allCases) func interruptedUndoCanBeRepeated(step: Step) async throws {
        var id = ""
        try await forEveryCrash {
            let b = try await step.prepare()
            try await step.run(b)
            id = try await step.entry(b)
            return b
        } in: {
            try await $0.undo(id)
        } then: { b, comment in
            // An entry that is no longer complete was being freed, after its state had come back.
            let failure = await errno { try await b.undo(id) }
            #expect(failure == nil || failure == Errno.noEntry, comment)
            #expect(try await step.isUndone(b), comment)
            try await b.expire()
            #expect(try await b.leftovers == 0, comment)
        }
    }

    @Test(arguments: Step.allCases) func interruptedFreeingIsCompleted(step: Step) async throws {
        try await forEveryCrash {
            let b = try await step.prepare()
            try await step.run(b)
            return b
        } in: {
            try await $0.expire()
        } then: { b, comment in
            try await b.expire()
            #expect(try await b.leftovers == 0, comment)
            guard step == .removal || step == .trashRemoval else { return }
            #expect(b.imageObjects == [], comment)
        }
    }

    @Test func recordOfAnInterruptedRemovalNeverFreesTheImage() async throws {
        try await forEveryCrash(prepare: Step.removal.prepare, in: Step.removal.run) { b, comment in
            guard try await b.images.list() == ["disk"] else { return }
            try await b.images.moveToTrash("disk", keptUntil: b.store.now())
            try await b.expire()
            #expect(try await Step.removal.isUndone(b), comment)
        }
    }

    @Test func imageIsEitherRestoredOrFreed() async throws {
        for request in 0... {
            let b = try await Step.removal.prepare()
            try await Step.removal.run(b)
            let (id, pool) = (try await b.id(.image), b.bench.pool)
            pool.interpose(before: request) { try? await MemoryPool.$client.withValue(2) { try await b.undo(id) } }
            try await b.expire()
            let isPast = pool.requests <= request
            pool.begin()
            if try await b.images.list().isEmpty {
                try await b.expire()
                #expect(b.imageObjects == [], "before request \(request)")
            } else {
                #expect(try await b.has("disk", new), "before request \(request)")
            }
            if isPast { break }
        }
    }

    @Test func recordKeepsItsFormat() throws {
        let fields: [[UInt8]] = [
            [1, 1, 47, 0, 0, 0], [2], [1, 0, 0, 0, 97], [1, 0, 0, 0, 100], [1, 0, 0, 0, 1, 0, 0, 0, 98],
            [5, 0, 0, 0, 6, 0, 0, 0], [7, 0, 0, 0, 0, 0, 0, 0], [1, 0, 0, 0, 115], [0, 0, 0, 0], [0], [0],
        ]
        let pinned = Bytes(Array(fields.joined()))
        let record = try UndoRecord(decoding: pinned)
        #expect(record.kind == .snapshot && record.id == "a" && record.name == "d" && record.images == ["b"])
        #expect(record.expires == 7 && record.snapshot == "s" && record.encoded == pinned)
    }
}
