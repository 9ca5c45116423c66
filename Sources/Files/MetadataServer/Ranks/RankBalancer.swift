import FileFormat
import FileStore
import Glibc
import Reports
import Wire

/// Runs on rank 0. Decides which rank owns each subvolume, and coordinates migrations between ranks.
///
/// No transaction spans two ranks. The `Placement` records the stage of a migration, and each stage is one idempotent call.
final class RankBalancer: ServerComponent {
    let context: ServerContext
    /// Removes the directory entry of a subvolume that its rank has removed.
    private let removeName: (Bytes, _ directory: InodeNumber, Operation) throws -> Void
    /// The subvolumes whose migration has a call in flight.
    private var driven: Set<UInt32> = []
    /// The operations that wait for each migration.
    private var waiting: [UInt32: [Operation]] = [:]
    /// The number of forwarded commands in flight for each subvolume. It cannot migrate until they return.
    private var commands: [UInt32: Int] = [:]
    /// The last error of each subvolume's migration, and its time.
    private var obstacles: [UInt32: (error: FileError, time: UInt64)] = [:]
    /// When each rank was last polled.
    private var surveys: [Int: UInt64] = [:]
    /// All ranks that durable rows refer to are below this number.
    private(set) var usedRanks = FileSystemRecord.rankLimit

    init(_ context: ServerContext, removeName: @escaping (Bytes, _ directory: InodeNumber, Operation) throws -> Void) {
        self.context = context
        self.removeName = removeName
    }

    func shutdown() { waiting = [:] }

    func hasForwardedCommands(for id: UInt32) -> Bool { commands[id] != nil }

    func pollAllRanksSoon() { surveys = [:] }

    /// How many subvolumes leave unwanted ranks at a time, and the milliseconds until a refused one is tried again.
    private static let (drainLimit, drainInterval): (Int, UInt64) = (4, 5000)

    /// The ranks that may get subvolumes.
    var usableRanks: [Int] {
        (0..<min(otherRanks.upperBound, fileSystem?.wantedRanks ?? 1)).filter { !failedRanks.contains($0) }
    }

    /// The usable rank with the fewest subvolumes. The root counts as one.
    var emptiestRank: Int {
        var counts = [0: tree.subvolumes.count]
        for each in tree.placements.values { counts[each.move?.to ?? each.rank, default: 0] += 1 }
        return usableRanks.min { counts[$0] ?? 0 < counts[$1] ?? 0 } ?? 0
    }

    /// Begins to move a subvolume that is not moving, as a part of the current transaction.
    func beginMove(of id: UInt32, to destination: Int) throws {
        var placement = try tree.placements[id] ?? newPlacement(of: id)
precondition(rank == 0 && placement.move == nil, "rank \(rank) starts a migration of \(placement)")
        (placement.move, placement.lastMove) = (.init(from: placement.rank, to: destination), placement.lastMove + 1)
        try tree.setPlacement(of: id, to: placement)
        (usedRanks, obstacles[id]) = (max(usedRanks, destination + 1), nil)
        scheduler.addBackgroundTask { [self] in continueMove(of: id) }
    }

    private func newPlacement(of id: UInt32) throws -> Placement {
        let root = InodeNumber(range: id, index: 1)
        return Placement(
            try tree.subvolume(of: root), parent: try tree.existingInode(root).parent,
            path: try tree.path(of: root) ?? [])
    }

    /// Sends a new subvolume to another rank, before any client can use it here.
    func dispatch(new id: UInt32, to destination: Int) throws -> SubvolumeCommand.Outcome {
        guard destination != 0, var subvolume = tree.subvolumes[id] else { return .done(nil) }
        try beginMove(of: id, to: destination)
        subvolume.lastMove += 1
        try tree.setAside(subvolume)
        return .moving(id, to: destination)
    }

    /// Throws `Blocked` while a subvolume is moving. The operation runs again after each stage.
    func awaitMove(of id: UInt32, _ operation: Operation) throws {
        guard tree.placements[id]?.move != nil else { return }
        waiting[id, default: []].append(operation)
        throw Operation.Blocked()
    }

    func pass(
        _ words: String, _ arguments: [String: String], to placement: Placement,
        then done: @escaping (MetadataBeacon.CommandResult) -> Void
    ) {
        commands[placement.id, default: 0] += 1
        call(rank: placement.rank, words, arguments) { [self] result in
            commands[placement.id] = commands[placement.id].flatMap { $0 > 1 ? $0 - 1 : nil }
            done(result)
        }
    }

