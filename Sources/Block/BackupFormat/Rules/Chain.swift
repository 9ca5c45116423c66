import Tasks
import Wire

/// A sequence of incremental backups of one image. Its commits, manifests and blocks are in one folder.
struct Chain: Sendable {
    let name: ChainName
    let target: BackupTarget

    var store: any BackupStore { target.store }

    /// Converts a path within the chain's folder to a path within the target.
    func path(_ inner: String) -> String { "\(name)/\(inner)" }
    /// See `BackupCodec`.
    func label(_ inner: String) -> String { "\(name.id)/\(inner)" }

    /// Retries a read once if the data is damaged, because the download may have corrupted it.
    private func retryingOnDamage<Value>(_ read: () async throws -> Value) async throws -> Value {
        do { return try await read() } catch let error as BackupError where error.isUnreadable {
            return try await read()
        }
    }

    // MARK: Commits

    /// Reads the highest commit number; 0 if the chain has no commits.
    func readHighestCommitNumber() async throws -> UInt64 {
        try await store.list(path("commits")).compactMap(Commit.number).max() ?? 0
    }

    /// Reads a commit. A missing commit counts as damage.
    func readCommit(_ number: UInt64) async throws -> Commit {
        try await retryingOnDamage {
            let bytes = try await store.read(path(Commit.name(number)), first: BackupLimits.controlFileBytes)
            guard let commit = bytes.flatMap({ Commit($0, number: number) }) else {
                throw BackupError.damaged("its commit is \(bytes == nil ? "missing" : "damaged")")
            }
            return commit
        }
    }

    /// Tries to write the commit for a backup number. Returns the winning commit, which may be another worker's.
    ///
    /// The commit is read back, because the result of the write is unreliable. A retried write can fail although its
    /// first try succeeded. A write can also succeed on top of a delete marker that hides an older commit.
    func tryCommit(_ own: Commit) async throws -> Commit {
        precondition(own.attempt.number > 0, "commit numbers begin at 1")
        let name = path(Commit.name(own.attempt.number))
        do { _ = try await store.createExclusively(name, with: own.encoded) } catch let failure as BackupError {
            guard let winner = try? await readCommit(own.attempt.number) else { throw failure }
            try await store.sync([path("commits"), self.name.description, "."])
            return winner
        }
        return try await readCommit(own.attempt.number)
    }

    // MARK: Manifests

    /// All attempts that have a manifest, committed or not, grouped by backup number.
    func listAttempts() async throws -> [(number: UInt64, attempts: [Attempt])] {
        let all = try await store.list(path("manifests")).compactMap(Attempt.init).sorted { $0.id < $1.id }
        return Dictionary(grouping: all, by: \.number).sorted { $0.key < $1.key }.map { ($0, $1) }
    }

    /// Nil if the manifest does not exist.
    func readHead(_ attempt: Attempt) async throws -> BackupHead? {
        try await retryingOnDamage {
            let name = path(attempt.manifest)
            guard var bytes = try await store.read(name, first: BackupLimits.firstReadBytes) else { return nil }
            if case let needed = Manifest.headLength(bytes), needed > bytes.count {
                guard let more = try await store.read(name, first: needed) else { return nil }
                bytes = more
            }
            return try Manifest.decodeHead(bytes, target.codec, label: label(attempt.manifest), path: name)
        }
    }

    /// Nil if the manifest does not exist.
    func readManifest(_ attempt: Attempt) async throws -> Manifest? {
        try await retryingOnDamage {
            let name = path(attempt.manifest)
            guard let bytes = try await store.read(name, first: BackupLimits.manifestBytes) else { return nil }
            return try Manifest(bytes, target.codec, label: label(attempt.manifest), path: name)
        }
    }

    // MARK: Blocks

    /// Reads a block of the backup with this head, applies its patches, and verifies its digest.
    func read(_ block: BlockEntry, of head: BackupHead) async throws -> Bytes {
        try await retryingOnDamage {
            let length = head.range(ofBlock: block.index).count
            var content = try await unpack(block.name, count: length...length)
            for patch in block.patches {
                let ranges = patch.pieces.ranges(blockSize: head.blockSize, length: length)
                let count = ranges.reduce(0) { $0 + $1.count }
                let pieces = try await unpack(patch.attempt.blockPath(block.index), count: count...count)
                content = content.replacing(ranges, with: pieces)
            }
            guard target.codec.digest(content) == block.digest else {
                throw BackupError.damaged(
                    "block \(path(block.name))\(block.patches.isEmpty ? "" : " or one of its patches") is damaged")
            }
            return content
        }
    }

    /// Reads a page, and verifies its digest.
    func read(_ page: PageEntry, _ layout: TableLayout) async throws -> [TableEntry] {
        try await retryingOnDamage {
            let bytes = try await unpack(page.name, count: 1...layout.maxBytes(blocks: page.blocks))
            guard target.codec.digest(bytes) == page.digest, let entries = try? layout.decode(bytes, as: page),
                entries.blockCount == page.blocks
            else { throw BackupError.damaged("block \(path(page.name)) is damaged") }
            return entries
        }
    }

    private func unpack(_ inner: String, count: ClosedRange<Int>) async throws -> Bytes {
        guard let stored = try await store.read(path(inner), first: BackupCodec.maxPackedSize(count.upperBound)) else {
            throw BackupError.damaged("block \(path(inner)) is missing")
        }
        guard let content = target.codec.unpack(stored, label: label(inner), atMost: count.upperBound),
            count.contains(content.count)
        else { throw BackupError.damaged("block \(path(inner)) is damaged") }
        return content
    }

    /// Stores a block, a patch or a page. Returns the bytes that were sent.
    func write(_ content: Bytes, as inner: String) async throws -> Int {
        let stored = target.codec.pack(content, label: label(inner))
        try await store.write(stored, as: path(inner))
        return stored.count
    }

    /// Deletes the blocks of an attempt, except for the indices in `kept`. Locked blocks stay.
    func deleteBlocks(of attempt: Attempt, except kept: Set<UInt64> = []) async throws {
        let stored = try await store.list(path(attempt.blocks)).compactMap { UInt64($0) }
        try await stored.filter { !kept.contains($0) }.sorted().pipeline(width: target.environment.width) {
            _ = try await store.remove(path(attempt.blockPath($0)))
        }
        if kept.isEmpty { try await store.removeFolder(path(attempt.blocks)) }
    }
}

extension BackupError {
    /// True if a commit or a manifest was read, and cannot be used.
    var isUnreadable: Bool { kind == .damaged || kind == .wrongKey }
}

extension Bytes {
    /// A copy in which the ranges have the bytes of `pieces`, in order.
    fileprivate func replacing(_ ranges: [Range<Int>], with pieces: Bytes) -> Bytes {
        Bytes(count: count) { buffer in
            withUnsafeBytes { buffer.copyMemory(from: $0) }
            var offset = 0
            for range in ranges {
                pieces[offset..<offset + range.count].withUnsafeBytes {
                    UnsafeMutableRawBufferPointer(rebasing: buffer[range]).copyMemory(from: $0)
                }
                offset += range.count
            }
        }
    }
}
