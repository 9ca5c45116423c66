import Glibc
import Wire

/// Reading the data of backups. Every block is compared with its digest before anyone gets it.
extension BackupTarget {
    /// Passes the blocks of a backup that are not zeros to `body`, in order, from the one at `offset` on. `progress`
    /// counts blocks. With `skip`, a damaged block is no failure: `skip` gets its bytes of the image, and the reason.
    package func read(
        _ backup: StoredBackup, from offset: UInt64 = 0, skip: ((Range<UInt64>, BackupError) -> Void)? = nil,
        progress: (_ done: UInt64, _ total: UInt64) -> Void = { _, _ in },
        _ body: (_ offset: UInt64, Bytes) async throws -> Void
    ) async throws {
        let (chain, head) = (self[backup.chain], backup.head)
        do {
            let blocks = try await blocks(of: backup)
            let remaining = blocks.drop { head.range(ofBlock: $0.index).upperBound <= offset }
            var done = UInt64(blocks.count - remaining.count)
            try await pipeline(remaining, width: environment.width) {
                try await chain.readOrDamage($0, count: head.range(ofBlock: $0.index).count)
            } take: { block, result in
                let range = head.range(ofBlock: block.index)
                switch result {
                case .success(let content): try await body(range.lowerBound, content)
                case .failure(let error):
                    // The blocks of a backup that is being removed are not damaged.
                    guard let skip, case let failure = await explained(error, backup), failure.errno != ENOENT else {
                        throw error
                    }
                    skip(range, failure)
                }
                done += 1
                progress(done, UInt64(blocks.count))
            }
            precondition(done == blocks.count, "\(done) of the \(blocks.count) blocks of \(backup) were read")
        } catch let error as BackupError {
            throw await explained(error, backup)
        }
    }

    /// Reads all blocks of these backups, each only once, and returns what is wrong with each backup that cannot be
    /// restored. `progress` counts the blocks of all backups.
    package func verify(
        _ backups: [StoredBackup], progress: (_ done: UInt64, _ total: UInt64) -> Void = { _, _ in }
    ) async throws -> [StoredBackup: BackupError] {
        let total = backups.reduce(0) { $0 + UInt64($1.head.blocks) }
        var failures: [StoredBackup: BackupError] = [:]
        var done: UInt64 = 0
        // A backup shares blocks only with its neighbours, so the results for the one before are enough.
        var known: [BlockEntry: BackupError?] = [:]
        for backup in backups.sorted(by: { ($0.chain, $0.attempt.number) < ($1.chain, $1.attempt.number) }) {
            let (chain, head) = (self[backup.chain], backup.head)
            do {
                let blocks = try await blocks(of: backup)
                var results: [BlockEntry: BackupError?] = [:]
                try await pipeline(blocks, width: environment.width) { [known] block -> BackupError? in
                    if let result = known[block] { return result }
                    let result = try await chain.readOrDamage(block, count: head.range(ofBlock: block.index).count)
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
                throw errors.count == 1 ? first : .damaged("\(first), and \(errors.count - 1) more cannot be read")
            } catch let error as BackupError {
                guard error.isUnreadable else { throw error.about(backup.description) }
                let failure = await explained(error, backup)
                // One that was removed meanwhile is no longer a backup.
                if failure.errno != ENOENT { failures[backup] = failure }
            }
        }
        return failures
    }

    private func blocks(of backup: StoredBackup) async throws -> [BlockEntry] {
        guard let manifest = try await self[backup.chain].manifest(backup.attempt), manifest.head == backup.head else {
            throw BackupError.missingManifest
        }
        return manifest.blocks
    }

    /// Names the backup, and tells damage from a removal.
    private func explained(_ error: BackupError, _ backup: StoredBackup) async -> BackupError {
        let path = self[backup.chain].path(backup.attempt.manifest)
        do {
            if error.kind == .damaged, try await store.read(path, first: 1) == nil {
                return BackupError(errno: ENOENT, "\(backup) was removed meanwhile", kind: .damaged)
            }
        } catch {
            // The first error says more.
        }
        return error.about(backup.description)
    }
}

extension Chain {
    /// Like `read`, but throws only if the target fails.
    fileprivate func readOrDamage(_ block: BlockEntry, count: Int) async throws -> Result<Bytes, BackupError> {
        do { return .success(try await read(block, count: count)) } catch let error as BackupError {
            guard error.kind == .damaged else { throw error }
            return .failure(error)
        }
    }
}