    func finishMove(of id: UInt32, to destination: Int, then answer: @escaping Answer) {
        perform { [self] operation in
            try awaitMove(of: id, operation)
            guard tree.placements[id]?.rank ?? 0 != destination, let error = obstacles[id]?.error else {
                return
            }
            throw FileError(error.errno, "the subvolume cannot move: \(error)")
        } then: {
            answer(nil, $0)
        }
    }

    func continueMove(of id: UInt32) {
        guard let placement = tree.placements[id], let move = placement.move, driven.insert(id).inserted
        else { return }
        let callee = move.stage == .import ? move.to : move.from
        call(rank: callee, move.stage.rawValue, ["placement": String(placement.json())]) { [self] result in
            obstacles[id] = result.error.map { ($0, now) }
            guard let next = placement.advanced(by: result) else {
                return after(milliseconds: 1000) { [self] in
                    driven.remove(id)
                    continueMove(of: id)
                }
            }
            perform { [self] operation in
                try tree.setPlacement(of: id, to: next.move == nil && next.rank == 0 ? nil : next)
                if case .success(let exported) = result.decoded(ExportResult.self) {
                    try follow(next, to: exported.summary, by: operation)
                }
            } then: { [self] _ in
                driven.remove(id)
                for operation in waiting.removeValue(forKey: id) ?? [] { scheduler.enqueue(operation) }
                continueMove(of: id)
            }
        }
    }

    /// Call it once a second.
    func watchPlacements() {
        let used = 1 + (tree.placements.values.map(\.highestRank).max() ?? 0)
        store.whenDurable { [self] in
            usedRanks = max(used, 1 + (tree.placements.values.map(\.highestRank).max() ?? 0))
        }
        drainRanks()
        let limitedGroups = Set(((try? tree.groupQuotas()) ?? []).map(\.group))
        // A command may have changed a subvolume although its answer was lost.
        for (rank, placements) in Dictionary(grouping: tree.placements.values, by: \.rank).sorted(by: {
            $0.key < $1.key
        }) {
            let isChanging = placements.contains { $0.state == .removing || limitedGroups.contains($0.group) }
            let interval: UInt64 = isChanging ? 3000 : 60_000
            if surveys[rank].map({ now - $0 >= interval }) ?? true, !failedRanks.contains(rank) { survey(rank) }
        }
    }

    /// The subvolumes at ranks above `max_mds`.
    private var strays: [Placement] {
        tree.placements.values.filter { $0.rank >= fileSystem?.wantedRanks ?? 1 }.sorted { $0.id < $1.id }
    }

    private func drainRanks() {
        func isDue(_ id: UInt32) -> Bool {
            tree.placements[id].map { $0.move == nil && $0.state != .removing && !failedRanks.contains($0.rank) }
                == true
                && commands[id] == nil
                && obstacles[id].map { now - $0.time >= Self.drainInterval } ?? true
        }
        let due = strays.map(\.id).filter(isDue).sorted {
            obstacles[$0]?.time ?? 0 < obstacles[$1]?.time ?? 0
        }
        for id in due.lazy.filter({ self.destination(of: $0) != nil }).prefix(
            max(0, Self.drainLimit - driven.count))
        {
            perform { [self] _ in if isDue(id), let rank = destination(of: id) { try beginMove(of: id, to: rank) } }
        }
    }

    /// Where a stray goes. A retained subvolume follows the one that was restored from it, so this is nil until that has moved.
    private func destination(of id: UInt32) -> Int? {
        guard let stray = tree.placements[id] else { return nil }
        guard let newest = tree.placements(named: stray.name, in: stray.group).first, newest.move == nil else {
            return nil
        }
        guard tree.subvolumes(named: stray.name, in: stray.group).isEmpty else { return 0 }
        return newest.id == id ? emptiestRank : usableRanks.first { $0 == newest.rank }
    }

    /// For `fs status`: the moves that are stuck, and the subvolumes that keep an unwanted rank alive.
    var stalledMoves: [String] {
        obstacles.sorted { $0.key < $1.key }.compactMap { id, obstacle in
            guard let placement = tree.placements[id],
                placement.move != nil || placement.rank >= fileSystem?.wantedRanks ?? 1
            else { return nil }
            return
                "subvolume '\(placement.name)' waits to leave rank \(placement.move?.from ?? placement.rank): \(obstacle.error)"
        }
    }

