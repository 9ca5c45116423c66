import Glibc
import Tasks
import Wire

/// One attempt: writes the blocks that differ from the base, then the manifest, then the commit.
struct Upload: Sendable {
    let chain: Chain
    let attempt: Attempt
    let source: any BackupSource
    /// The previous backup's manifest; nil for the first backup of a chain.
    let base: Manifest?

    private var target: BackupTarget { chain.target }

    /// The blocks to read.
    private struct Plan {
        var indices: [Range<UInt64>] = []
        /// Below this index, blocks outside `indices` are reused from the base.
        var unchangedBelow: UInt64 = 0
        /// The token of the hidden snapshot that the diff is based on.
        var baseToken: String?

        /// Ranges of bytes must be added in order.
        mutating func add(_ bytes: Range<UInt64>, blockSize: UInt64) {
            guard !bytes.isEmpty else { return }
            let range = bytes.lowerBound / blockSize..<(bytes.upperBound + blockSize - 1) / blockSize
            if let last = indices.last, last.upperBound >= range.lowerBound {
                indices[indices.count - 1] = last.lowerBound..<max(last.upperBound, range.upperBound)
            } else {
                indices.append(range)
            }
        }
    }

    /// Returns the complete head; nil if another attempt has committed first.
    func run(
        _ head: BackupHead, _ progress: (UInt64, UInt64) -> Void, _ sent: (Int) -> Void
    ) async throws -> BackupHead? {
        checkInvariants(of: head)
        var manifest = Manifest(head: head, blocks: [])
        do {
            let began = target.environment.now()
            let plan = try await makePlan(head)
            try await writeBlocks(plan, into: &manifest, progress, sent)
            checkReferences(of: manifest)
            manifest.head.locks = locks(of: manifest, began: began)
            let bytes = try manifest.encode(target.codec, label: chain.label(attempt.manifest))
            try await chain.store.write(bytes, as: chain.path(attempt.manifest))
            sent(bytes.count)
            let folders = [attempt.blocks, "blocks", "manifests"].map(chain.path) + [chain.name.description, "."]
            try await chain.store.sync(folders)
            // Check the snapshots before committing: reads during a snapshot's removal may return wrong data.
            try await source.requireSnapshots(base: plan.baseToken)
        } catch {
            if (error as? BackupError)?.isUnavailable != true { await discard() }
            throw error
        }
        // If this throws, the commit may still arrive, so the uploaded objects must not be deleted.
        if try await chain.tryCommit(Commit(attempt: attempt)) == Commit(attempt: attempt) { return manifest.head }
        await discard()
        return nil
    }

    /// Frees the space of interrupted attempts. Commits a copy of the base under this backup number, so that the blocks
    /// of the interrupted attempts become garbage. If there is no base, ends the chain instead.
    func reclaimInterruptedAttempts(_ head: BackupHead) async throws {
        checkInvariants(of: head)
        if var manifest = base {
            (manifest.head.path, manifest.head.sequence) = (head.path, head.sequence)
            manifest.head.locks = locks(of: manifest, began: target.environment.now())
            let bytes = try manifest.encode(target.codec, label: chain.label(attempt.manifest))
            try await chain.store.write(bytes, as: chain.path(attempt.manifest))
            try await chain.store.sync([chain.path("manifests")])
        }
        let commit = Commit(attempt: attempt, isEnd: base == nil)
        if try await chain.tryCommit(commit) == commit, base != nil {
            _ = try await chain.removeBackup(attempt.number - 1)
        }
        _ = try await chain.collectGarbage()
    }

    private func checkInvariants(of head: BackupHead) {
        precondition(head.path == chain.path(attempt.manifest), "attempt \(attempt) has the path \(head.path)")
        precondition((base == nil) == (attempt.number == 1), "only the first backup has no base: \(head.path)")
        precondition(base == nil || base?.head.blockSize == head.blockSize, "\(head.path) changes the block size")
    }

    /// Asserts the rule that makes garbage collection safe: each block is new, or comes from the base.
    private func checkReferences(of manifest: Manifest) {
        for block in manifest.blocks where block.attempt != attempt {
            precondition(base?.block(at: block.index) == block, "the base of \(attempt) does not have \(block.name)")
        }
    }

