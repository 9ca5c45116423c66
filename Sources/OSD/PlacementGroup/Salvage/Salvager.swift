import ClusterMap
import Protocol
import Storage
import Wire

/// Blocks of a version that no reachable OSD can read.
struct BlockLoss {
    /// The unreadable ranges, at the offsets that clients see.
    let ranges: RangeSet<UInt64>
    /// True if the version has no other data.
    let isTotal: Bool
    /// False if an OSD that may have the blocks did not reply during the search.
    let isCertain: Bool
    /// The base that has the blocks; nil if they are replicated.
    let base: BaseID?
    /// The object's version and the time of the search, in milliseconds.
    let version: Version
    let foundAt: UInt64
}

/// A copy that may have blocks of a version.
private struct BlockSource {
    let osd: OSDID
    let object: ObjectID
    let version: Version
    /// The blocks that have changed since an outdated copy was written.
    var stale = RangeSet<UInt64>()
}

/// A search for the bad blocks of the primary's copy, and then for these blocks in other copies.
private struct CopySearch {
    let version: Version
    var ranges: RangeSearch
    /// The copy that is being read, followed by those that are read next.
    var sources: ArraySlice<BlockSource>
    /// The number of the present read, and when it began.
    var read: (serial: UInt32, since: UInt64) = (0, 0)
    var hasPatched = false

    /// The OSD that is being read.
    var osd: OSDID? { sources.first?.osd }
}

