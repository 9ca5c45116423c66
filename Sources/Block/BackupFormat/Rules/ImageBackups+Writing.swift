import Glibc
import Wire

/// The snapshot that a backup shows.
package protocol BackupSource: Sendable {
    /// Passes the ranges that have data to `body`, in order, from `offset` on.
    func rangesWithData(from offset: UInt64, _ body: (Range<UInt64>) -> Void) async throws
    /// Passes the ranges below `end` that may differ from the hidden snapshot with this token to `body`, in order. That
    /// includes what a resize has cut off in between. False if there is no such earlier snapshot.
    func rangesChanged(since token: String, below end: UInt64, _ body: (Range<UInt64>) -> Void) async throws -> Bool
    /// Nil if nothing is stored in the range.
    func read(_ range: Range<UInt64>) async throws -> Bytes?
    /// Throws unless the snapshot still exists, and the one with this token, too.
    func requireSnapshots(base token: String?) async throws
}

/// Making a backup.
extension ImageBackups {
    package struct Written: Sendable {
        package var backup: StoredBackup
        /// True if another worker has made the backup.
        package var wasDone = false
        /// The token of the backup before, whose hidden snapshot is no longer needed.
        package var formerToken: String?
        package var findings: [BackupFinding] = []
    }

    /// Makes a backup, unless the image has one that `isDone` accepts. `progress` gets the blocks that are done and all
    /// that have to be read, and `sent` the bytes of each upload. With `isFull`, it shares no block with another.
    package func write(
        _ subject: BackupSubject, from source: any BackupSource, isFull: Bool = false, isDone: (BackupHead) -> Bool,
        progress: (_ done: UInt64, _ total: UInt64) -> Void = { _, _ in }, sent: (Int) -> Void = { _ in }
    ) async throws -> Written {
        guard ChainName.isPart(keeper.imageID) else {
            throw BackupError.invalid("the image's id has special characters: back up a copy of it")
        }
        var (isFullOfLeftovers, hasReclaimed) = (false, false)
        for _ in 0..<BackupLimits.rounds {
            // The record is read first, and replaced only if it is unchanged. So it has every attempt of this cluster
            // that can have won one of the commits which are read in between.
            let old = try await keeper.record()
            var (record, base) = try await next(after: try old.map(ImageRecord.init), isFull: isFull)
            if let done = try await catalog(record).backups.last(where: { isDone($0.head) }) {
                return Written(backup: done, wasDone: true)
            }
            precondition(!isFull || base == nil, "a full backup of \(keeper.name) has a base")
            let attempt = Attempt(number: (base?.attempt.number ?? 0) + 1, id: target.environment.random())
            let hasRivals = record.attempts.contains { Attempt($0)?.number == attempt.number }
            record.add(attempt)
            guard try await keeper.replaceRecord(old, with: JSON.encode(record)) else { continue }
            let chain = chain(record.chains[record.chains.count - 1])
            let head = BackupHead(
                backup: subject, path: chain.path(attempt.manifest), id: record.id, sequence: record.sequence,
                blockSize: target.environment.blockBytes, blocks: 0, addedBytes: 0, locks: [])
            let upload = Upload(chain: chain, attempt: attempt, source: source, base: base?.manifest)
            if isFullOfLeftovers, !hasReclaimed {
                hasReclaimed = true
                try await upload.giveUpNumber(head)
                continue
            }
            let result: BackupHead?
            do { result = try await upload.run(head, progress, sent) } catch let error as BackupError {
                // The blocks of interrupted attempts may be what fills the target.
                guard error.errno == ENOSPC, hasRivals, !hasReclaimed else { throw error }
                isFullOfLeftovers = true
                continue
            }
            guard let made = result else { continue }
            // Workers that were killed have left blocks. If this fails, a later removal deletes them.
            if hasRivals { _ = try? await chain.collect() }
            return Written(
                backup: StoredBackup(chain: chain.name, attempt: attempt, head: made),
                formerToken: base?.manifest.head.token, findings: findings(record))
        }
        throw BackupError(errno: EBUSY, "others keep backing up the image to \(target.label): try again")
    }

    /// The record whose last chain gets the next backup, and the newest backup of that chain.
    private func next(
        after record: ImageRecord?, isFull: Bool
    ) async throws -> (ImageRecord, (attempt: Attempt, manifest: Manifest)?) {
        let fresh = target.environment.random().digits
        guard var record else { return (ImageRecord(firstChain: fresh), nil) }
        switch try await state(of: record, needsManifest: !isFull) {
        case .empty: return (record, nil)
        case .open(let attempt, let manifest?)
        where manifest.head.blockSize == target.environment.blockBytes && isLockedLongEnough(manifest.head):
            return (record, (attempt, manifest))
        case .open, .closed: record.begin(chain: fresh)
        case .foreign:
            let left = record.chains[record.chains.count - 1]
            record = ImageRecord(firstChain: fresh)
            record.foreign = .init(chain: left, time: target.environment.now())
        }
        return (record, nil)
    }

    /// A backup is protected only while its oldest block is locked. Each new one gets at least half the retention.
    private func isLockedLongEnough(_ base: BackupHead) -> Bool {
        guard let retention = target.protection.retentionSeconds else { return true }
        return base.lockedUntil ?? 0 >= target.environment.now() + retention / 2
    }
}
