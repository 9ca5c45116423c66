import FileFormat
import FileStore
import Glibc
import Reports
import Wire

/// Runs on rank 0. Decides which rank owns each subvolume, and coordinates migrations between ranks.
///
/// No transaction spans two ranks. The `RankAssignment` records the stage of a migration, and each stage is one
/// idempotent call.
final class RankBalancer: ServerComponent {
    let context: ServerContext
    /// Removes a subvolume's directory entry on rank 0, after the owning rank has removed the subvolume.
    private let removeName: (Bytes, _ directory: InodeNumber, Operation) throws -> Void
    /// The subvolumes whose migration has a call in flight.
    private var callsInFlight: Set<UInt32> = []
    /// The operations that wait for each migration.
    private var waiting: [UInt32: [Operation]] = [:]
    /// The number of forwarded commands in flight for each subvolume. A subvolume cannot migrate until these commands
    /// have finished.
    private var forwardedCommands: [UInt32: Int] = [:]
    /// The last error of each subvolume's migration, and its time.
    private var lastErrors: [UInt32: (error: FileError, time: UInt64)] = [:]
    /// When each rank was last polled.
    private var lastPolls: [Int: UInt64] = [:]
    /// An upper bound on the ranks in use. No durable row refers to a rank with this number or a higher one.
    private(set) var usedRanks = FileSystemRecord.rankLimit

    init(_ context: ServerContext, removeName: @escaping (Bytes, _ directory: InodeNumber, Operation) throws -> Void) {
        self.context = context
        self.removeName = removeName
    }

    func shutdown() { waiting = [:] }

    func hasForwardedCommands(for id: UInt32) -> Bool { forwardedCommands[id] != nil }

    func pollAllRanksSoon() { lastPolls = [:] }

    /// For draining ranks above `max_mds`: the number of concurrent migrations, and the retry delay in milliseconds.
    private static let (drainLimit, drainInterval): (Int, UInt64) = (4, 5000)

    /// The ranks that may get subvolumes.
    var usableRanks: [Int] {
        (0..<min(otherRanks.upperBound, fileSystem?.wantedRanks ?? 1)).filter { !failedRanks.contains($0) }
    }

    /// The usable rank with the fewest subvolumes. The root of the file system counts as a subvolume.
    var leastLoadedRank: Int {
        var counts = [0: tree.subvolumes.count]
        for each in tree.assignments.values { counts[each.move?.to ?? each.rank, default: 0] += 1 }
        return usableRanks.min { counts[$0] ?? 0 < counts[$1] ?? 0 } ?? 0
    }

    /// Starts a migration in the current transaction. The subvolume must not be migrating already.
    func beginMigration(of id: UInt32, to destination: Int) throws {
        var assignment = try tree.assignments[id] ?? newAssignment(of: id)
        precondition(rank == 0 && assignment.move == nil, "rank \(rank) starts a migration of \(assignment)")
        (assignment.move, assignment.lastMove) = (
            .init(from: assignment.rank, to: destination), assignment.lastMove + 1
        )
        try tree.setAssignment(of: id, to: assignment)
        (usedRanks, lastErrors[id]) = (max(usedRanks, destination + 1), nil)
        scheduler.addBackgroundTask { [self] in continueMigration(of: id) }
    }

    private func newAssignment(of id: UInt32) throws -> RankAssignment {
        let root = InodeNumber(range: id, index: 1)
        return RankAssignment(
            try tree.subvolume(of: root), parent: try tree.existingInode(root).parent,
            path: try tree.path(of: root) ?? [])
    }

    /// Sends a new subvolume to another rank, before any client can use it here.
    func assign(new id: UInt32, to destination: Int) throws -> SubvolumeCommand.Outcome {
        guard destination != 0, var subvolume = tree.subvolumes[id] else { return .done(nil) }
        try beginMigration(of: id, to: destination)
        subvolume.lastMove += 1
        try tree.beginExport(subvolume)
        return .migrating(id, to: destination)
    }

    /// Throws `Blocked` while a subvolume is migrating. The operation runs again after each stage.
    func awaitMigration(of id: UInt32, _ operation: Operation) throws {
        guard tree.assignments[id]?.move != nil else { return }
        waiting[id, default: []].append(operation)
        throw Operation.Blocked()
    }

    func forward(
        _ command: String, _ arguments: [String: String], to assignment: RankAssignment,
        then done: @escaping (MetadataBeacon.CommandResult) -> Void
    ) {
        forwardedCommands[assignment.id, default: 0] += 1
        call(rank: assignment.rank, command, arguments) { [self] result in
            forwardedCommands[assignment.id] = forwardedCommands[assignment.id].flatMap { $0 > 1 ? $0 - 1 : nil }
            done(result)
        }
    }

