import Tasks

/// Listing the backups of a target.
extension BackupTarget {
    /// All backups. Throws if the share is not mounted, or if the key or the credentials cannot read any backup.
    package func catalog() async throws -> BackupCatalog {
        let chains = try await listChains()
        if chains.isEmpty { _ = try await readMarker() }
        let catalog = try await catalog(of: chains)
        if catalog.backups.isEmpty, let refused = catalog.damaged.first(where: { $0.error.kind != .damaged }) {
            throw refused.error.withContext(label)
        }
        return catalog
    }

    /// Like `catalog`, but a manifest without a commit counts as damaged, unless its image has a later backup. Such a
    /// backup may have been acknowledged, and its commit lost. A running backup looks the same, so this waits for it.
    package func settledCatalog() async throws -> BackupCatalog {
        let before = try await catalog()
        guard !before.uncommitted.isEmpty else { return before }
        try await environment.pause(BackupLimits.commitTime)
        var catalog = try await catalog()
        catalog.damaged += catalog.uncommitted.filter(before.uncommitted.contains)
        return catalog
    }

    func catalog(of chains: [ChainName]) async throws -> BackupCatalog {
        var catalog = BackupCatalog(label: label)
        let width = max(1, environment.width / max(1, chains.count))
        try await chains.pipeline(width: environment.width) { chain in
            try await BackupError.catchingDamage { try await self[chain].catalog(width: width) }
        } take: { chain, result in
            switch result {
            case .success(let part):
                catalog.backups += part.backups
                catalog.damaged += part.damaged
                catalog.uncommitted += part.uncommitted
            // The chain's folders cannot be listed.
            case .failure(let error): catalog.damaged.append(DamagedBackup(chain: chain, number: 0, error: error))
            }
        }
        catalog.backups.sort { ($0.head.id, $0.head.sequence) < ($1.head.id, $1.head.sequence) }
        let last = Dictionary(catalog.backups.map { ($0.head.id, $0.head.sequence) }) { $1 }
        catalog.uncommitted.removeAll { $0.head.map { last[$0.id] ?? 0 > $0.sequence } ?? false }
        return catalog
    }
}

extension Chain {
    /// Lists the chain's backups. A backup exists if both its commit and the winning attempt's manifest exist.
    fileprivate func catalog(width: Int) async throws -> BackupCatalog {
        var highest = try await readHighestCommitNumber()
        while true {
            var catalog = BackupCatalog(label: target.label)
            let listed = try await listAttempts()
            try await Self.backupNumbers(in: listed, upTo: highest).map(\.number).pipeline(width: width) {
                [highest] number -> Result<StoredBackup?, BackupError> in
                do {
                    let commit = try await readCommit(number)
                    if commit.isEnd { return .success(nil) }
                    guard let head = try await readHead(commit.attempt) else {
                        return number == highest ? .failure(.missingManifest) : .success(nil)
                    }
                    return .success(StoredBackup(chain: name, attempt: commit.attempt, head: head))
                } catch let error as BackupError where error.isUnreadable || error.isOfOneObject {
                    return .failure(error)
                }
            } take: { number, result in
                switch result {
                case .success(let backup): if let backup { catalog.backups.append(backup) }
                case .failure(let error):
                    catalog.damaged.append(DamagedBackup(chain: name, number: number, error: error))
                }
            }
            for (number, attempts) in listed where number > highest {
                if let backup = try await uncommittedBackup(number, attempts) { catalog.uncommitted.append(backup) }
            }
            // If the newest manifest is missing, check for a newer commit: the backup may have been removed since.
            guard catalog.damaged.last?.error == .missingManifest,
                case let now = try await self.readHighestCommitNumber(),
                now > highest
            else { return catalog }
            highest = now
        }
    }

    /// The last of the attempts for a number that has no commit. Nil if none has written its manifest.
    private func uncommittedBackup(_ number: UInt64, _ attempts: [Attempt]) async throws -> DamagedBackup? {
        var (heads, isWithheld) = ([BackupHead](), false)
        for attempt in attempts {
            do { if let head = try await readHead(attempt) { heads.append(head) } } catch let error as BackupError
                where error.isUnreadable || error.isOfOneObject
            {
                // A worker that dies can leave a part of its manifest.
                if error.kind != .damaged { isWithheld = true }
            }
        }
        guard isWithheld || !heads.isEmpty else { return nil }
        let error = BackupError.damaged(
            "its commit is missing, because the backup was interrupted or the target is an incomplete copy")
        return DamagedBackup(chain: name, number: number, error: error, head: heads.max { $0.sequence < $1.sequence })
    }
}
