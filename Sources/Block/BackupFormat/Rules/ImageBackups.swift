import Glibc
import Wire

/// The backups that one image of this cluster has at a target.
package struct ImageBackups: Sendable {
    let recordStore: any ImageRecordStore
    let target: BackupTarget

    package init(of recordStore: any ImageRecordStore, at target: BackupTarget) {
        (self.recordStore, self.target) = (recordStore, target)
    }

    func chain(_ id: String) -> Chain {
        target[ChainName(clusterID: recordStore.clusterID, imageID: recordStore.imageID, id: id)]
    }

    /// The backups in the image's own chains.
    package func catalog() async throws -> BackupCatalog {
        try await catalog(try await recordStore.record().map(ImageRecord.init))
    }

    func catalog(_ record: ImageRecord?) async throws -> BackupCatalog {
        try await target.catalog(of: record?.chains.map { chain($0).name } ?? [])
    }

    /// The result of `prune`.
    package struct PruneOutcome: Sendable {
        package var removed: [StoredBackup] = []
        package var newest: StoredBackup?
        package var findings: [BackupFinding] = []
    }

    /// Removes the backups that `expired` selects, except the newest, and then collects garbage. Locked backups stay
    /// until a later call.
    package func prune(_ expired: ([StoredBackup]) -> [StoredBackup]) async throws -> PruneOutcome {
        guard let bytes = try await recordStore.record() else { return PruneOutcome() }
        var record = try ImageRecord(bytes)
        let catalog = try await catalog(record)
        var pruned = PruneOutcome(newest: catalog.backups.last, findings: findings(record))
        // Remove nothing if a copy of the cluster has written to the chain. The next backup starts a new chain.
        if case .foreign = try await state(of: record, needsManifest: false) { return pruned }
        // Expire nothing while a backup is damaged, because retention cannot tell which good backups are still needed.
        let doomed = catalog.damaged.isEmpty ? expired(catalog.backups).filter { $0 != pruned.newest } : []
        // The newest backup stays in any case, so its pages are checked too. A page that all expired backups share
        // with it needs no check: if it is damaged, none of them is better.
        if let newest = pruned.newest,
            let oldest = doomed.map({ $0.chain == newest.chain ? $0.attempt.number : 0 }).min(),
            try await !target[newest.chain].hasDamagedPage(newest.attempt, after: oldest)
        {
            for backup in doomed {
                precondition(
                    record.chains.contains(backup.chain.id), "\(backup) is in a chain of another image or cluster")
                if try await target.removeManifest(of: backup) { pruned.removed.append(backup) }
            }
        }
        var emptied: Set<String> = []
        for id in record.chains {
            let chain = chain(id)
            if let damaged = try await chain.collectGarbage() {
                pruned.findings.append(damaged.finding(of: recordStore.name, at: target))
            } else if id != record.chains.last, try await chain.isEmpty() {
                emptied.insert(id)
            }
        }
        if !emptied.isEmpty {
            record.chains.removeAll(where: emptied.contains)
            precondition(!record.chains.isEmpty, "pruning has dropped the active chain of \(recordStore.name)")
            _ = try await recordStore.replaceRecord(bytes, with: JSON.encode(record))
        }
        return pruned
    }

    func findings(_ record: ImageRecord) -> [BackupFinding] {
        guard let foreign = record.foreign, target.environment.now() < foreign.time + BackupLimits.findingSeconds else {
            return []
        }
        return [
            BackupFinding(
                .foreignCommit,
                "a copy of this cluster also backs up '\(recordStore.name)' to \(target.label); this cluster has left chain "
                    + "\(foreign.chain) to it, and continues with id \(record.id): give each cluster its own target")
        ]
    }

    /// The state of the image's active chain, according to its newest commit.
    enum ChainState {
        case empty
        /// The next backup can use this attempt's backup as its base. The manifest is nil unless the caller requested
        /// it.
        case open(Attempt, Manifest?)
        /// The next backup begins a new chain.
        case closed
        case foreign
    }

    func state(of record: ImageRecord, needsManifest: Bool) async throws -> ChainState {
        let chain = chain(record.chains[record.chains.count - 1])
        let highest = try await chain.readHighestCommitNumber()
        // If the target has lost commits, close the chain so that their numbers are not reused.
        guard highest >= record.highest else { return .closed }
        guard highest > 0 else { return .empty }
        do {
            let commit = try await chain.readCommit(highest)
            // Any cluster may write an end commit, so the commit before it shows who owns the chain.
            let newest = commit.isEnd && highest > 1 ? try await chain.readCommit(highest - 1) : commit
            if newest.attempt.number >= record.highest, !record.attempts.contains(newest.attempt.description) {
                return .foreign
            }
            guard !commit.isEnd else { return .closed }
            guard needsManifest else { return .open(commit.attempt, nil) }
            return try await chain.readManifest(commit.attempt).map { .open(commit.attempt, $0) } ?? .closed
        } catch let error as BackupError where error.isUnreadable { return .closed }
    }
}