    func reportMigration(of id: UInt32, to destination: Int, then respond: @escaping CommandCompletion) {
        perform { [self] operation in
            try awaitMigration(of: id, operation)
            guard tree.assignments[id]?.rank ?? 0 != destination, let error = lastErrors[id]?.error else {
                return
            }
            throw FileError(error.errno, "the subvolume cannot move: \(error)")
        } then: {
            respond(nil, $0)
        }
    }

    func continueMigration(of id: UInt32) {
        guard let assignment = tree.assignments[id], let move = assignment.move, callsInFlight.insert(id).inserted
        else { return }
        let callee = move.stage == .import ? move.to : move.from
        call(rank: callee, move.stage.rawValue, ["placement": String(assignment.json())]) { [self] result in
            lastErrors[id] = result.error.map { ($0, now) }
            guard let next = assignment.advanced(by: result) else {
                return after(milliseconds: 1000) { [self] in
                    callsInFlight.remove(id)
                    continueMigration(of: id)
                }
            }
            perform { [self] operation in
                try tree.setAssignment(of: id, to: next.move == nil && next.rank == 0 ? nil : next)
                if case .success(let exported) = result.decoded(ExportResult.self) {
                    try applySummary(next, to: exported.summary, by: operation)
                }
            } then: { [self] _ in
                callsInFlight.remove(id)
                for operation in waiting.removeValue(forKey: id) ?? [] { scheduler.enqueue(operation) }
                continueMigration(of: id)
            }
        }
    }

    /// Call it once a second.
    func tick() {
        let used = 1 + (tree.assignments.values.map(\.highestRank).max() ?? 0)
        store.whenDurable { [self] in
            usedRanks = max(used, 1 + (tree.assignments.values.map(\.highestRank).max() ?? 0))
        }
        drainRanks()
        let limitedGroups = Set(((try? tree.groupQuotas()) ?? []).map(\.group))
        // Poll regularly, because a forwarded command may have succeeded although its reply was lost.
        for (rank, assignments) in Dictionary(grouping: tree.assignments.values, by: \.rank).sorted(by: {
            $0.key < $1.key
        }) {
            let isChanging = assignments.contains { $0.state == .removing || limitedGroups.contains($0.group) }
            let interval: UInt64 = isChanging ? 3000 : 60_000
            if lastPolls[rank].map({ now - $0 >= interval }) ?? true, !failedRanks.contains(rank) { poll(rank) }
        }
    }

    /// The subvolumes at ranks above `max_mds`.
    private var subvolumesToDrain: [RankAssignment] {
        tree.assignments.values.filter { $0.rank >= fileSystem?.wantedRanks ?? 1 }.sorted { $0.id < $1.id }
    }

    private func drainRanks() {
        func isDue(_ id: UInt32) -> Bool {
            tree.assignments[id].map { $0.move == nil && $0.state != .removing && !failedRanks.contains($0.rank) }
                == true
                && forwardedCommands[id] == nil
                && lastErrors[id].map { now - $0.time >= Self.drainInterval } ?? true
        }
        let due = subvolumesToDrain.map(\.id).filter(isDue).sorted {
            lastErrors[$0]?.time ?? 0 < lastErrors[$1]?.time ?? 0
        }
        for id in due.lazy.filter({ self.destination(of: $0) != nil }).prefix(
            max(0, Self.drainLimit - callsInFlight.count))
        {
            perform { [self] _ in if isDue(id), let rank = destination(of: id) { try beginMigration(of: id, to: rank) }
            }
        }
    }

    /// The rank to which a subvolume moves when its current rank is drained. Subvolumes with the same name must share a
    /// rank. So for a retained subvolume, the result is nil until the newest subvolume of that name has migrated.
    private func destination(of id: UInt32) -> Int? {
        guard let assignment = tree.assignments[id] else { return nil }
        guard let newest = tree.assignments(named: assignment.name, in: assignment.group).first, newest.move == nil
        else {
            return nil
        }
        guard tree.subvolumes(named: assignment.name, in: assignment.group).isEmpty else { return 0 }
        return newest.id == id ? leastLoadedRank : usableRanks.first { $0 == newest.rank }
    }

