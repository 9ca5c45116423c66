import Glibc

/// Removing backups, and collecting their blocks. Both are safe without a lock, however long a worker is paused.
///
/// A manifest names only blocks of its own attempt, and blocks that the manifest before it names. So a block that no
/// backup up to the highest names is never needed again, provided that the highest itself was read.
extension Chain {
    /// Removes the manifests of a number. False if one is still locked.
    func removeBackup(_ number: UInt64) async throws -> Bool {
        // A worker may be building on the newest backup. It must not win the next number once the blocks can go.
        if try await highest() == number {
            let end = Commit(attempt: Attempt(number: number + 1, id: target.environment.random()), isEnd: true)
            do { _ = try await win(end) } catch let error as BackupError where error.errno == ENOSPC {
                throw BackupError(
                    errno: ENOSPC,
                    "\(target.label) is full, and removing an image's newest backup needs a few KiB: free these first")
            }
        }
        // Another worker may have died before its commit was durable.
        try await store.sync([path("commits")])
        var isRemoved = true
        for attempt in try await attempts().first(where: { $0.number == number })?.attempts ?? [] {
            if try await !store.remove(path(attempt.manifest)) { isRemoved = false }
        }
        return isRemoved
    }

    /// Ends a chain whose last backup is unfinished, and deletes the blocks of that. False if there is none.
    func abandonUnfinished() async throws -> Bool {
        let next = try await highest() + 1
        let attempts = try await store.list(path("blocks")).sorted().compactMap(Attempt.init)
        guard let unfinished = attempts.first(where: { $0.number == next }) else { return false }
        _ = try await win(Commit(attempt: unfinished, isEnd: true))
        return try await collect() == nil
    }

    /// Deletes the blocks and manifests that no backup needs. Locked ones stay for a later call. Deletes nothing if a
    /// backup cannot be read, and returns that backup.
    func collect() async throws -> DamagedBackup? {
        var missing: UInt64?
        for _ in 0..<BackupLimits.rounds {
            let highest = try await highest()
            switch try await survey(upTo: highest) {
            case .damaged(let backup): return backup
            case .changed: continue
            case .newestMissing:
                // It is removed only after a higher commit, which the next round finds.
                if missing == highest { return DamagedBackup(chain: name, number: highest, error: .missingManifest) }
                missing = highest
            case .complete(let needed, let lost, let listed):
                precondition(
                    lost.allSatisfy { $0.number <= highest }, "one of \(lost) can still commit after \(highest)")
                // A manifest whose removal a power cut undoes would come back without its blocks.
                try await store.sync([path("commits"), path("manifests")])
                for attempt in lost { _ = try await store.remove(path(attempt.manifest)) }
                let written = try await store.list(path("blocks")).sorted().compactMap(Attempt.init)
                    .filter { $0.number <= highest }
                guard try await !hasManifest(written.filter { !listed.contains($0) }) else { continue }
                for attempt in written {
                    try await deleteBlocks(of: attempt, except: needed[attempt] ?? [])
                }
                return nil
            }
        }
        throw BackupError(
            errno: EBUSY, "\(target.label): the listings of \(name) keep changing, or are incomplete: try again")
    }

    /// A share that has just come back may list a folder as empty, so the names are asked for one by one.
    private func hasManifest(_ attempts: [Attempt]) async throws -> Bool {
        var isFound = false
        try await pipeline(attempts, width: target.environment.width) {
            try await store.read(path($0.manifest), first: 1) != nil
        } take: { _, exists in
            if exists { isFound = true }
        }
        return isFound
    }

    private enum Survey {
        /// The indices of the blocks that backups name, the attempts that have a manifest but lost their number, and
        /// all that have a manifest.
        case complete(needed: [Attempt: Set<UInt64>], lost: [Attempt], listed: Set<Attempt>)
        /// A manifest was listed, and has vanished.
        case changed
        case newestMissing
        case damaged(DamagedBackup)
    }

    private func survey(upTo highest: UInt64) async throws -> Survey {
        var needed: [Attempt: Set<UInt64>] = [:]
        var lost: [Attempt] = []
        let numbers = try await numbers(upTo: highest)
        precondition(numbers.last?.number ?? 0 == highest, "the scan of \(name) omits its newest commit, \(highest)")
        for (number, attempts) in numbers {
            do {
                let commit = try await commit(number)
                lost += attempts.filter { commit.isEnd || $0 != commit.attempt }
                if commit.isEnd { continue }
                guard attempts.contains(commit.attempt) else {
                    if number == highest { return .newestMissing }
                    continue
                }
                guard let manifest = try await manifest(commit.attempt) else { return .changed }
                for block in manifest.blocks { needed[block.attempt, default: []].insert(block.index) }
            } catch let error as BackupError where error.isUnreadable {
                return .damaged(DamagedBackup(chain: name, number: number, error: error))
            }
        }
        return .complete(needed: needed, lost: lost, listed: Set(numbers.flatMap(\.attempts)))
    }

    /// The numbers up to the highest that have manifests, and the highest itself.
    func numbers(upTo highest: UInt64) async throws -> [(number: UInt64, attempts: [Attempt])] {
        let found = try await attempts().filter { $0.number <= highest }
        return found.last?.number ?? 0 == highest ? found : found + [(highest, [])]
    }
}

extension BackupError {
    static let missingManifest = BackupError.damaged("its manifest is missing")
}