extension Chain {
    fileprivate func isEmpty() async throws -> Bool {
        guard try await listAttempts().isEmpty else { return false }
        return try await store.list(path("blocks")).isEmpty
    }
}

extension BackupTarget {
    /// False if the backup is still locked.
    fileprivate func removeManifest(of backup: StoredBackup) async throws -> Bool {
        try await self[backup.chain].removeBackup(backup.attempt.number)
    }

    /// Removes backups, and frees the blocks that no other backup uses. Throws EPERM if a backup is still locked.
    /// Returns any damaged backups that prevent garbage collection.
    package func remove(_ selected: BackupCatalog) async throws -> [DamagedBackup] {
        try await requireWritable()
        // Check the locks first, because even a failed removal can end the chain.
        for backup in selected.backups {
            let until = backup.head.locks.first { $0.number == backup.attempt.number }?.until ?? 0
            guard until > environment.now() else { continue }
            throw BackupError(
                errno: EPERM,
                "\(backup) is locked until \(S3Timestamp(milliseconds: min(until, 1 << 40) * 1000).header): remove it then"
            )
        }
        let numbers =
            selected.backups.map { ($0.chain, $0.attempt.number, $0.head.name) }
            + selected.damaged.map { ($0.chain, $0.number, $0.name) }
        for (chain, number, name) in numbers where try await !self[chain].removeBackup(number) {
            throw BackupError(
                errno: EPERM,
                "\(label) refuses to delete backup '\(name)': it is locked, or the credentials may not delete versions")
        }
        var damaged: [DamagedBackup] = []
        for chain in Set(numbers.map(\.0)).sorted() {
            if let backup = try await self[chain].collectGarbage() { damaged.append(backup) }
        }
        return damaged
    }

    /// The cluster's backups of all images except `imageIDs`.
    package func catalog(ofCluster clusterID: String, except imageIDs: Set<String>) async throws -> BackupCatalog {
        try await catalog(
            of: try await listChains().filter { $0.clusterID == clusterID && !imageIDs.contains($0.imageID) })
    }

    /// Deletes the cluster's unfinished backups of all images except `imageIDs`. False if there are none.
    package func abandonUnfinished(ofCluster clusterID: String, except imageIDs: Set<String>) async throws -> Bool {
        var hasFreed = false
        for chain in try await listChains() where chain.clusterID == clusterID && !imageIDs.contains(chain.imageID) {
            if try await self[chain].abandonUnfinished() { hasFreed = true }
        }
        return hasFreed
    }

    /// Finishes interrupted removals: collects garbage in the image's chains, and in all chains without backups.
    package func collectGarbage(for image: Name, in catalog: BackupCatalog) async throws {
        try await requireWritable()
        let others = Set(catalog.backups.map(\.chain)).subtracting(catalog.matching(image: image).backups.map(\.chain))
        for chain in try await listChains() where !others.contains(chain) { _ = try await self[chain].collectGarbage() }
    }
}
