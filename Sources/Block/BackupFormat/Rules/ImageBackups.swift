import Glibc
import Wire

/// The backups that one image of this cluster has at a target.
package struct ImageBackups: Sendable {
    let keeper: any RecordKeeper
    let target: BackupTarget

    package init(of keeper: any RecordKeeper, at target: BackupTarget) { (self.keeper, self.target) = (keeper, target) }

    func chain(_ id: String) -> Chain {
        target[ChainName(clusterID: keeper.clusterID, imageID: keeper.imageID, id: id)]
    }

    /// The backups in the image's own chains.
    package func catalog() async throws -> BackupCatalog {
        try await catalog(try await keeper.record().map(ImageRecord.init))
    }

    func catalog(_ record: ImageRecord?) async throws -> BackupCatalog {
        try await target.catalog(of: record?.chains.map { chain($0).name } ?? [])
    }

    /// What `prune` has done.
    package struct Pruned: Sendable {
        package var removed: [StoredBackup] = []
        package var newest: StoredBackup?
        package var findings: [BackupFinding] = []
    }

    /// Removes the backups that `expired` chooses from all, but never the newest, and then collects. Locked ones stay
    /// until a later call.
    package func prune(_ expired: ([StoredBackup]) -> [StoredBackup]) async throws -> Pruned {
        guard let bytes = try await keeper.record() else { return Pruned() }
        var record = try ImageRecord(bytes)
        let catalog = try await catalog(record)
        var pruned = Pruned(newest: catalog.backups.last, findings: findings(record))
        // The next backup leaves a chain in which a copy of the cluster has written. Until then, nothing is removed.
        if case .foreign = try await state(of: record, needsManifest: false) { return pruned }
        // A backup that cannot be read may be the newest, or be counted on in place of those that expire.
        if catalog.damaged.isEmpty {
            for backup in expired(catalog.backups) where backup != catalog.backups.last {
                precondition(
                    record.chains.contains(backup.chain.id), "\(backup) is in a chain of another image or cluster")
                if try await target.removeManifest(of: backup) { pruned.removed.append(backup) }
            }
        }
        var emptied: Set<String> = []
        for id in record.chains {
            let chain = chain(id)
            if let damaged = try await chain.collect() {
                pruned.findings.append(damaged.finding(of: keeper.name, at: target))
            } else if id != record.chains.last, try await chain.isEmpty() {
                emptied.insert(id)
            }
        }
        if !emptied.isEmpty {
            record.chains.removeAll(where: emptied.contains)
            precondition(!record.chains.isEmpty, "pruning has dropped the active chain of \(keeper.name)")
            _ = try await keeper.replaceRecord(bytes, with: JSON.encode(record))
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
                "a copy of this cluster also backs up '\(keeper.name)' to \(target.label); this cluster has left chain "
                    + "\(foreign.chain) to it, and continues with id \(record.id): give each cluster its own target")
        ]
    }

    /// What the newest commit of the image's last chain allows.
    enum ChainState {
        case empty
        /// The next backup may build on this one. The manifest is nil if it was not asked for.
        case open(Attempt, Manifest?)
        /// The next backup begins a new chain.
        case closed
        case foreign
    }

    func state(of record: ImageRecord, needsManifest: Bool) async throws -> ChainState {
        let chain = chain(record.chains[record.chains.count - 1])
        let highest = try await chain.highest()
        // The target has lost commits, so their numbers could be won again.
        guard highest >= record.highest else { return .closed }
        guard highest > 0 else { return .empty }
        do {
            let commit = try await chain.commit(highest)
            // Anyone may end a chain, to remove its newest backup.
            let newest = commit.isEnd && highest > 1 ? try await chain.commit(highest - 1) : commit
            if newest.attempt.number >= record.highest, !record.attempts.contains(newest.attempt.description) {
                return .foreign
            }
            guard !commit.isEnd else { return .closed }
            guard needsManifest else { return .open(commit.attempt, nil) }
            return try await chain.manifest(commit.attempt).map { .open(commit.attempt, $0) } ?? .closed
        } catch let error as BackupError where error.isUnreadable { return .closed }
    }
}

extension Chain {
    fileprivate func isEmpty() async throws -> Bool {
        guard try await attempts().isEmpty else { return false }
        return try await store.list(path("blocks")).isEmpty
    }
}

extension BackupTarget {
    /// False if the backup is still locked.
    fileprivate func removeManifest(of backup: StoredBackup) async throws -> Bool {
        try await self[backup.chain].removeBackup(backup.attempt.number)
    }

    /// Removes backups, and frees the space that only they have used. Throws EPERM for one that is still locked.
    /// Returns the damaged backups that keep space from being freed.
    package func remove(_ chosen: BackupCatalog) async throws -> [DamagedBackup] {
        try await requireWritable()
        // Checked first, so that a chain is not ended for nothing.
        for backup in chosen.backups {
            let until = backup.head.locks.first { $0.number == backup.attempt.number }?.until ?? 0
            guard until > environment.now() else { continue }
            throw BackupError(
                errno: EPERM,
                "\(backup) is locked until \(S3Timestamp(milliseconds: min(until, 1 << 40) * 1000).header): remove it then"
            )
        }
        let numbers =
            chosen.backups.map { ($0.chain, $0.attempt.number, $0.head.name) }
            + chosen.damaged.map { ($0.chain, $0.number, $0.name) }
        for (chain, number, name) in numbers where try await !self[chain].removeBackup(number) {
            throw BackupError(
                errno: EPERM,
                "\(label) refuses to delete backup '\(name)': it is locked, or the credentials may not delete versions")
        }
        var damaged: [DamagedBackup] = []
        for chain in Set(numbers.map(\.0)).sorted() {
            if let backup = try await self[chain].collect() { damaged.append(backup) }
        }
        return damaged
    }

    /// The backups that a cluster has made of other images than these.
    package func catalog(ofCluster clusterID: String, except imageIDs: Set<String>) async throws -> BackupCatalog {
        try await catalog(of: try await chains().filter { $0.clusterID == clusterID && !imageIDs.contains($0.imageID) })
    }

    /// Deletes the unfinished backups that a cluster has begun of other images than these. False if there are none.
    package func abandonUnfinished(ofCluster clusterID: String, except imageIDs: Set<String>) async throws -> Bool {
        var hasFreed = false
        for chain in try await chains() where chain.clusterID == clusterID && !imageIDs.contains(chain.imageID) {
            if try await self[chain].abandonUnfinished() { hasFreed = true }
        }
        return hasFreed
    }

    /// Finishes interrupted removals: collects in the chains of an image, and in those that have no backup any more.
    package func collect(for image: Name, in catalog: BackupCatalog) async throws {
        try await requireWritable()
        let others = Set(catalog.backups.map(\.chain)).subtracting(catalog.matching(image: image).backups.map(\.chain))
        for chain in try await chains() where !others.contains(chain) { _ = try await self[chain].collect() }
    }
}
