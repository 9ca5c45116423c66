import KeyValueStore
import Storage
import Wire

/// Reclaims the space of removed snapshots.
///
/// Each version of an object that has changed a unit has an extent of its own for it. When a version is removed, the
/// next one is the first to use several extents, and no block is in two of them. So their blocks are moved into one of
/// them, in all versions that use them, and the others are freed. This needs no new space. Afterwards a unit takes no
/// more extents than if each write after a snapshot had copied it.
///
/// Each step is one internal transaction. It is planned anew after each load, so it never applies to a state that has
/// changed. Checksums do not depend on extents, and stay as they are.
extension ObjectStore {
    /// True while the space of removed snapshots is being reclaimed.
    public var isCoalescing: Bool { conversion.hasNewVersion && !coalescing.isIdle }

    /// Schedules coalescing for a clone that is being removed.
    func coalesceAfter(_ removed: CachedObject, _ writer: inout KeyBatchWriter) {
        // Shards replace whole units, so they have no layers to merge.
        guard removed.id.pool.poolOfShards == nil else { return }
        writer.put(StoreKeys.coalescing(removed.key), .empty)
        coalescing.noteKey()
    }

    /// Runs the next steps, once the previous one is committed.
    @inline(__always)
    func advanceCoalescing() { if isCoalescing { takeCoalescingSteps() } }

    private func takeCoalescingSteps() {
        do throws(StoreError) {
            for _ in 0..<StoreLimits.coalescingStepsPerTurn {
                guard !coalescing.isLoading, coalescing.lastLSN <= journal.committedLSN else { return }
                while coalescing.job == nil, coalescing.mayHaveMore { try readJobs() }
                guard coalescing.job != nil else { return }
                _ = try begin(Load(.coalescing))
            }
        } catch {
            stop(error)
        }
    }

    private func readJobs() throws(StoreError) {
        let all = Bytes([StoreKeys.coalescingTag])
        let found = try entries(
            from: coalescing.lastKey.map { Bytes($0.array + [0]) } ?? all, to: StoreKeys.end(ofPrefix: all), prefix: 0,
            limit: StoreLimits.coalescingJobsPerScan)
        do throws(WireError) {
            let removed = try found.map { entry throws(WireError) in try StoreKeys.objectID(entry.key) }
            coalescing.add(removed, last: found.count < StoreLimits.coalescingJobsPerScan ? nil : found.last?.key)
        } catch {
            throw StoreError(.failed, "metadata store: \(error)")
        }
    }

    /// Runs the next step of the first job, unless data must be loaded first.
    func coalesce(with load: Load) throws(StoreError) {
        defer { coalescing.isLoading = load.outstanding > 0 }
        guard let job = coalescing.job else { return }
        let versions = if let known = job.versions { known } else { try listVersions(of: job.removed) }
        coalescing.setVersions(versions)
        var step = Step()
        if let first = versions.firstIndex(where: { $0.snap > job.removed.snap }) {
            step = try plan(versions, first: first, from: job.cursor, load)
        }
        guard load.outstanding == 0 else { return }
        try log { (batch, writer: inout KeyBatchWriter) throws(StoreError) in
            for move in step.moves { try apply(move, batch) }
            putChangedRecords(into: batch, &writer)
            if step.next == nil { writer.remove(StoreKeys.coalescing(StoreKeys.object(job.removed))) }
            if !step.moves.isEmpty { coalescing.lastLSN = batch.lsn }
        }
        closeBatchIfFull()
        if let next = step.next { coalescing.advance(to: next) } else { coalescing.endJob() }
    }

    private func listVersions(of id: ObjectID) throws(StoreError) -> [ObjectID] {
        let (lower, upper) = (StoreKeys.object(id.at(SnapID(0))), StoreKeys.object(id.at(SnapID(.max))))
        let found = try entries(from: lower, to: Bytes(upper.array + [0]), prefix: lower.count - 8, limit: .max)
        return found.map { entry in id.at(SnapID(entry.key.array.reduce(0) { $0 << 8 | UInt64($1) })) }
    }

    // MARK: - Planning

    /// A move of blocks from one extent to another.
    private struct Move {
        let index: Int
        let source: UInt32
        let target: UInt32
        /// The versions that use the source.
        let users: [CachedObject]
    }

    private struct Step {
        var moves: [Move] = []
        /// The unit with which the next step begins; nil if this is the last.
        var next: Int?
    }

