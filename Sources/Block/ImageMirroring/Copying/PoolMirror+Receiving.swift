import Protocol
import RADOS
import RBD
import Wire

/// Copies data until a copy matches the newest mirror snapshot of its source.
extension PoolMirror {
    /// True if the copy's data does not match the source's newest mirror snapshot.
    static func isBehind(_ copy: MirroredImage, _ source: MirroredImage) -> Bool {
        source.rounds.last.map { copy.counterpart(of: $0) == nil || copy.mirror.content != .equal($0.created) } ?? false
    }

    /// Throws ESTALE if the source is older than the copy, so that a sync would lose data.
    static func requireNotOlder(_ source: MirroredImage, than copy: MirroredImage) throws(RBDError) {
        precondition(
            source.mirror.globalID == copy.mirror.globalID, "\(source.label) is not the source of \(copy.label)")
        let hasBase = copy.round(copy.mirror.base).map { source.counterpart(of: $0) != nil } ?? true
        guard !hasBase || source.mirror.term < copy.mirror.term else { return }
        throw RBDError(
            errno: Errno.stale,
            "the other site has lost the last state of '\(copy.label)' that was copied: run 'rbd mirror image resync' "
                + "here to follow it, which keeps that state as a snapshot")
    }

    /// Copies the user snapshots in order, and then the newest mirror snapshot. Returns the copy and the bytes
    /// transferred.
    func receive(
        _ source: MirroredImage, at site: any MirrorSite, into seen: MirroredImage,
        progress: @escaping (UInt64, UInt64, UInt64) async -> Void
    ) async throws(RBDError) -> (copy: MirroredImage, bytes: UInt64) {
        try Self.requireNotOlder(source, than: seen)
        try await requireNoRunningCommand(on: seen)
        guard let newest = source.rounds.last else { return (seen, 0) }
        var job = try await CopyJob(
            seen, of: self, worker: MirrorWorker.service(store.randomID()), term: source.mirror.term)
        job.progress = progress
        var (source, changes) = (source, SnapshotChanges(until: newest, at: site))
        while let difference = try await nextDifference(of: source, until: newest, for: job.copy) {
            let isResumed = job.copy.mirror.content == .between(difference.from?.created, difference.to.created)
            await changes.note(difference, of: source)
            do throws(RBDError) {
                try await job.apply(
                    difference, read: DifferenceReader(source: source, site: site, difference: difference).read)
            } catch {
                guard difference.hasUserSnapshot, !Task.isCancelled, let now = try? await source.reloaded(),
                    difference.snapshots.contains(where: { now.counterpart(of: $0) == nil }),
                    let next = try await nextDifference(
                        of: now, until: newest, after: difference.from, for: job.copy),
                    try await changes.redirect(&job, from: difference, wasResumed: isResumed, to: next, of: now)
                else { throw error }
                source = now
            }
        }
        try await job.reset(to: newest)
        return (try await advanceBase(of: try await job.releaseCopy()), job.bytes)
    }

    /// The diff that the copy needs next; nil if it has `newest`. The diff ends after `passed`.
    private func nextDifference(
        of source: MirroredImage, until newest: ImageSnapshot, after passed: ImageSnapshot? = nil,
        for copy: MirroredImage
    ) async throws(RBDError) -> Difference? {
        let chain = source.snapshots.filter { $0.id <= newest.id }
        let from = chain.last { copy.counterpart(of: $0) != nil }
        let rest = chain.filter { $0.id > max(from?.id ?? .none, passed?.id ?? .none) }
        // Finish an interrupted diff first. Otherwise, skip all mirror snapshots but the newest.
        let begun = rest.first { copy.mirror.content == .between((passed ?? from)?.created, $0.created) }
        guard let to = begun ?? rest.first(where: { $0.service == nil || $0.id == newest.id }) else { return nil }
        var difference = try await Difference(of: source, from: from, to: to)
        if let own = from.flatMap(copy.counterpart) {
            difference.lostRanges = copy.info.header.lostRanges(since: own.id)
        }
        if from == nil, begun != nil || copy.mirror.content == .equal(nil) {
            difference.sharesParent = try await sharesParent(copy, with: to, of: source)
        }
        return difference
    }

