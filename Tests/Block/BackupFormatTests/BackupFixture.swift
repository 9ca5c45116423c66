import BackupFormat
import Conditions
import Glibc
import Testing
import Wire

/// An image in a cluster, with blocks of four bytes.
struct ModelImage: Sendable {
    static let blockBytes = 4
    var content: [UInt8] = Array(repeating: 1, count: 14)
    /// The hidden snapshots, the oldest first.
    var snapshots: [(token: String, content: [UInt8])] = []
    var record: Bytes?

    /// Uses few distinct values, so that blocks often return to an earlier content.
    mutating func change(_ random: inout Seeded) {
        if random.oneIn(4) {
            content = Array(content.prefix(Int.random(in: 1...18, using: &random)))
            content += Array(repeating: 0, count: Int.random(in: 0...6, using: &random))
        }
        let position = Int.random(in: content.indices, using: &random)
        let (start, value) = (position / Self.blockBytes * Self.blockBytes, UInt8.random(in: 0...3, using: &random))
        guard random.oneIn(2) else { return content[position] = value }
        for index in start..<min(content.count, start + Self.blockBytes) { content[index] = value }
    }

    func snapshot(_ token: String) -> [UInt8]? { snapshots.first { $0.token == token }?.content }
}

/// What a worker sees of an image. A snapshot that is removed shows wrong data, and no changes.
private struct ModelAccess: ImageRecordStore, BackupSource {
    let image: Shared<ModelImage>
    let scheduler: any StepScheduler
    var token = ""
    var size: UInt64 = 0
    let clusterID = "cluster"
    let imageID = "image"
    let name = BackupFixture.image

    func record() async throws -> Bytes? { try await scheduler.step { image.value.record } }

    func replaceRecord(_ old: Bytes?, with new: Bytes) async throws -> Bool {
        try await scheduler.step {
            image.change { image in
                guard image.record == old else { return false }
                image.record = new
                return true
            }
        }
    }

    func rangesWithData(from offset: UInt64, _ body: (Range<UInt64>) -> Void) { body(offset..<size) }

    func rangesChanged(since base: String, below end: UInt64, _ body: (Range<UInt64>) -> Void) async throws -> Bool {
        let tokens = image.value.snapshots.map(\.token)
        guard tokens.prefix(while: { $0 != token }).contains(base) else { return false }
        let image = try await scheduler.step { self.image.value }
        guard let before = image.snapshot(base), let now = image.snapshot(token) else { return true }
        for index in 0..<Int(end) where before[index] != now[index] { body(UInt64(index)..<UInt64(index + 1)) }
        return true
    }

    func read(_ range: Range<UInt64>) async throws -> Bytes? {
        try await scheduler.step {
            image.value.snapshot(token).map { Bytes(range.map(Int.init).map($0.element)) }
                ?? Bytes(repeating: 9, count: range.count)
        }
    }

    func withBase<Output>(_ base: String?, _ body: ((any BackupSource)?) async throws -> Output) async throws -> Output
    {
        try await body(base.map { ModelAccess(image: image, scheduler: scheduler, token: $0) })
    }

    func requireSnapshots(base: String?) async throws {
        let image = try await scheduler.step { self.image.value }
        guard image.snapshot(token) == nil || base.map(image.snapshot) == .some(nil) else { return }
        throw BackupError(errno: ESTALE, "a snapshot was removed")
    }
}

extension Array {
    fileprivate func element(_ index: Int) -> Element { self[index] }
}

/// A simulated target and image, with checks of their invariants.
struct BackupFixture: Sendable {
    static let image: Name = "vms/db"

    struct Facts: Sendable {
        var random: Seeded
        var now: UInt64 = 1_000_000
        /// The expected content of each backup that was started.
        var contents: [Name: [UInt8]] = [:]
        /// Backups that a worker has reported as made, and those that a worker has chosen for removal.
        var acknowledged: Set<Name> = []
        var doomed: Set<Name> = []
    }

    var files = Shared(Files())
    var image = Shared(ModelImage())
    var facts: Shared<Facts>
    var key: BackupKey?
    var protection = Protection()
    /// Nil for the format without pages and patches.
    var fanOut: Int?
    var blockBytes = ModelImage.blockBytes
    var imageName = Self.image
    /// Runs instead of each pause.
    var duringPause: @Sendable () -> Void = {}

    init(seed: UInt64, key: BackupKey? = nil, fanOut: Int? = 2) async throws {
        (facts, self.key, self.fanOut) = (Shared(Facts(random: Seeded(seed: seed))), key, fanOut)
        try await target().probe()
    }

    /// An independent copy of the fixture.
    func copy() -> BackupFixture {
        var copy = self
        (copy.files, copy.image, copy.facts) = (Shared(files.value), Shared(image.value), Shared(facts.value))
        return copy
    }

