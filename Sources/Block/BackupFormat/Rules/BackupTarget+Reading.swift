import Glibc
import Tasks
import Wire

/// Reading the data of backups. Every block is compared with its digest before it is returned.
extension BackupTarget {
    /// Passes the backup's non-zero blocks to `body` in order, starting with the block at `offset`. `progress` counts
    /// blocks. If `skip` is given, it receives the byte range and the error of each damaged block or page, and reading
    /// continues.
    package func read(
        _ backup: StoredBackup, from offset: UInt64 = 0, skip: ((Range<UInt64>, BackupError) -> Void)? = nil,
        progress: (_ done: UInt64, _ total: UInt64) -> Void = { _, _ in },
        _ body: (_ offset: UInt64, Bytes) async throws -> Void
    ) async throws {
        let (chain, head) = (self[backup.chain], backup.head)
        func skipOrThrow(_ error: BackupError, in range: Range<UInt64>) async throws {
            // Do not skip blocks that are missing because the backup was removed.
            guard let skip, case let failure = await annotateError(error, backup), failure.errno != ENOENT else {
                throw error
            }
            skip(range, failure)
        }
        do {
            var lostPages: [(PageEntry, BackupError)] = []
            let blocks = try await blocks(of: backup, skip: skip == nil ? nil : { lostPages.append(($0, $1)) })
            for (page, error) in lostPages {
                let indices = TableLayout(head).blocks(of: .page(page)).clamped(to: 0..<head.blockCount)
                let (start, end) = (
                    head.range(ofBlock: indices.lowerBound), head.range(ofBlock: indices.upperBound - 1)
                )
                try await skipOrThrow(error, in: start.lowerBound..<end.upperBound)
            }
            let remaining = blocks.drop { head.range(ofBlock: $0.index).upperBound <= offset }
            var done = UInt64(blocks.count - remaining.count)
            try await remaining.pipeline(width: environment.width) { block in
                try await BackupError.catchingDamage { try await chain.read(block, of: head) }
            } take: { block, result in
                let range = head.range(ofBlock: block.index)
                switch result {
                case .success(let content): try await body(range.lowerBound, content)
                case .failure(let error): try await skipOrThrow(error, in: range)
                }
                done += 1
                progress(done, UInt64(blocks.count))
            }
            precondition(done == blocks.count, "\(done) of the \(blocks.count) blocks of \(backup) were read")
        } catch let error as BackupError {
            throw await annotateError(error, backup)
        }
    }

    /// Reads all blocks of these backups, and reads shared blocks only once. Returns an error for each backup that
    /// cannot be restored. `progress` counts the blocks of all backups.
    package func verify(
        _ backups: [StoredBackup], progress: (_ done: UInt64, _ total: UInt64) -> Void = { _, _ in }
    ) async throws -> [StoredBackup: BackupError] {
        let total = backups.reduce(0) { $0 + UInt64($1.head.blocks) }
        var failures: [StoredBackup: BackupError] = [:]
        var done: UInt64 = 0
        // Cache only the previous backup's results, because a backup inherits blocks only from its predecessor.
        var known: [BlockEntry: BackupError?] = [:]
        for backup in backups.sorted(by: { ($0.chain, $0.attempt.number) < ($1.chain, $1.attempt.number) }) {
            let (chain, head) = (self[backup.chain], backup.head)
            do {
                let blocks = try await blocks(of: backup)
                var results: [BlockEntry: BackupError?] = [:]
                try await blocks.pipeline(width: environment.width) { [known] block -> BackupError? in
                    if let result = known[block] { return result }
                    let result = try await BackupError.catchingDamage { try await chain.read(block, of: head) }
                    guard case .failure(let error) = result else { return nil }
                    return error
                } take: { block, result in
                    results[block] = .some(result)
                    done += 1
                    progress(done, total)
                }
                known = results
                precondition(results.count == blocks.count, "\(results.count) of \(blocks.count) blocks were verified")
                let errors = blocks.compactMap { results[$0] ?? nil }
                guard let first = errors.first else { continue }
                let more = errors.count == 1 ? "" : ", and \(errors.count - 1) more cannot be read"
                throw BackupError(errno: first.errno, first.description + more, kind: first.kind)
            } catch let error as BackupError {
                guard error.isUnreadable || error.isOfOneObject else { throw error.withContext(backup.description) }
                let failure = await annotateError(error, backup)
                // Do not report a backup that was removed during the check.
                if failure.errno != ENOENT { failures[backup] = failure }
            }
        }
        return failures
    }

    private func blocks(of backup: StoredBackup, skip: ((PageEntry, BackupError) -> Void)? = nil) async throws
        -> [BlockEntry]
    {
        guard let manifest = try await self[backup.chain].readManifest(backup.attempt), manifest.head == backup.head
        else {
            throw BackupError.missingManifest
        }
        return try await self[backup.chain].expand(manifest, skip: skip, where: { _ in true }).compactMap(\.block)
    }

    /// Adds the backup's name to the error. Returns ENOENT instead if the backup was removed.
    private func annotateError(_ error: BackupError, _ backup: StoredBackup) async -> BackupError {
        let path = self[backup.chain].path(backup.attempt.manifest)
        do {
            if error.kind == .damaged, try await store.read(path, first: 1) == nil {
                return BackupError(errno: ENOENT, "\(backup) was removed meanwhile", kind: .damaged)
            }
        } catch {
            // Report the original error, which is more useful.
        }
        return error.withContext(backup.description)
    }
}