    private func makePlan(_ head: BackupHead) async throws -> Plan {
        let (size, blockSize) = (head.image.size, UInt64(head.blockSize))
        var plan = Plan()
        if let base, let token = base.head.token, head.token != nil {
            // A resize changes the length of the block in which the smaller size ends, so that block does not count as
            // unchanged.
            let common = base.head.image.size == size ? size : min(size, base.head.image.size) / blockSize * blockSize
            if try await source.rangesChanged(since: token, below: common, { plan.add($0, blockSize: blockSize) }) {
                (plan.baseToken, plan.unchangedBelow) = (token, (common + blockSize - 1) / blockSize)
            }
        }
        precondition(
            plan.unchangedBelow <= head.blockCount, "\(plan.unchangedBelow) of \(head.blockCount) blocks are reused")
        let rest = plan.unchangedBelow * blockSize
        if rest < size { try await source.rangesWithData(from: rest) { plan.add($0, blockSize: blockSize) } }
        return plan
    }

    private func writeBlocks(
        _ plan: Plan, into manifest: inout Manifest, _ progress: (UInt64, UInt64) -> Void, _ sent: (Int) -> Void
    ) async throws {
        let head = manifest.head
        let total = plan.indices.reduce(0) { $0 + $1.upperBound - $1.lowerBound }
        var unchanged = (base?.blocks ?? []).prefix { $0.index < plan.unchangedBelow }
        var done: UInt64 = 0
        manifest.blocks.reserveCapacity(min(BackupLimits.blocks, unchanged.count + Int(min(total, 1 << 16))))
        try await plan.indices.joined().pipeline(width: target.environment.width) { index in
            try await writeBlock(index, head.range(ofBlock: index))
        } take: { index, written in
            while let block = unchanged.first, block.index <= index {
                if block.index < index { manifest.blocks.append(block) }
                unchanged = unchanged.dropFirst()
            }
            if let (block, bytes) = written {
                manifest.blocks.append(block)
                manifest.head.addedBytes += UInt64(bytes)
                sent(bytes)
            }
            try Self.checkBlockLimit(for: manifest.blocks.count)
            done += 1
            progress(done, total)
        }
        precondition(done == total, "\(done) of \(total) planned blocks were processed")
        manifest.blocks += unchanged
        try Self.checkBlockLimit(for: manifest.blocks.count)
    }

    private static func checkBlockLimit(for blocks: Int) throws {
        guard blocks > BackupLimits.blocks else { return }
        let limit = (BackupLimits.blocks * BackupLimits.blockBytes) >> 40
        throw BackupError(errno: EFBIG, "the image has more than \(limit) TiB of data, the limit of a backup")
    }

    /// Returns the block's entry and the bytes that were sent; nil for zeros.
    private func writeBlock(_ index: UInt64, _ range: Range<UInt64>) async throws -> (BlockEntry, Int)? {
        guard let content = try await source.read(range) else { return nil }
        try await target.rateLimit.admit(content.count)
        guard !content.isAllZero else { return nil }
        let block = BlockEntry(index: index, attempt: attempt, digest: target.codec.digest(content))
        if let former = base?.block(at: index), former.digest == block.digest { return (former, 0) }
        let stored = target.codec.pack(content, label: chain.label(block.name))
        try await chain.store.write(stored, as: chain.path(block.name))
        return (block, stored.count)
    }

    private func locks(of manifest: Manifest, began: UInt64) -> [BackupHead.Lock] {
        guard let retention = target.protection.retentionSeconds else { return [] }
        let numbers = Set(manifest.blocks.lazy.map(\.attempt.number))
        return (base?.head.locks ?? []).filter { numbers.contains($0.number) }
            + [.init(number: attempt.number, until: began + retention)]
    }

    /// Deletes the objects of this attempt, which can no longer commit. Garbage collection deletes any that remain.
    private func discard() async {
        let delete: @Sendable () async throws -> Void = {
            _ = try await chain.store.remove(chain.path(attempt.manifest))
            try await chain.deleteBlocks(of: attempt)
        }
        if !Task.isCancelled { try? await delete() }
        // Use a new task, which does not inherit the cancellation.
        if Task.isCancelled { _ = try? await Task { try await withTimeout(BackupLimits.discardTime, delete) }.value }
    }
}

extension Manifest {
    fileprivate func block(at index: UInt64) -> BlockEntry? {
        var range = blocks.indices
        while !range.isEmpty {
            let middle = (range.lowerBound + range.upperBound) / 2
            if blocks[middle].index == index { return blocks[middle] }
            range = blocks[middle].index < index ? middle + 1..<range.upperBound : range.lowerBound..<middle
        }
        return nil
    }
}