    func target(_ scheduler: any StepScheduler = ImmediateScheduler()) throws -> BackupTarget {
        var settings = TargetSettings(name: "offsite", location: "")
        settings.key = key
        var environment = BackupTarget.Environment()
        (environment.width, environment.blockBytes) = (1, blockBytes)
        environment.fanOut = fanOut ?? environment.fanOut
        environment.pause = { _ in duringPause() }
        environment.now = { facts.value.now }
        environment.random = { facts.change { $0.random.next() } }
        return try BackupTarget(
            settings, store: MemoryStore(files: files, scheduler: scheduler), protection: protection,
            environment: environment)
    }

    /// Changes the image, and backs it up. `change` replaces the random change.
    @discardableResult
    func backUp(
        _ scheduler: any StepScheduler = ImmediateScheduler(), change: ((inout ModelImage) -> Void)? = nil
    ) async throws -> ImageBackups.WriteResult {
        let (name, content) = facts.change { facts in
            let name = Name("b\(facts.contents.count)")
            let content = image.change { image in
                if let change { change(&image) } else { image.change(&facts.random) }
                image.snapshots.append((name.text, image.content))
                return image.content
            }
            facts.contents[name] = content
            return (name, content)
        }
        let access = ModelAccess(image: image, scheduler: scheduler, token: name.text, size: UInt64(content.count))
        var subject = BackupSubject(
            name: name, time: facts.value.now, image: .init(name: imageName, size: access.size))
        subject.token = name.text
        let written = try await ImageBackups(of: access, at: try target(scheduler)).write(
            subject, from: access, isPaged: fanOut != nil, isDone: { $0.name == name })
        facts.change { _ = $0.acknowledged.insert(name) }
        try await scheduler.step {
            image.change { image in
                if let own = image.snapshots.firstIndex(where: { $0.token == name.text }) {
                    image.snapshots.removeFirst(own)
                }
            }
        }
        return written
    }

    /// Prunes with a retention policy that expires all backups.
    @discardableResult
    func prune(_ scheduler: any StepScheduler = ImmediateScheduler()) async throws -> ImageBackups.PruneOutcome {
        let access = ModelAccess(image: image, scheduler: scheduler)
        return try await ImageBackups(of: access, at: try target(scheduler)).prune { backups in
            facts.change { $0.doomed.formUnion(backups.dropLast().map(\.head.name)) }
            return backups
        }
    }

    /// Removes a backup by hand.
    func remove(_ scheduler: any StepScheduler = ImmediateScheduler(), _ choose: ([StoredBackup]) -> StoredBackup?)
        async throws
    {
        let target = try target(scheduler)
        let catalog = try await target.catalog()
        guard let name = choose(catalog.backups)?.head.name else { return }
        facts.change { _ = $0.doomed.insert(name) }
        let damaged = try await target.remove(catalog.matching(name: name))
        #expect(damaged.isEmpty)
    }

    func names() async throws -> [Name] { try await target().catalog().backups.map(\.head.name) }

    func restore(_ backup: StoredBackup) async throws -> [UInt8] {
        var content = [UInt8](repeating: 0, count: Int(backup.head.image.size))
        try await target().read(backup) { offset, bytes in
            content.replaceSubrange(Int(offset)..<Int(offset) + bytes.count, with: bytes.array)
        }
        return content
    }

    /// Every listed backup restores, and none that was made is lost.
    func check(_ comment: @autoclosure () -> Comment = "") async throws {
        let (catalog, facts) = (try await target().catalog(), facts.value)
        try #require(catalog.damaged.isEmpty, comment())
        for backup in catalog.backups {
            let restored = try? await restore(backup)
            try #require(restored == facts.contents[backup.head.name], "\(backup): \(comment())")
        }
        let listed = catalog.backups.map(\.head.name)
        try #require(Set(listed).count == listed.count, comment())
        try #require(facts.acknowledged.subtracting(facts.doomed).isSubset(of: listed), comment())
    }

    /// After one more backup and a retention that keeps nothing, only that backup takes space.
    func checkNothingIsLeft(_ comment: @autoclosure () -> Comment) async throws {
        let last = try await backUp().backup
        let pruned = try await prune()
        try #require(pruned.findings.isEmpty, comment())
        try await check(comment())
        try #require(try await names() == [last.head.name], comment())
        try #require(files.value.names(containing: "/manifests/").count == 1, comment())
        for name in files.value.names(containing: "/blocks/") {
            let without = copy()
            without.files.change { $0.contents[name] = nil }
            try #require(try await without.target().verify([last]).count == 1, "\(name) is garbage: \(comment())")
        }
    }
}