    /// Asks a rank what has become of its subvolumes, and updates their names and placements.
    func survey(_ rank: Int, then done: @escaping () -> Void = {}) {
        surveys[rank] = now
        let settled = tree.placements.values.filter { $0.rank == rank && $0.move == nil }.sorted { $0.id < $1.id }
        let quotas = rank > 0 ? try? quotaArguments(for: rank) : nil
        call(rank: rank, RankCall.subvolumes.rawValue, quotas ?? [:]) { [self] result in
            guard let report = try? result.decoded(SubvolumeSummaries.self).get() else {
                surveys[rank] = nil
                return done()
            }
            let summaries = report.all
            perform { [self] _ in try recordGroupUsage(report, of: rank) }
            let changed = settled.filter { summaries[Int($0.id)] != tree.placements[$0.id]?.summary }
            runConcurrently(changed, limit: 16) { [self] asked, followed in
                perform { [self] in
                    try follow(asked, to: summaries[Int(asked.id)], by: $0)
                } then: { _ in
                    followed(0)
                }
            } then: { _ in
                done()
            }
        }
    }

    /// Asks the ranks of these subvolumes for their sizes.
    func fetchSizes(
        of subvolumes: [Placement], then done: @escaping (Result<[UInt32: SubvolumeSummaries.Size], FileError>) -> Void
    ) {
        let ranks = Set(subvolumes.map(\.rank)).sorted()
        let failure = FileError(EAGAIN, "another rank has not reported its usage: see `fs status`, and try again")
        guard !ranks.contains(where: failedRanks.contains) else { return done(.failure(failure)) }
        var found: [UInt32: SubvolumeSummaries.Size] = [:]
        runConcurrently(ranks, limit: ranks.count) { [self] rank, replied in
            call(rank: rank, RankCall.subvolumes.rawValue) { result in
                guard let sizes = try? result.decoded(SubvolumeSummaries.self).get().sizes else { return replied(EAGAIN) }
                for each in subvolumes where each.rank == rank { found[each.id] = sizes[Int(each.id)] }
                replied(0)
            }
        } then: {
            done($0 == 0 ? .success(found) : .failure(failure))
        }
    }

    /// The receiver needs only the total usage of the other ranks, which it gets as that of rank 0.
    private func quotaArguments(for rank: Int) throws -> [String: String] {
        var quotas = try tree.groupQuotas()
        for index in quotas.indices {
            let others = try tree.currentUsage(of: quotas[index]).filter { $0.key != rank }
            quotas[index].usage = [0: others.values.reduce(0, &+)]
        }
        return GroupQuota.arguments(for: quotas)
    }

    private func recordGroupUsage(_ report: SubvolumeSummaries, of rank: Int) throws {
        for var quota in try tree.groupQuotas() {
            let members = tree.placements.values.filter { $0.group == quota.group }
            quota.usage[rank] = members.reduce(0) { $0 &+ (report.sizes?[Int($1.id)]?.bytes ?? 0) }
            try tree.setQuota(ofGroup: quota.group, to: quota)
        }
    }

    /// A summary of nil stands for a subvolume that is gone.
    private func follow(_ asked: Placement, to summary: Placement.Summary?, by operation: Operation) throws {
        guard var placement = tree.placements[asked.id], placement.lastMove == asked.lastMove,
            placement.state.rawValue <= summary?.state.rawValue ?? .max
        else { return }
        if placement.state == .named, summary?.state != .named, let name = placement.path.last {
            try removeName(Bytes(name), InodeNumber(placement.parent), operation)
        }
        placement.summary = summary ?? placement.summary
        try tree.setPlacement(of: placement.id, to: summary == nil ? nil : placement)
        if summary == nil { obstacles[placement.id] = nil }
    }
}

extension Placement {
    /// The placement after the call for its stage. Nil if the call must be repeated.
    fileprivate func advanced(by result: MetadataBeacon.CommandResult) -> Placement? {
        var next = self
        switch (move?.stage, result.errno) {
        case (.export, 0):
            guard let exported = try? result.decoded(ExportResult.self).get() else { return nil }
            next.ranges = exported.ranges
            next.move?.parts = exported.parts
            next.move?.stage = .import
        case (.import, 0):
            next.rank = move?.to ?? rank
            next.move?.stage = .release
        case (.export, EBUSY), (.export, ENOENT), (.release, 0): next.move = nil
        default: return nil
        }
        return next
    }
}