    /// The moves for some units of the version at `first`. They are complete only if the load waits for nothing.
    private func plan(_ versions: [ObjectID], first: Int, from cursor: Int, _ load: Load) throws(StoreError) -> Step {
        var step = Step()
        guard let version = try gather(versions[first], units: CachedObject.allUnits, load) else { return step }
        let mostBlocks = StoreLimits.blocksPerCoalescingStep(journal: superblock.journalLength)
        var blocks = 0, records = 0
        for index in cursor..<max(cursor, version.unitCount) {
            guard let unit = version.unit(index), !unit.layers.isEmpty else { continue }
            guard blocks < mostBlocks, records < StoreLimits.recordsPerCoalescingStep else {
                step.next = index
                break
            }
            var candidates = [unit.extent.unit] + unit.layers.map(\.unit)
            if first > 0 {
                guard let older = try gather(versions[first - 1], units: CachedObject.allUnits, load) else { break }
                candidates.removeAll { (older.unit(index)?.blocks(in: $0) ?? 0) != 0 }
            }
            guard candidates.count > 1 else { continue }
            var later: [CachedObject] = []
            for id in versions[first...] {
                if let object = try gather(id, units: index..<index + 1, load) { later.append(object) }
            }
            records += versions.count - first
            guard later.count == versions.count - first else { continue }
            for move in moves(among: candidates, index, of: later) {
                for user in move.users {
                    guard let unit = user.unit(index) else { continue }
                    _ = gather(blocks: unit.blocks(in: move.source), of: unit, load)
                }
                blocks += self.blocks(in: move.source, index, of: move.users).nonzeroBitCount
                step.moves.append(move)
            }
        }
        return step
    }

    /// Moves everything into the extent that has the most blocks. Extents that other objects use too are left out.
    private func moves(among candidates: [UInt32], _ index: Int, of versions: [CachedObject]) -> [Move] {
        let uses = candidates.compactMap { extent -> (extent: UInt32, users: [CachedObject], blocks: UInt16)? in
            let users = versions.filter { ($0.unit(index)?.blocks(in: extent) ?? 0) != 0 }
            guard users.count == space.units.references(UnitExtent(unit: extent)) else { return nil }
            return (extent, users, blocks(in: extent, index, of: users))
        }
        guard let target = uses.max(by: { $0.blocks.nonzeroBitCount < $1.blocks.nonzeroBitCount }) else { return [] }
        var taken = target.blocks
        return uses.compactMap { use in
            guard use.blocks & taken == 0 else { return nil }
            taken |= use.blocks
            return Move(index: index, source: use.extent, target: target.extent, users: use.users)
        }
    }

    /// The blocks of an extent that any of the versions uses.
    private func blocks(in extent: UInt32, _ index: Int, of versions: [CachedObject]) -> UInt16 {
        versions.reduce(0) { $0 | ($1.unit(index)?.blocks(in: extent) ?? 0) }
    }

    // MARK: - Moving

    /// Applies a move. Changes nothing if a block fails its checksum: repair will replace the object.
    private func apply(_ move: Move, _ batch: Batch) throws(StoreError) {
        let source = UnitExtent(unit: move.source), target = UnitExtent(unit: move.target)
        var copies: [(block: Int, content: BlockReference, checksum: UInt32)] = []
        var copied: UInt16 = 0
        for user in move.users {
            guard let unit = user.unit(move.index) else { continue }
            let blocks = unit.blocks(in: move.source) & ~copied
            for block in 0..<StoreLimits.blocksPerUnit where blocks & (1 << UInt16(block)) != 0 {
                let seed = UnitRecord.seed(object: number(of: user), block: blockNumber(move.index, block))
                let (content, checksum) = (nextJournalBlock(), unit.checksums[block] ^ seed)
                guard copyFromMemory(finalBlock(of: block, in: unit), checksum: checksum, into: content.bytes) else {
                    return
                }
                copies.append((block, content, checksum))
            }
            copied |= blocks
        }
        for (block, content, checksum) in copies {
            journalBlock(content, checksum: checksum, at: firstBlock(of: target) + UInt64(block), batch)
        }
        for user in move.users {
            guard var unit = user.unit(move.index) else { continue }
            if unit.blocks(in: move.target) == 0 { try share(target) }
            try release(source, batch)
            unit.move(from: move.source, to: move.target)
            user.setUnit(move.index, unit)
            objects.noteChange(of: user)
        }
        counters.coalescedUnits += 1
    }
}