/// Saves the readable blocks of objects that no OSD can read completely.
///
/// If every copy has read errors, the primary searches its own for bad blocks, and patches them from the others. The
/// search is part of the object's read error check, so no write is in progress. Blocks that no OSD can read are listed
/// as unfound. They are given up only at an administrator's command.
final class Salvager<Host: PGHost>: PGComponent<Host>, UsesKeeper, UsesPeerer, UsesReader, UsesReplicator,
    ReadsRecovery, UsesRecoverer, UsesResolver, UsesScrubber, UsesErasure
{
    private var losses: [ObjectID: BlockLoss] = [:]
    private var copySearches: [ObjectID: CopySearch] = [:]
    /// Versions whose copies are compared again after a patch. That comparison begins no further search.
    private var patched: Set<ObjectID> = []
    /// Versions whose unreadable blocks are given up at the end of their next search.
    private var confirmed: Set<ObjectID> = []
    /// The prepared operations that give up the lost blocks of objects that some members lack, each with the version
    /// that it applies to. The next step of `mark_unfound_lost` applies them.
    private var prepared: [ObjectID: (version: Version, operations: [Transaction.Operation])] = [:]
    /// The writes that have given up blocks, until the command has reported them.
    private var givenUp: [Version] = []
    private var stalledReads = StalledReads()

    /// The versions that have both readable and unreadable blocks.
    var partlyReadable: [ObjectID] { losses.filter { !$0.value.isTotal }.map(\.key) }

    private func hasBadCopies(_ version: ObjectID) -> Bool { losses[version].map { $0.base == nil } ?? false }

    func loss(of version: ObjectID) -> BlockLoss? { losses[version] }

    func isSearchingCopies(of object: ObjectID) -> Bool { copySearches[object] != nil }

    /// Forgets all searches and their results, because the interval ends.
    func cancel() {
        (losses, copySearches, prepared) = ([:], [:], [:])
        (patched, confirmed, givenUp) = ([], [], [])
        stalledReads = StalledReads()
        erasure?.cancelSalvage()
    }

    // MARK: Searches in copies

    /// Begins a search for bad blocks if no copy is good. If this returns true, the search concludes the read error
    /// check.
    func beginCopySearch(for finding: InconsistentObject?, of object: ObjectID) -> Bool {
        let isAfterPatch = patched.remove(object) != nil
        guard let finding, needsCopySearch(finding) else {
            forgetLoss(of: object, isInBase: false)
            if erasure?.hasBadBase(object) != true { confirmed.remove(object) }
            return false
        }
        let isKnown = losses[object].map { loss in
            loss.version == store.version(of: object)
                && host.nowMilliseconds - loss.foundAt < SalvageLimits.idleSeconds * 1000
        }
        guard !isAfterPatch, isKnown != true || confirmed.contains(object) else { return false }
        // The comparison does not wait for slow strays.
        let silent = scrubber.comparedOSDs(of: .object(object)).filter { osd in
            !finding.shards.contains { $0.osd == osd }
        }
        let others = finding.shards.filter { $0.osd != me && $0.errors == .readError }.map(\.osd) + silent.sorted()
        let stored = host.extents(of: object, offset: 0, length: host.size(of: object) ?? 0)
        let version = store.version(of: object)
        let current = ([me] + others).map { BlockSource(osd: $0, object: object, version: version) }
        copySearches[object] = CopySearch(
            version: version, ranges: RangeSearch(of: stored),
            sources: ArraySlice(current + outdatedCopies(of: object, at: version)))
        continueCopySearch(of: object)
        return true
    }

    /// The members' earlier states of an object, or of the head that it was cloned from, if the log knows all changes
    /// since.
    private func outdatedCopies(of object: ObjectID, at version: Version) -> [BlockSource] {
        var changes = MissedChanges()
        changes.indexNewEntries(log) { $0.head == object.head }
        return members.compactMap { member in
            guard member.osd != me, let copy = member.missing.outdatedCopy(of: object),
                !scrubber.damage.needsRepair(copy.object, on: member.osd)
            else { return nil }
            let base = PushBase(snap: copy.object.snap, version: copy.have)
            return changes.changedRanges(of: object, at: version, since: base, after: history, mayPass: { _ in true })
                .map {
                    BlockSource(osd: member.osd, object: copy.object, version: copy.have, stale: $0)
                }
        }
    }

    private func needsCopySearch(_ finding: InconsistentObject) -> Bool {
        salvagesBlocks && !finding.isRepairable && missing[finding.object] == nil
            && finding.shards.contains { $0.osd == me && $0.errors == .readError }
    }

    /// No member could send an object that this primary lacks. A member's copy may be partly readable, but only a
    /// primary can salvage its copy. So that member becomes the primary.
    func handOverToDamagedCopy(of object: ObjectID) {
        if salvagesBlocks, missing[object]?.need != store.version(of: object) { peerer.handOverPrimaryRole() }
    }

    /// Checks the inconsistent objects that only a search can repair.
    func searchListedCopies() {
        for object in scrubber.damage.objects.values.filter(needsCopySearch).map(\.object).sorted() {
            scrubber.repeatReadErrorCheck(object)
        }
    }

    private func continueCopySearch(of object: ObjectID) {
        guard var search = copySearches[object] else { return }
        while search.ranges.next == nil {
            let unreadable = search.ranges.unreadable
            search.sources.removeFirst()
            guard let source = search.sources.first, !unreadable.isEmpty else {
                return endCopySearch(of: object, unreadable)
            }
            search.ranges = RangeSearch(of: unreadable.ranges, skipping: source.stale)
        }
        search.read = (nextSerial(), host.nowMilliseconds)
        copySearches[object] = search
        requestBlocks(for: search)
    }

    private func requestBlocks(for search: CopySearch) {
        guard let source = search.sources.first, let range = search.ranges.next else { return }
        let read = BlockRead(
            serial: search.read.serial, object: source.object, version: source.version,
            blocks: BlockSpan(touching: range))
        source.osd == me ? readBlocks(read, for: me) : send(.scrub(.readBlocks(read)), to: source.osd)
    }

    /// Reads this OSD's copy for the primary. That fails if the copy has another version.
    func readBlocks(_ read: BlockRead, for osd: OSDID) {
        guard range.contains(read.object) else { return }
        let pending = PendingRead(
            purpose: .blocks { [unowned self] outcome in
                var data: Bytes?
                if case .data(let bytes) = outcome, store.version(of: read.object) == read.version { data = bytes }
                osd == me
                    ? blocksRead(serial: read.serial, data, by: me)
                    : send(.scrub(.blocks(serial: read.serial, data)), to: osd)
            })
        let (bytes, number) = (read.blocks.bytes, reader.registerRead(pending))
        guard store.version(of: read.object) == read.version else {
            return reader.readCompleted(number, .failed("another version"))
        }
        host.read(read.object, offset: bytes.lowerBound, length: bytes.count, number: number, for: slot)
    }

    /// Handles the result of a read; nil if it has failed.
    func blocksRead(serial: UInt32, _ data: Bytes?, by osd: OSDID) {
        guard let object = copySearches.first(where: { $0.value.read.serial == serial })?.key,
            var search = copySearches[object], search.osd == osd, let range = search.ranges.next
        else { return }
        guard store.version(of: object) == search.version else { return endCopySearch(of: object, nil) }
        // An outdated copy may end within a block.
        let data = data.flatMap { osd == me || covers($0, range, of: object) ? $0 : nil }
        if let data, osd != me {
            guard patch(object, range, with: data) else { return endCopySearch(of: object, nil) }
            search.hasPatched = true
        } else if let data, range.count <= PGLimits.unitSize, patch(object, range, with: data) {
            // A short read may come from the cache, although its sectors are bad.
            search.hasPatched = true
        }
        data == nil ? search.ranges.recordReadFailure() : search.ranges.recordReadSuccess()
        copySearches[object] = search
        continueCopySearch(of: object)
    }

    /// Replaces bad blocks of this copy. The object's logical content does not change, so this needs no log entry.
    private func patch(_ object: ObjectID, _ range: Range<UInt64>, with data: Bytes) -> Bool {
        let transaction = Transaction([
            .zero(object, offset: range.lowerBound, length: UInt64(range.count)),
            .write(object, offset: range.lowerBound, data: data),
        ])
        return covers(data, range, of: object) && keeper.patchLocalCopy(of: object, with: transaction)
    }

    private func covers(_ data: Bytes, _ range: Range<UInt64>, of object: ObjectID) -> Bool {
        range.lowerBound + UInt64(data.count) == min(range.upperBound, host.size(of: object) ?? 0)
    }

    /// The session to an OSD was reset.
    func repeatCopySearches(to osd: OSDID) {
        for (_, search) in copySearches.sorted(by: { $0.key < $1.key }) where search.osd == osd {
            requestBlocks(for: search)
        }
    }

    /// Ends searches that an OSD has not answered. They are inconclusive, because that OSD may still have the blocks.
    private func endUnansweredCopySearches() {
        for (object, search) in copySearches.sorted(by: { $0.key < $1.key }) {
            let isOverdue = host.nowMilliseconds - search.read.since >= SalvageLimits.readTimeout
            if isOverdue || search.osd.map(host.isUp) == false { endCopySearch(of: object, nil) }
        }
    }

    /// - Parameter unreadable: the ranges that are unreadable in every copy, at the store's offsets; nil if the search
    /// was inconclusive.
    private func endCopySearch(of object: ObjectID, _ unreadable: RangeSet<UInt64>?) {
        guard let search = copySearches.removeValue(forKey: object) else { return }
        var hasWritten = false
        if let unreadable {
            let zeros = unreadable.ranges.map {
                Transaction.Operation.zero(object, offset: $0.lowerBound, length: UInt64($0.count))
            }
            let lost = store.layout(of: object)?.clientRanges(inSlots: unreadable) ?? unreadable
            recordLoss(lost, of: object, in: nil, isCertain: true)
            if !lost.isEmpty {
                hasWritten = giveUpConfirmedLoss(of: object, after: zeros)
            } else if !zeros.isEmpty {
                // Only free slots of an overlay are bad.
                hasWritten = keeper.patchLocalCopy(of: object, with: Transaction(zeros))
            }
        }
        confirmed.remove(object)
        guard hasWritten || search.hasPatched else { return scrubber.concludeReadErrorCheck(object) }
        patched.insert(object)
        scrubber.restartReadErrorCheck(object)
    }

    // MARK: Results

    var salvagesBlocks: Bool { host.flags.level.supports(.lostBlocks) }

    /// Records the result of a search. `base` is nil for replicated blocks.
    func recordLoss(_ ranges: RangeSet<UInt64>, of object: ObjectID, in base: BaseID?, isCertain: Bool) {
        prepared[object] = nil
        guard !ranges.isEmpty else { return forgetLoss(of: object, isInBase: base != nil) }
        let data = RangeSet(store.extents(of: object, offset: 0, length: store.size(of: object) ?? 0))
        losses[object] = BlockLoss(
            ranges: ranges, isTotal: data.isSubset(of: ranges.union(store.lostBlocks(of: object) ?? RangeSet())),
            isCertain: isCertain, base: base,
            version: store.version(of: object), foundAt: host.nowMilliseconds)
        host.reportSoon()
    }

    private func forgetLoss(of object: ObjectID, isInBase: Bool) {
        if (losses[object]?.base != nil) == isInBase { losses[object] = nil }
    }

    /// Call this every second. Blocks are searched again soon after a write, and otherwise rarely: a disk may work
    /// again.
    func tick() {
        endUnansweredCopySearches()
        for (object, loss) in losses.sorted(by: { $0.key < $1.key }) {
            let current = store.version(of: object), age = (host.nowMilliseconds - loss.foundAt) / 1000
            if current == .zero || loss.base != nil && loss.base != store.layoutSummary(of: object)?.base {
                losses[object] = nil
                erasure?.lossResolved()
            } else if age >= (current == loss.version ? SalvageLimits.idleSeconds : SalvageLimits.writtenSeconds) {
                searchAgain(object)
            }
        }
        erasure?.continueSalvage()
        for read in stalledReads.takeRestartable(now: host.nowMilliseconds, outlook: outlook) {
            reader.restartRead(read)
        }
    }

    private func searchAgain(_ object: ObjectID) {
        if hasBadCopies(object) {
            scrubber.repeatReadErrorCheck(object)
        } else {
            erasure?.queueBadBlockSearch(of: object)
        }
    }

    // MARK: Reads that wait

    /// Keeps a failed read waiting if an OSD that is down may have the blocks. False if the read has to fail.
    func stall(_ read: PendingRead, of version: ObjectID) -> Bool {
        guard let (request, client) = read.purpose.request, outlook(for: version) == .holderIsDown else { return false }
        // A waiting write would also stop the backfill of the other objects.
        guard !request.isWrite else { return false }
        host.waits(request, from: client, for: .recovery)
        stalledReads.add(reader.registerRead(read), of: version, now: host.nowMilliseconds)
        return true
    }

    private func outlook(for version: ObjectID) -> StalledReads.Outlook {
        guard let finding = scrubber.damage.objects[version], !finding.isOfShards, !finding.isRepairable,
            store.version(of: version) != .zero
        else { return .nothingToAwait }
        let holders = peerer.absentHolders(since: oldestUsefulEpoch(of: version))
        return holders.isEmpty ? .nothingToAwait : holders.allSatisfy(host.isUp) ? .holderIsSilent : .holderIsDown
    }

    /// The epoch from which copies may have the version's bad blocks. If it is partly readable, outdated copies count.
    private func oldestUsefulEpoch(of version: ObjectID) -> Epoch {
        losses[version]?.isTotal == false ? .none : store.version(of: version).epoch
    }

    // MARK: Giving up

    /// The unfound versions that have readable blocks, or may have some. They are never removed as a whole.
    var salvageableVersions: Set<ObjectID> {
        guard salvagesBlocks else { return [] }
        return Set(partlyReadable + (erasure?.versionsWithoutBase ?? []).filter { !isWhollyLost($0) })
    }

    /// True if a search has found nothing readable, and nothing was written since.
    func isWhollyLost(_ object: ObjectID) -> Bool {
        losses[object].map { $0.isTotal && $0.isCertain && $0.version == store.version(of: object) } ?? false
    }

    /// OSDs that may have blocks of this version, and cannot be asked.
    func absentHolders(ofBlocksOf object: ObjectID) -> [OSDID] {
        guard hasBadCopies(object) else { return erasure?.downShardHolders ?? [] }
        let current = peerer.absentHolders(since: store.version(of: object).epoch)
        return peerer.absentHolders(since: oldestUsefulEpoch(of: object)).filter {
            current.contains($0) || !host.isUp($0)
        }
    }

    /// Searches these versions once more, and gives up the blocks that are still unreadable. The command is repeated
    /// until every member has stored that.
    func confirmLosses(of versions: Set<ObjectID>) -> UnfoundCounts {
        let stored = givenUp.count { $0 <= replicator.leastCommitted }
        givenUp.removeFirst(stored)
        confirmed.formUnion(versions)
        versions.sorted().forEach(searchAgain)
        return UnfoundCounts(reverted: UInt32(stored), left: UInt32(versions.count + givenUp.count))
    }

    /// True if a confirmed search of this version has just ended, and its blocks can be given up as in a revert.
    func isPreparedForLoss(_ object: ObjectID) -> Bool {
        guard let loss = losses[object], prepared[object]?.version == store.version(of: object) else {
            return false
        }
        return host.nowMilliseconds - loss.foundAt < PGLimits.maxSearchAge && missing[object] == nil
            && recovery.unfound.isSearchExhausted(object)
    }

    /// Marks the unreadable blocks as lost, if an administrator has confirmed that. True if it has written.
    ///
    /// - Parameter zeros: the operations that free the bad blocks of the copies.
    func giveUpConfirmedLoss(of object: ObjectID, after zeros: [Transaction.Operation] = []) -> Bool {
        guard confirmed.contains(object), let loss = losses[object], !loss.isTotal, loss.isCertain,
            absentHolders(ofBlocksOf: object).isEmpty
        else { return false }
        let lost = loss.ranges.union(store.lostBlocks(of: object) ?? RangeSet())
        var operations = zeros
        if let layout = store.layout(of: object) {
            var edit = LayoutEdit(layout, of: object, isStored: true)
            for range in loss.ranges.ranges { edit.discard(ObjectLayout.blocks(of: range)) }
            operations += edit.finish()
        }
        operations.append(store.operationToSet(lostBlocks: lost, of: object))
        // This may be the only copy, and peering could discard an ordinary write to it. So use the two steps of a
        // revert.
        guard !recoverer.isMissingOnAnyMember(object) else {
            prepared[object] = (loss.version, operations)
            return false
        }
        guard resolver.submitSalvage(operations, of: object) else { return false }
        losses[object] = nil
        givenUp.append(lastUpdate)
        return true
    }

    /// Forgets a loss, and returns the prepared operations that give up its blocks.
    func takePreparedLoss(of object: ObjectID) -> [Transaction.Operation]? {
        losses[object] = nil
        return prepared.removeValue(forKey: object)?.operations
    }

    /// An administrator's confirmation is valid for one search only.
    func expireConfirmation(of version: ObjectID) { confirmed.remove(version) }
}

enum SalvageLimits {
    /// The seconds until unreadable blocks are searched again: after a write to their object, and without one.
    static let writtenSeconds: UInt64 = 10
    static let idleSeconds: UInt64 = 600
    /// The milliseconds that another OSD may take to read its copy. Bad sectors are slow.
    static let readTimeout: UInt64 = 60_000
}
