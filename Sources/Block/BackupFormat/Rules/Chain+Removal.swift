import Glibc
import Tasks

/// Backup removal and garbage collection. Both are safe without a lock, however long a worker is paused.
///
/// A manifest references only its own blocks and those of the previous manifest. So a block is garbage if no committed
/// manifest references it, provided that the scan has read the newest one.
extension Chain {
    /// Removes all manifests with this backup number, also one without a commit. False if one is still locked.
    func removeBackup(_ number: UInt64) async throws -> Bool {
        do { try await endIfNewest(number) } catch let error as BackupError where error.isFull {
            // The manifest makes room for the commit. Until that is written, the collector deletes nothing, because
            // the newest manifest is missing.
            guard try await removeManifests(number) else { return false }
            do { try await endIfNewest(number) } catch let error as BackupError where error.isFull {
                let rest = DamagedBackup(chain: name, number: number, error: error)
                throw BackupError(
                    errno: error.errno,
                    "\(target.label) is full, and freeing the space of an image's newest backup needs a few KiB: free "
                        + "these, and repeat the command with --at \(rest.name)")
            }
        }
        // Another worker may have died before its commit was durable.
        try await store.sync([path("commits")])
        return try await removeManifests(number)
    }

    /// Ends the chain if this is its newest backup. Otherwise a running worker could commit a backup that references
    /// deleted blocks.
    private func endIfNewest(_ number: UInt64) async throws {
        func end(at number: UInt64) async throws -> Bool {
            try await tryCommit(Commit(attempt: Attempt(number: number, id: target.environment.random()), isEnd: true))
                .isEnd
        }
        let highest = try await readHighestCommitNumber()
        if number == highest + 1, try await end(at: number) { return }
        if number == highest || number == highest + 1 { _ = try await end(at: number + 1) }
    }

    private func removeManifests(_ number: UInt64) async throws -> Bool {
        var isRemoved = true
        for attempt in try await listAttempts().first(where: { $0.number == number })?.attempts ?? [] {
            if try await !store.remove(path(attempt.manifest)) { isRemoved = false }
        }
        return isRemoved
    }

    /// Ends a chain whose last backup is unfinished, and deletes that backup's blocks. Returns false if nothing was
    /// deleted.
    func abandonUnfinished() async throws -> Bool {
        let next = try await readHighestCommitNumber() + 1
        let attempts = try await store.list(path("blocks")).sorted().compactMap(Attempt.init)
        guard let unfinished = attempts.first(where: { $0.number == next }) else { return false }
        _ = try await tryCommit(Commit(attempt: unfinished, isEnd: true))
        return try await collectGarbage() == nil
    }

    /// Deletes the blocks and manifests that no backup needs. Locked objects stay until a later call. If a backup is
    /// unreadable, deletes nothing and returns that backup.
    func collectGarbage() async throws -> DamagedBackup? {
        var missing: UInt64?
        for _ in 0..<BackupLimits.conflictRetries {
            let highest = try await readHighestCommitNumber()
            switch try await scanReferences(upTo: highest) {
            case .damaged(let backup):
                try await endIfPagesAreDamaged()
                return backup
            case .changed: continue
            case .newestMissing:
                // Removing the newest backup first writes a commit with a higher number. If the retry finds no such
                // commit, the manifest was lost rather than removed.
                if missing == highest { return DamagedBackup(chain: name, number: highest, error: .missingManifest) }
                missing = highest
            case .complete(let needed, let lost, let listed):
                precondition(
                    lost.allSatisfy { $0.number <= highest }, "one of \(lost) can still commit after \(highest)")
                // Make earlier removals durable first. Otherwise a power cut could restore a manifest whose blocks are
                // deleted.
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

    /// Whether any of the attempts has a manifest. Reads each by name, because a share that has just reconnected may
    /// list a folder as empty.
    private func hasManifest(_ attempts: [Attempt]) async throws -> Bool {
        var isFound = false
        try await attempts.pipeline(width: target.environment.width) {
            try await store.read(path($0.manifest), first: 1) != nil
        } take: { _, exists in
            if exists { isFound = true }
        }
        return isFound
    }

    private enum ReferenceScan {
        /// `needed` has the referenced block indices of each attempt. `listed` has all attempts with a manifest. `lost`
        /// has the listed attempts that did not commit.
        case complete(needed: [Attempt: Set<UInt64>], lost: [Attempt], listed: Set<Attempt>)
        /// A manifest was listed, and has vanished.
        case changed
        case newestMissing
        case damaged(DamagedBackup)
    }

    private func scanReferences(upTo highest: UInt64) async throws -> ReferenceScan {
        var needed: [Attempt: Set<UInt64>] = [:]
        var lost: [Attempt] = []
        let numbers = Self.backupNumbers(in: try await listAttempts(), upTo: highest)
        precondition(numbers.last?.number ?? 0 == highest, "the scan of \(name) omits its newest commit, \(highest)")
        for (number, attempts) in numbers {
            do {
                let commit = try await readCommit(number)
                lost += attempts.filter { commit.isEnd || $0 != commit.attempt }
                if commit.isEnd { continue }
                guard attempts.contains(commit.attempt) else {
                    if number == highest { return .newestMissing }
                    continue
                }
                guard let manifest = try await readManifest(commit.attempt) else { return .changed }
                guard try await addReferences(of: manifest, commit.attempt, to: &needed) else { return .changed }
            } catch let error as BackupError where error.isUnreadable {
                var damaged = DamagedBackup(chain: name, number: number, error: error)
                // If only its table is damaged, the catalog lists the backup under its own name.
                damaged.head = try? await readHead(readCommit(number).attempt)
                return .damaged(damaged)
            }
        }
        return .complete(needed: needed, lost: lost, listed: Set(numbers.flatMap(\.attempts)))
    }

    /// Adds the objects that a backup needs. Reads no page twice. False if the backup was removed meanwhile.
    private func addReferences(
        of manifest: Manifest, _ attempt: Attempt, to needed: inout [Attempt: Set<UInt64>]
    ) async throws -> Bool {
        do {
            let entries = try await expand(manifest) { needed[$0.attempt, default: []].insert($0.storedIndex).inserted }
            for (writer, index) in entries.lazy.flatMap(\.objects) { needed[writer, default: []].insert(index) }
            return true
        } catch let error as BackupError where error.isUnreadable {
            guard try await !hasManifest([attempt]) else { throw error }
            return false
        }
    }

    /// The backup numbers up to `highest` that have manifests. Always includes `highest`, unless the chain is empty.
    static func backupNumbers(in listed: [(number: UInt64, attempts: [Attempt])], upTo highest: UInt64) -> [(
        number: UInt64, attempts: [Attempt]
    )] {
        let found = listed.filter { $0.number <= highest }
        return found.last?.number ?? 0 == highest ? found : found + [(highest, [])]
    }
}

extension BackupError {
    static let missingManifest = BackupError.damaged("its manifest is missing")
}