    /// Throws EBUSY while a command writes to the copy.
    private func requireNoRunningCommand(on copy: MirroredImage) async throws(RBDError) {
        guard MirrorWorker.isCommand(copy.mirror.worker) else { return }
        let age = directory.age(of: UInt64(try await store.headerModificationTime(copy.info).seconds))
        guard try await store.watchers(of: copy.info).isEmpty, age >= MirrorLimits.silenceSeconds else {
            throw RBDError(errno: Errno.busy, "a command is writing to '\(copy.label)'")
        }
    }

    // MARK: Bases

    /// The newest mirror snapshot that a promotion can use. In a group, all members must have received it.
    func newestCompleteRound(of copy: MirroredImage) async throws(RBDError) -> ImageSnapshot? {
        for round in copy.rounds.reversed() {
            guard round.name != copy.mirror.base else { return round }
            guard case .group(_, let members)? = try await copy.annotation(of: round) else { return round }
            var isComplete = true
            for id in members where isComplete && id != copy.mirror.globalID {
                isComplete = try await ListedImage(id, in: store).image?.round(round.name) != nil
            }
            if isComplete { return round }
        }
        return nil
    }

    /// Makes the newest complete mirror snapshot the base. Removes older mirror snapshots unless a client has them
    /// open.
    func advanceBase(of seen: MirroredImage) async throws(RBDError) -> MirroredImage {
        guard let base = try await newestCompleteRound(of: seen) else { return seen }
        let copy = try await seen.updateRecord { $0.base = base.name }
        let old = copy.rounds(before: base)
        guard !old.isEmpty else { return copy }
        let needs = try await ScheduledSnapshots(store).reasonsToKeep(of: old, in: copy.info)
        try await copy.remove(old.filter { needs[$0.id] != .isRead })
        return try await copy.reloaded()
    }

    // MARK: Clones

    /// The parent of a source snapshot; nil unless that parent is mirrored and in the same pool and namespace. Also nil if
    /// it has lost data, because it then differs from its copy.
    private func parent(of snapshot: ImageSnapshot?, of source: MirroredImage) async throws(RBDError) -> (
        image: MirroredImage, snapshot: ImageSnapshot
    )? {
        let there = source.store
        guard let parent = snapshot?.parent, parent.pool == there.poolID, parent.namespace == there.namespace,
            let name = try await there.name(of: parent.id), let header = try await there.header(of: parent.id, name),
            header.lostRanges(since: parent.snap).isEmpty,
            let image = MirroredImage(ImageInfo(name: name, id: parent.id, header: header), in: there),
            let found = image.snapshots.first(where: { $0.id == parent.snap && $0.service == nil })
        else { return nil }
        return (image, found)
    }

    /// The local copy of a clone's parent; nil if the clone must be copied in full. Throws EAGAIN while the parent is
    /// still being copied.
    func parentCopy(for source: MirroredImage) async throws(RBDError) -> Parent? {
        guard let (parent, snapshot) = try await parent(of: source.snapshots.first, of: source) else { return nil }
        let copy = try await ListedImage(parent.mirror.globalID, in: store).image
        if let copy, let own = copy.counterpart(of: snapshot) {
            guard copy.info.header.lostRanges(since: own.id).isEmpty else { return nil }
            return Parent(
                image: copy.info.name, snapshot: own.name, hasWholeObjects: source.info.header.hasWholeObjects)
        }
        let hasPassed = parent.rounds.contains { $0.id > snapshot.id && copy?.counterpart(of: $0) != nil }
        let age = directory.age(of: UInt64(source.rounds.first?.created.seconds ?? 0))
        guard hasPassed || age > MirrorLimits.parentSeconds else {
            throw RBDError(errno: Errno.tryAgain, "the copy waits for that of its parent '\(parent.label)'")
        }
        return nil
    }

    private func sharesParent(_ copy: MirroredImage, with snapshot: ImageSnapshot, of source: MirroredImage)
        async throws(RBDError) -> Bool
    {
        guard let own = copy.info.header.parent, let sourceParent = snapshot.parent, copy.readsFromParent,
            own.overlap >= min(sourceParent.overlap, snapshot.size),
            let (_, wanted) = try await parent(of: snapshot, of: source)
        else { return false }
        guard let header = try await store.header(of: own.id, Name(own.id)), header.lostRanges(since: own.snap).isEmpty
        else { return false }
        return header.snapshots.contains { $0.id == own.snap && $0.created == wanted.created }
    }
}