    /// For `fs status`: the stuck migrations, and the subvolumes that cannot leave a rank above `max_mds`.
    var stalledMigrations: [String] {
        lastErrors.sorted { $0.key < $1.key }.compactMap { id, failure in
            guard let assignment = tree.assignments[id],
                assignment.move != nil || assignment.rank >= fileSystem?.wantedRanks ?? 1
            else { return nil }
            return
                "subvolume '\(assignment.name)' waits to leave rank \(assignment.move?.from ?? assignment.rank): \(failure.error)"
        }
    }

    /// Fetches the state of a rank's subvolumes, and updates their assignments and directory entries.
    func poll(_ rank: Int, then done: @escaping () -> Void = {}) {
        lastPolls[rank] = now
        let owned = tree.assignments.values.filter { $0.rank == rank && $0.move == nil }.sorted { $0.id < $1.id }
        let quotas = rank > 0 ? try? quotaArguments(for: rank) : nil
        call(rank: rank, RankCall.subvolumes.rawValue, quotas ?? [:]) { [self] result in
            guard let report = try? result.decoded(SubvolumeSummaries.self).get() else {
                lastPolls[rank] = nil
                return done()
            }
            let summaries = report.all
            perform { [self] _ in try recordGroupUsage(report, of: rank) }
            let changed = owned.filter { summaries[Int($0.id)] != tree.assignments[$0.id]?.summary }
            runConcurrently(changed, limit: 16) { [self] polled, applied in
                perform { [self] in
                    try applySummary(polled, to: summaries[Int(polled.id)], by: $0)
                } then: { _ in
                    applied(0)
                }
            } then: { _ in
                done()
            }
        }
    }

    /// Asks the ranks of these subvolumes for their sizes.
    func fetchSizes(
        of subvolumes: [RankAssignment],
        then done: @escaping (Result<[UInt32: SubvolumeSummaries.Size], FileError>) -> Void
    ) {
        let ranks = Set(subvolumes.map(\.rank)).sorted()
        let failure = FileError(EAGAIN, "another rank has not reported its usage: see `fs status`, and try again")
        guard !ranks.contains(where: failedRanks.contains) else { return done(.failure(failure)) }
        var found: [UInt32: SubvolumeSummaries.Size] = [:]
        runConcurrently(ranks, limit: ranks.count) { [self] rank, replied in
            call(rank: rank, RankCall.subvolumes.rawValue) { result in
                guard let sizes = try? result.decoded(SubvolumeSummaries.self).get().sizes else {
                    return replied(EAGAIN)
                }
                for each in subvolumes where each.rank == rank { found[each.id] = sizes[Int(each.id)] }
                replied(0)
            }
        } then: {
            done($0 == 0 ? .success(found) : .failure(failure))
        }
    }

    /// Encodes the group quotas for a call to `rank`. That rank needs only the combined usage of all other ranks, so
    /// the sum is sent in the entry for rank 0.
    private func quotaArguments(for rank: Int) throws -> [String: String] {
        var quotas = try tree.withCurrentUsage(tree.groupQuotas())
        for index in quotas.indices {
            let others = quotas[index].usage.filter { $0.key != rank }
            quotas[index].usage = [0: others.values.reduce(0, &+)]
        }
        return GroupQuota.arguments(for: quotas)
    }

    private func recordGroupUsage(_ report: SubvolumeSummaries, of rank: Int) throws {
        let quotas = try tree.groupQuotas()
        guard !quotas.isEmpty else { return }
        var usage: [Name: UInt64] = [:]
        for member in tree.assignments.values {
            usage[member.group, default: 0] &+= report.sizes?[Int(member.id)]?.bytes ?? 0
        }
        for var quota in quotas {
            quota.usage[rank] = usage[quota.group] ?? 0
            try tree.setQuota(ofGroup: quota.group, to: quota)
        }
    }

    /// A nil summary means that the subvolume was deleted.
    private func applySummary(_ polled: RankAssignment, to summary: RankAssignment.Summary?, by operation: Operation)
        throws
    {
        guard var assignment = tree.assignments[polled.id], assignment.lastMove == polled.lastMove,
            assignment.state.rawValue <= summary?.state.rawValue ?? .max
        else { return }
        if assignment.state == .named, summary?.state != .named, let name = assignment.path.last {
            try removeName(Bytes(name), InodeNumber(assignment.parent), operation)
        }
        assignment.summary = summary ?? assignment.summary
        try tree.setAssignment(of: assignment.id, to: summary == nil ? nil : assignment)
        if summary == nil { lastErrors[assignment.id] = nil }
    }
}

extension RankAssignment {
    /// The assignment after the current stage has returned this result. Nil if the stage must be retried.
    fileprivate func advanced(by result: MetadataBeacon.CommandResult) -> RankAssignment? {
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
