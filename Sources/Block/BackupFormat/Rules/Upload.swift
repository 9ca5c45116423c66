import Glibc
import Tasks
import Wire

/// One attempt: writes the blocks and pages that differ from the base, then the manifest, then the commit.
struct Upload: Sendable {
    let chain: Chain
    let attempt: Attempt
    let source: any BackupSource
    /// The previous backup's manifest; nil for the first backup of a chain.
    let base: Manifest?

    private var target: BackupTarget { chain.target }

    /// Returns the complete head; nil if another attempt has committed first, or if the chain has ended.
    func run(
        _ head: BackupHead, _ progress: (UInt64, UInt64) -> Void, _ sent: (Int) -> Void
    ) async throws -> BackupHead? {
        checkInvariants(of: head)
        var manifest = Manifest(head: head, entries: [])
        let began = target.environment.now()
        let plan = try await UploadPlan(for: head, after: base?.head, from: source)
        guard let (former, pages) = try await readBase(for: plan, head) else {
            // The base is damaged, or was removed. In the second case, the number is already taken.
            _ = try await chain.tryCommit(Commit(attempt: attempt, isEnd: true))
            return nil
        }
        do {
            let entries = try await source.withBase(head.fanOut == nil ? nil : plan.baseToken) { earlier in
                try await writeBlocks(plan, over: former, from: earlier, &manifest.head, progress, sent)
            }
            checkReferences(of: entries, former)
            manifest.entries = try await chain.writePages(
                entries, TableLayout(head), by: attempt, former: pages, sent: sent)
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

    /// Asserts the rule that makes garbage collection safe: each object is new, or comes from the base.
    private func checkReferences(of entries: [TableEntry], _ former: [TableEntry]) {
        var rest = former[...]
        for entry in entries where entry.objects.contains(where: { $0.attempt != attempt }) {
            rest = rest.drop { $0.level != entry.level || $0.index != entry.index }
            let known = rest.first?.objects.map(\.attempt) ?? []
            precondition(
                entry.objects.allSatisfy { $0.attempt == attempt || known.contains($0.attempt) },
                "the base of \(attempt) does not have \(entry)")
        }
    }

    /// The base's table, with the pages expanded that may change, and those pages. Nil if one of them cannot be read.
    private func readBase(for plan: UploadPlan, _ head: BackupHead) async throws -> ([TableEntry], [PageEntry])? {
        guard let base else { return ([], []) }
        let (layout, depth) = (TableLayout(base.head), TableLayout(head).depth)
        var expanded: [PageEntry] = []
        do {
            let entries = try await chain.expand(base) { page in
                let blocks = layout.blocks(of: .page(page))
                let isKept = page.level <= depth && min(blocks.upperBound, layout.blockCount) <= plan.unchangedBelow
                if isKept, !plan.overlaps(blocks) { return false }
                expanded.append(page)
                return true
            }
            return (entries, expanded)
        } catch let error as BackupError where error.kind == .damaged { return nil }
    }

    /// Returns the new table, without the pages that change.
    private func writeBlocks(
        _ plan: UploadPlan, over former: [TableEntry], from earlier: (any BackupSource)?, _ head: inout BackupHead,
        _ progress: (UInt64, UInt64) -> Void,
        _ sent: (Int) -> Void
    ) async throws -> [TableEntry] {
        let (layout, total) = (TableLayout(head), plan.count)
        var unchanged = former.prefix { layout.blocks(of: $0).lowerBound < plan.unchangedBelow }
        var (entries, done) = ([TableEntry](), 0 as UInt64)
        try await plan.indices.joined().pipeline(width: target.environment.width) { [head] index in
            try await writeBlock(
                index, over: former.block(at: index, layout), from: plan.isMostlyUnchanged(index) ? earlier : nil, head)
        } take: { index, written in
            while let entry = unchanged.first, case let blocks = layout.blocks(of: entry), blocks.lowerBound <= index {
                precondition(entry.level == 0 || !blocks.contains(index), "\(entry) hides block \(index)")
                if blocks.lowerBound < index { entries.append(entry) }
                unchanged = unchanged.dropFirst()
            }
            if let (block, bytes) = written {
                entries.append(.block(block))
                head.addedBytes += UInt64(bytes)
                sent(bytes)
            }
            try Self.checkBlockLimit(for: entries.count)
            done += 1
            progress(done, total)
        }
        precondition(done == total, "\(done) of \(total) planned blocks were processed")
        entries += unchanged
        try Self.checkBlockLimit(for: entries.blockCount)
        return entries
    }

    private static func checkBlockLimit(for blocks: Int) throws {
        guard blocks > BackupLimits.blocks else { return }
        let limit = (BackupLimits.blocks * BackupLimits.blockBytes) >> 40
        throw BackupError(errno: EFBIG, "the image has more than \(limit) TiB of data, the limit of a backup")
    }

    /// Returns the block's entry and the bytes that were sent; nil for zeros.
    private func writeBlock(
        _ index: UInt64, over former: BlockEntry?, from earlier: (any BackupSource)?, _ head: BackupHead
    ) async throws -> (BlockEntry, Int)? {
        guard var content = try await source.read(head.range(ofBlock: index)) else { return nil }
        try await target.rateLimit.admit(content.count)
        guard !content.isAllZero else { return nil }
        var block = BlockEntry(index: index, attempt: attempt, digest: target.codec.digest(content))
        if let former, former.digest == block.digest { return (former, 0) }
        if let former, let earlier, let patches = try await patches(turning: former, of: earlier, into: content, head) {
            (block.attempt, block.patches) = (former.attempt, patches)
            let ranges = patches[patches.count - 1].pieces.ranges(blockSize: head.blockSize, length: content.count)
            content = .encoding { [content] writer in for range in ranges { writer.writeRaw(content[range]) } }
        }
        return (block, try await chain.write(content, as: attempt.blockPath(index)))
    }

    /// The block's patches, the last of which is new; nil if the whole block must be stored.
    ///
    /// The contents are compared, and the diff is not trusted. Lost objects change an image without a write, and a patch
    /// that misses a change would make the block unreadable.
    private func patches(
        turning former: BlockEntry, of earlier: any BackupSource, into content: Bytes, _ head: BackupHead
    ) async throws -> [BlockPatch]? {
        guard let old = try await earlier.read(head.range(ofBlock: former.index)) else { return nil }
        try await target.rateLimit.admit(old.count)
        guard target.codec.digest(old) == former.digest else { return nil }
        let changed = BlockPieces(differing: old, content, blockSize: head.blockSize)
        return former.patches(adding: changed, by: attempt, blockSize: head.blockSize)
    }

    private func locks(of manifest: Manifest, began: UInt64) -> [BackupHead.Lock] {
        guard let retention = target.protection.retentionSeconds else { return [] }
        let oldest = manifest.entries.lazy.map(\.oldest).min() ?? attempt.number
        return (base?.head.locks ?? []).filter { $0.number >= oldest }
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

extension [TableEntry] {
    fileprivate func block(at index: UInt64, _ layout: TableLayout) -> BlockEntry? {
        var range = indices
        while !range.isEmpty {
            let middle = (range.lowerBound + range.upperBound) / 2, blocks = layout.blocks(of: self[middle])
            if blocks.contains(index) { return self[middle].block }
            range = blocks.lowerBound < index ? middle + 1..<range.upperBound : range.lowerBound..<middle
        }
        return nil
    }
}
