import ClusterMap
import Protocol
import Storage
import Wire

/// Merges PGs when their pool's `pg_num` is lowered.
///
/// As with splits, every OSD merges the copies that it has, when it reaches the epoch that lowers `pg_num`. Objects are
/// stored in the order of their hashes, so none of them moves. The PGs were paused before the merge, and their
/// primaries have reported the version that every member had reached. If an OSD has all parts, and they end at these
/// versions, they form a complete copy. Otherwise the merged copy is compared object by object, like any copy whose log
/// is of no use. The merged log is empty except for remembered requests. It begins with a version that is newer than
/// all of the parts, and the same on every OSD.
extension PlacementGroup {
    /// True when all members have the PG's newest version, and keep it until the merge.
    var isReadyToMerge: Bool { isPausedForMerge && recoverer.isClean && replicator.writes.isEmpty }

    /// Merges the source PGs into this one; call it before the epoch's `advance`. While the OSD catches up on past
    /// maps, copies that are already newer on disk stay as they are.
    ///
    /// On disk, one transaction changes the copies. After a crash before it, the merge is done again.
    public func merge(_ sources: [PlacementGroup], _ pool: Pool, _ merge: Pool.Merge) {
        let parts = ([self] + sources).filter { $0.isCut(before: merge.epoch) }
        if !parts.isEmpty {
            precondition(
                info.isEmpty || info.cutAt < merge.epoch,
                "PG \(id) of epoch \(info.cutAt) takes up \(parts.map(\.id)) in \(merge.epoch)")
            host.occurred(.merged)
            let version = merge.joined(([self] + sources).map(\.id.seed))
            mergeCopies(parts, pool, version, formsCompleteCopy(parts, of: sources.count + 1, merge))
        }
        for source in sources { source.discardInMemoryState() }
    }

    /// True when the local copies form a complete one, which lacks only objects that are known to be missing.
    private func formsCompleteCopy(_ parts: [PlacementGroup], of count: Int, _ merge: Pool.Merge) -> Bool {
        guard parts.count == count else { return false }
        return parts.allSatisfy { $0.info.isComplete && merge.versions[$0.id.seed] == $0.info.lastUpdate }
    }

    private func mergeCopies(_ parts: [PlacementGroup], _ pool: Pool, _ version: Version, _ isWhole: Bool) {
        if !isWhole {
            host.occurred(.mergedOutOfStep)
            for part in parts { keeper.invalidateVersions(of: part.missing, beyond: .nothing) }
        }
        for part in parts where part !== self { addToIndex(part.snapIndex.entries.map(\.key)) }
        let requests = isWhole ? Self.newestDups(by: parts) : []
        copy.mergeCopies(isWhole ? parts.map(\.copy) : nil, at: version)
        storeDups(requests, of: version.epoch)
        keeper.endRemoval()
        scrubber.merge(isWhole ? parts.map(\.damage) : [])
        let trimmed = parts.map { $0.trimmer.trimmed }
        trimmer.reset(to: isWhole ? trimmed.dropFirst().reduce(trimmed[0]) { $0.intersection($1) } : SnapIntervals())

        var keys = [PGKeys.entry(info), PGKeys.entry(damage.record)]
        keys.append(PGKeys.entry(ObjectRange(of: id, in: pool)))
        keys += missing.values.map { PGKeys.entry($0) } + damage.entries
        keys += trimmer.trimmed.runs.map { PGKeys.trimmed($0) }
        let older = isWhole ? PGKeys.requests(Version(epoch: version.epoch, counter: 0)) : PGKeys.requestsEnd
        let ended = parts.filter { $0 !== self }.map { Transaction.Operation.removeGroup($0.id) }
        keeper.commit(
            Transaction(
                [
                    .removePGKeys(id, from: PGKeys.logStart, to: PGKeys.requestsStart),
                    .removePGKeys(id, from: PGKeys.requestsStart, to: older),
                    .removePGKeys(id, from: PGKeys.trimmedStart, to: PGKeys.inconsistentEnd),
                    .setPGKeys(id, entries: keys),
                ] + ended))
    }

    /// Adds the dups of the merged PGs, in pieces that fit a transaction. Storing them before the merge itself is
    /// harmless.
    private func storeDups(_ requests: [RecordedRequest], of epoch: Epoch) {
        var (rest, number) = (requests[...], UInt64(0))
        while !rest.isEmpty {
            number += 1
            let upTo = Version(epoch: epoch, counter: number)
            let batch = PGLog.DupBatch(upTo: upTo, requests: Array(rest.prefix(PGLimits.requestsPerBatch)))
            keeper.commit(Transaction([copy.addDups(batch)]))
            rest = rest.dropFirst(PGLimits.requestsPerBatch)
        }
    }

    /// The newest dups of each merged PG, up to the total limit for one PG.
    private static func newestDups(by parts: [PlacementGroup]) -> [RecordedRequest] {
        let share = PGLimits.requestsMerged / max(1, parts.count)
        let all = parts.flatMap { part in
            let logged = part.log.entries.lazy.filter { $0.request != .none }.map {
                RecordedRequest(request: $0.request, version: $0.version, errno: $0.errno)
            }
            return (part.log.trimmed.flatMap(\.requests) + logged).suffix(share)
        }
        var known = Set<RequestID>()
        return all.filter { known.insert($0.request).inserted }.sorted { $0.version < $1.version }
    }

    /// Ends the PG in memory. Its copy has been merged, or belongs to a newer PG with the same number.
    private func discardInMemoryState() {
        status.intervals.markPGRemoved()
        copy.reset(of: id, cutAt: interval)
        keeper.endRemoval()
        trimmer.reset(to: SnapIntervals())
        if hasStarted { enterInterval() }
        scrubber.reset(to: KnownDamage(of: id))
        // Pending transactions now belong to the merged PG, so their completions trigger nothing.
        keeper.ignorePendingCommits()
    }
}
