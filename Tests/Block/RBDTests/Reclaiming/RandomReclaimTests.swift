import ClientTestSupport
import Conditions
import Protocol
import RADOS
import RBD
import Testing
import Wire

/// Compares every image and snapshot with a model, while families of clones grow, change and are deleted.
@Suite struct RandomReclaimTests {
    @Test func everyReaderSeesItsDataAfterEveryCrash() async throws {
        let first = Seeded.ofThisRun("RandomReclaimTests")
        var (freed, crashes) = (0, 0)
        for seed in first..<first + UInt64(Seeded.rounds(8)) {
            var family = try await Family(seed: seed)
            for _ in 0..<80 { try await family.step() }
            (freed, crashes) = (freed + family.freedBlocks, crashes + family.crashes)
        }
        if Seeded.rounds(8) >= 8 { #expect(freed > 0 && crashes > 0) }
    }
}

/// Random commands on an image and its descendants, with the content that each must have.
private struct Family {
    private struct Member {
        let id: String
        var content: [UInt8]
        var snapshots: [Name: [UInt8]] = [:]
        var state = State.named
    }

    private enum State { case named, inTrash, deleted }

    private let seed: UInt64
    private let bench: CloneBench
    private var members: [Name: Member] = [:]
    private var lastName = 0
    private(set) var freedBlocks = 0
    private(set) var crashes = 0
    private var images: Images { bench.images }

    init(seed: UInt64) async throws {
        (self.seed, bench) = (seed, CloneBench(seed: seed))
        bench.pool.objects.answer = { _, _ in ImageNaming.headerChanged }
        let (name, content) = (newName(), CloneBench.blocks(Array(1...12)))
        let options = ImageOptions(layout: try bench.randomLayout())
        let info = try await images.create(name, size: ByteCount(UInt64(content.count)), options: options)
        try await bench.write(name, block: 0, Array(1...12))
        members[name] = Member(id: info.id, content: content)
    }

    private mutating func newName() -> Name {
        lastName += 1
        return Name("n\(lastName)")
    }

    private func pick(_ names: some Sequence<Name>) -> Name? {
        let sorted = names.sorted()
        return sorted.isEmpty ? nil : sorted[bench.random(sorted.count)]
    }

    mutating func step() async throws {
        let named = members.filter { $0.value.state == .named }.keys
        guard let name = pick(named), let any = pick(members.keys) else { return }
        switch bench.random(20) {
        case 0...5: try await change(name)
        case 6: _ = try await snapshot(name)
        case 7: if named.count < 4 { try await clone(any) }
        case 8, 9: try await removeSnapshot(of: any)
        case 10: if named.count > 1 { try await delete(name) }
        case 11, 12: try await replaceByClone(name)
        case 13: try await resize(name)
        case 14: try await rollBack(name)
        case 15: try await moveToTrashOrBack(any, isLast: named.count == 1)
        case 16: if bench.random(3) == 0 { try await flatten(name) }
        default: try await sweep()
        }
    }

    // MARK: Commands

    private mutating func change(_ name: Name) async throws {
        guard var content = members[name]?.content else { return }
        let offset = bench.random(2) == 0 ? 0 : bench.random(content.count)
        let count = bench.random(4) == 0 ? content.count - offset : 1 + bench.random(content.count - offset)
        let data = [UInt8](repeating: bench.random(4) == 0 ? 0 : UInt8(1 + bench.random(255)), count: count)
        let handle = try await bench.open(name)
        let answer = bench.use { data[0] == 0 ? handle.discard(offset, count) : handle.write(offset, data) }
        try #require(answer.outcome == .done, "seed \(seed)")
        handle.close()
        content.replaceSubrange(offset..<offset + count, with: data)
        members[name]?.content = content
    }

    private mutating func snapshot(_ name: Name) async throws -> Name {
        let (snapshot, content) = (newName(), members[name]?.content)
        try await images.createSnapshot(snapshot, of: name)
        members[name]?.snapshots[snapshot] = content
        return snapshot
    }

