import ClusterMap
import Protocol
import Storage
import Wire

/// Splits a PG when its pool's `pg_num` is raised.
///
/// Every OSD splits all copies that it has when it reaches the epoch that raises `pg_num`, even if it comes up much
/// later and goes through past maps. Objects are stored in the order of their hashes, so none of them moves: each new
/// PG takes a part of the range. All histories keep their versions: operations on other PGs' objects become no-op
/// entries. So members that were ahead of others are still ahead by the same entries, and peering reaches the same
/// agreement as it would have before.
extension PlacementGroup {
    /// True if the copy has data to which this epoch's splits and merges have not been applied.
    public func isCut(before epoch: Epoch) -> Bool { !info.isEmpty && info.cutAt < epoch }

    /// Gives each child PG its part; call it before the epoch's `advance`.
    ///
    /// On disk, the last transaction changes this PG and completes the split. After a crash before it, the split is
    /// done again.
    ///
    /// A child that already has a copy as of this epoch or later is left unchanged. Either it was complete before a
    /// crash, or this PG is an older copy that was imported beside it. An import is refused if the copy has objects of
    /// the child.
    public func split(into parts: [PlacementGroup], _ pool: Pool, at epoch: Epoch) {
        precondition(isCut(before: epoch), "group \(id) is split already: \(info)")
        host.occurred(.split)
        if recovery.isWorking || !missing.isEmpty { host.occurred(.splitWhileRecovering) }
        for part in parts where part.info.isEmpty || part.info.cutAt < epoch {
            part.initializeAsChild(of: self, pool, at: epoch)
        }
        shrinkAfterSplit(to: pool, at: epoch)
    }

    /// Initializes this child PG from its part of the parent, `whole`.
    private func initializeAsChild(of whole: PlacementGroup, _ pool: Pool, at epoch: Epoch) {
        func isOwn(_ object: ObjectID) -> Bool { pool.group(ofHash: object.hash) == id }
        copy.takePart(of: whole.copy, for: id, at: epoch, where: isOwn)
        scrubber.reset(to: whole.damage.part(of: id, where: isOwn))
        trimmer.reset(to: whole.trimmer.trimmed)
        var keys = [PGKeys.entry(info), PGKeys.entry(range), PGKeys.entry(damage.record)]
        keys += trimmer.trimmed.runs.map { PGKeys.trimmed($0) }
        keys += log.trimmed.map { PGKeys.entry($0) } + log.entries.map { PGKeys.entry($0) }
        keys += missing.values.map { PGKeys.entry($0) } + damage.entries
        // What an interrupted attempt left behind must not be mixed with the new keys.
        keeper.commit(Transaction([.removePGKeys(id, from: PGKeys.info, to: PGKeys.inconsistentEnd)]))
        addToIndex(whole.snapIndex.entries.lazy.filter { isOwn($0.clone) }.map(\.key))
        keeper.commit(Transaction([.setPGKeys(id, entries: keys)]))
    }

    /// Adds a part of another PG's snapshot index, in pieces that fit a transaction. These keys have no meaning
    /// without the PG's info, which comes last.
    func addToIndex(_ keys: some Sequence<Bytes>) {
        var rest = keys.map { KeyValue($0, .empty) }[...]
        while !rest.isEmpty {
            keeper.commit(Transaction([.setPGKeys(id, entries: Array(rest.prefix(PGLimits.keysPerTransaction)))]))
            rest = rest.dropFirst(PGLimits.keysPerTransaction)
        }
    }

    /// Operations that remove the index keys of other PGs. For each snapshot those keys are adjacent, because keys are
    /// in hash order. One operation per key might not fit into a transaction.
    private func removals(fromIndex keys: [(key: Bytes, isOwn: Bool)]) -> [Transaction.Operation] {
        keys.split(whereSeparator: \.isOwn).map { run in
            .removePGKeys(id, from: run[run.startIndex].key, to: Bytes(run[run.endIndex - 1].key.array + [0]))
        }
    }

    /// Drops everything that the child PGs have taken over.
    private func shrinkAfterSplit(to pool: Pool, at epoch: Epoch) {
        func isOwn(_ object: ObjectID) -> Bool { pool.group(ofHash: object.hash) == id }
        var steps: [Transaction.Operation] = []
        func remove(_ key: Bytes) { steps.append(PGKeys.removal(of: key, in: id)) }
        for object in missing.keys.sorted() where !isOwn(object) { remove(PGKeys.missing(object)) }
        for object in damage.objects.keys.sorted() where !isOwn(object) { remove(PGKeys.inconsistentKey(object)) }
        steps += removals(fromIndex: snapIndex.entries.map { ($0.key, isOwn($0.clone)) })
        let foreign = log.entries.filter { !isOwn($0.object) }
        copy.shrinkAfterSplit(at: epoch, where: isOwn)
        scrubber.split(keeping: isOwn)
        var keys = foreign.map { PGKeys.entry($0.asNoOp) }
        keys += [PGKeys.entry(info), PGKeys.entry(ObjectRange(of: id, in: pool))]
        steps.append(.setPGKeys(id, entries: keys))
        keeper.commit(Transaction(steps))
    }
}
