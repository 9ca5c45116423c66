import Glibc
import Wire

/// The snapshot that a backup reads.
package protocol BackupSource: Sendable {
    /// Passes the ranges that have data to `body`, in order, from `offset` on.
    func rangesWithData(from offset: UInt64, _ body: (Range<UInt64>) -> Void) async throws
    /// Compares this snapshot with the earlier hidden snapshot that has `token`. Passes the possibly changed ranges
    /// below `end` to `body`, in order. Ranges that a resize has truncated in between count as changed. Returns false
    /// if there is no such earlier snapshot.
    func rangesChanged(since token: String, below end: UInt64, _ body: (Range<UInt64>) -> Void) async throws -> Bool
    /// Nil if nothing is stored in the range.
    func read(_ range: Range<UInt64>) async throws -> Bytes?
    /// Passes the earlier hidden snapshot that has `token` to `body`; nil without a token.
    func withBase<Output>(_ token: String?, _ body: ((any BackupSource)?) async throws -> Output) async throws -> Output
    /// Throws if the snapshot, or the base snapshot with this token, was removed.
    func requireSnapshots(base token: String?) async throws
}

/// Making a backup.
extension ImageBackups {
    package struct WriteResult: Sendable {
        package var backup: StoredBackup
        /// True if another worker has made the backup.
        package var alreadyExisted = false
        /// The token of the previous backup, whose hidden snapshot is no longer needed.
        package var previousToken: String?
        package var findings: [BackupFinding] = []
    }

    /// Makes a backup, unless `isDone` returns true for an existing backup of the image. `progress` receives the
    /// completed and total block counts. `sent` receives the size of each upload. With `isFull`, no existing block is
    /// reused. `isPaged` selects the format with pages and patches, which earlier releases cannot read.
    package func write(
        _ subject: BackupSubject, from source: any BackupSource, isFull: Bool = false, isPaged: Bool,
        isDone: (BackupHead) -> Bool,
        progress: (_ done: UInt64, _ total: UInt64) -> Void = { _, _ in }, sent: (Int) -> Void = { _ in }
    ) async throws -> WriteResult {
        guard ChainName.isValidComponent(recordStore.imageID) else {
            throw BackupError.invalid("the image's id has special characters: back up a copy of it")
        }
        let fanOut = isPaged ? target.environment.fanOut : nil
        var (isFullOfLeftovers, hasReclaimed) = (false, false)
        for _ in 0..<BackupLimits.conflictRetries {
            // Read the record before the commits, and update it by compare-and-swap. Then, if a commit found here comes
            // from this cluster, the record is guaranteed to list it.
            let old = try await recordStore.record()
            var (record, base) = try await chooseChainAndBase(
                after: try old.map(ImageRecord.init), isFull: isFull, fanOut: fanOut)
            if let done = try await catalog(record).backups.last(where: { isDone($0.head) }) {
                return WriteResult(backup: done, alreadyExisted: true)
            }
            precondition(!isFull || base == nil, "a full backup of \(recordStore.name) has a base")
            let attempt = Attempt(number: (base?.attempt.number ?? 0) + 1, id: target.environment.random())
            let hasOtherAttempts = record.attempts.contains { Attempt($0)?.number == attempt.number }
            record.add(attempt)
            guard try await recordStore.replaceRecord(old, with: JSON.encode(record)) else { continue }
            let chain = chain(record.chains[record.chains.count - 1])
            let head = BackupHead(
                backup: subject, path: chain.path(attempt.manifest), id: record.id, sequence: record.sequence,
                blockSize: target.environment.blockBytes, blocks: 0, addedBytes: 0, locks: [], fanOut: fanOut)
            let upload = Upload(chain: chain, attempt: attempt, source: source, base: base?.manifest)
            if isFullOfLeftovers, !hasReclaimed {
                hasReclaimed = true
                try await upload.reclaimInterruptedAttempts(head)
                continue
            }
            let result: BackupHead?
            do { result = try await upload.run(head, progress, sent) } catch let error as BackupError {
                // The target may be full because of blocks from interrupted attempts, so try once to reclaim them.
                guard error.isFull, hasOtherAttempts, !hasReclaimed else { throw error }
                isFullOfLeftovers = true
                continue
            }
            guard let made = result else { continue }
            // Delete the blocks of interrupted attempts. If this fails, a later removal deletes them.
            if hasOtherAttempts { _ = try? await chain.collectGarbage() }
            return WriteResult(
                backup: StoredBackup(chain: chain.name, attempt: attempt, head: made),
                previousToken: base?.manifest.head.token, findings: findings(record))
        }
        throw BackupError(errno: EBUSY, "others keep backing up the image to \(target.label): try again")
    }

    /// Chooses the chain for the next backup, and starts a new one if necessary. Returns the updated record and the
    /// base backup, if there is one.
    private func chooseChainAndBase(
        after record: ImageRecord?, isFull: Bool, fanOut: Int?
    ) async throws -> (ImageRecord, (attempt: Attempt, manifest: Manifest)?) {
        let fresh = target.environment.random().digits
        guard var record else { return (ImageRecord(firstChain: fresh), nil) }
        switch try await state(of: record, needsManifest: !isFull) {
        case .empty: return (record, nil)
        case .open(let attempt, let manifest?)
        where manifest.head.blockSize == target.environment.blockBytes && isLockedLongEnough(manifest.head)
            && [nil, fanOut].contains(manifest.head.fanOut):
            return (record, (attempt, manifest))
        case .open, .closed: record.begin(chain: fresh)
        case .foreign:
            let left = record.chains[record.chains.count - 1]
            record = ImageRecord(firstChain: fresh)
            record.foreign = .init(chain: left, time: target.environment.now())
        }
        return (record, nil)
    }

    /// Whether the base's blocks stay locked for at least half the retention period. A backup is protected only while
    /// its oldest block is locked.
    private func isLockedLongEnough(_ base: BackupHead) -> Bool {
        guard let retention = target.protection.retentionSeconds else { return true }
        return base.lockedUntil ?? 0 >= target.environment.now() + retention / 2
    }
}