    private mutating func clone(_ name: Name, at chosen: Name? = nil) async throws {
        guard let member = members[name], let snapshot = chosen ?? pick(member.snapshots.keys),
            let content = member.snapshots[snapshot]
        else { return }
        let (info, child) = (try await images.info(ofID: member.id), newName())
        var options = ImageOptions(layout: try bench.randomLayout())
        options.clonesWholeObjects = bench.random(4) == 0
        let made = try await ImageClones(images.store).clone(
            images.find(snapshot, info), of: info, to: child, in: images.store, options: options
        ) { _ in }
        members[child] = Member(id: made.id, content: content)
    }

    private mutating func removeSnapshot(of name: Name, _ chosen: Name? = nil) async throws {
        guard let member = members[name], let snapshot = chosen ?? pick(member.snapshots.keys) else { return }
        let info = try await images.info(ofID: member.id)
        try await images.removeSnapshot(images.find(snapshot, info), of: info)
        members[name]?.snapshots[snapshot] = nil
        if member.state == .deleted, member.snapshots.count == 1 { members[name] = nil }
    }

    private mutating func delete(_ name: Name) async throws {
        if try await images.info(name).header.snapshots.isEmpty {
            try await images.remove(name)
        } else {
            try await bench.delete(name)
        }
        members[name]?.state = .deleted
        if members[name]?.snapshots.isEmpty == true { members[name] = nil }
    }

    private mutating func replaceByClone(_ name: Name) async throws {
        let snapshot = try await snapshot(name)
        if bench.random(3) == 0 { try await change(name) }
        try await clone(name, at: snapshot)
        try await removeSnapshot(of: name, snapshot)
        try await delete(name)
    }

    private mutating func resize(_ name: Name) async throws {
        guard let content = members[name]?.content else { return }
        let size = (4 + bench.random(12)) * 4096 - bench.random(2) * 512
        // Unlike an OSD, the pool in memory creates a missing object when it truncates it, which hides the parent.
        let header = try await images.info(name).header
        if header.hasWholeObjects, header.parent != nil { return }
        try await images.resize(name, to: ByteCount(UInt64(size)), allowShrink: true)
        members[name]?.content = Array((content + [UInt8](repeating: 0, count: size)).prefix(size))
    }

    private mutating func rollBack(_ name: Name) async throws {
        guard let member = members[name], let snapshot = pick(member.snapshots.keys),
            let content = member.snapshots[snapshot]
        else { return }
        try await images.rollBack(name, to: snapshot)
        members[name]?.content = content
    }

    private func flatten(_ name: Name) async throws {
        if try await images.info(name).header.parent != nil { try await images.flatten(name) }
    }

    private mutating func moveToTrashOrBack(_ name: Name, isLast: Bool) async throws {
        guard let member = members[name] else { return }
        if member.state == .inTrash {
            try await images.restore(member.id)
            members[name]?.state = .named
        } else if member.state == .named, !isLast {
            try await images.moveToTrash(name, keptUntil: images.store.now())
            members[name]?.state = .inTrash
        }
    }

    // MARK: Checks

    /// Crashes at later and later steps, until the work is complete.
    private mutating func sweep() async throws {
        let before = bench.storedBlocks()
        var (step, seen) = (bench.random(8), bench.pool.objects.objects)
        while await bench.reclaim(crashingBefore: step) {
            try #require(step < 10_000, "seed \(seed)")
            if bench.pool.objects.objects != seen { try await check() }
            (step, seen) = (step + 1 + step / 4, bench.pool.objects.objects)
            crashes += 1
        }
        freedBlocks += before - bench.storedBlocks()
        try await check()
    }

    /// Reads images in the trash as a clone would.
    private func check() async throws {
        for (name, member) in members.sorted(by: { $0.key < $1.key }) {
            let info = try await images.info(ofID: member.id)
            if member.state == .named {
                let isEqual = try await bench.content(name) == member.content
                try #require(isEqual, "seed \(seed): \(name)")
            }
            for (snapshot, content) in member.snapshots {
                let link = ImageParent(
                    pool: bench.pool.id, namespace: "", id: info.id, snap: try images.find(snapshot, info).id,
                    overlap: ByteCount(UInt64(content.count)))
                let reader = try await images.store.reader(of: images.store.layers(from: link, name))
                let range = 0..<link.overlap.rawValue
                let isEqual = LayerPieces.join(try await reader.read(range), in: range) == Bytes(content)
                try #require(isEqual, "seed \(seed): \(name)@\(snapshot)")
            }
        }
    }
}
