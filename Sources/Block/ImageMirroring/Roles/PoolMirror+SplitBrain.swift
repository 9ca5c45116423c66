import Protocol
import RADOS
import RBD
import Reports
import Sites
import Storage
import Wire

/// Split-brain handling: what happens to a former primary after the other site was promoted.
extension PoolMirror {
    /// Makes a primary or demoted image step down if the other site has a later term. The image becomes a copy if the
    /// other site has all its writes. Otherwise, it is in split-brain until an operator resyncs it.
    func stepDownIfSuperseded(_ image: MirroredImage, by source: MirroredImage?, fence: SiteTerm?)
        async throws(RBDError)
        -> MirroredImage
    {
        let own = image.mirror
        guard image.isSource else { return image }
        let isOvertaken = source.map { $0.isSource && $0.mirror.term > own.term } ?? false
        let next: MirroredImage
        if own.role == .demoted, isOvertaken, let source, let last = image.round(own.base),
            source.counterpart(of: last) != nil
        {
            next = try await image.transition(excluding: .everybody, isWitnessed: false) {
                ($0.role, $0.term, $0.content) = (.secondary, source.mirror.term, .equal(last.created))
                $0.witness = source.mirror.witness
            }
        } else {
            let isFenced = !SiteTerm(image: own.globalID, number: own.term, site: try await network.site()).passes(
                fence)
            // A fence alone does not put a demoted image in split-brain: the other site may have all its writes.
            guard isOvertaken || isFenced && own.role == .primary else { return image }
            next = try await image.transition { ($0.role, $0.base) = (.split, nil) }
        }
        try await next.requestReconciliation()
        return next
    }

    /// The result of `resync`.
    package enum ResyncResult: Equatable, Sendable {
        /// The image is a copy again. The value names the snapshot that preserves its divergent writes, if any.
        case follows(keeping: Name?)
        /// The image was moved to the trash, because the new primary has been removed.
        case trashed
    }

    /// Makes an image a copy of the other site's primary again. Only the differences are transferred.
    package func resync(_ name: Name) async throws(RBDError) -> ResyncResult {
        let peer = try await pairedLink().peer
        var image = try await MirroredImage(name, in: store)
        let found: ListedImage
        do {
            found = try await ListedImage(image.mirror.globalID, in: try await sites.remote(at: peer.address).store)
        } catch {
            throw error.prefixedWithSite(peer.name)
        }
        if case .removed = found, image.mirror.role == .split {
            try await moveToTrash(image, as: .mirror)
            try await image.requestReconciliation()
            return .trashed
        }
        guard let source = found.image, source.isSource, !source.rounds.isEmpty else {
            throw .invalid(
                "image '\(image.label)' is not primary at \(peer.name): promote it at the site whose data counts")
        }
        image = try await stepDownIfSuperseded(image, by: source, fence: nil)
        let kept: Name?
        switch image.mirror.role {
        case .primary, .demoted:
            throw .invalid("image '\(image.label)' is the primary: run the command at \(peer.name)")
        case .takingOver:
            throw .invalid("image '\(image.label)' is being promoted: repeat 'rbd mirror image promote --force'")
        case .split: kept = try await resync(split: image, from: source)
        case .secondary: kept = try await resync(copy: image, from: source)
        }
        try await image.requestReconciliation()
        return .follows(keeping: kept)
    }

    private func resync(split seen: MirroredImage, from source: MirroredImage) async throws(RBDError) -> Name {
        try await ImageClients(store).refreshClients(of: seen.info)
        try await MirrorRecordWriter(store).requireNoOpenHandles(of: seen.info, .everybody)
        let image = try await removeLocalOnlyRounds(seen, source)
        let (name, next) = (divergentSnapshotName(in: image), Self.recordAsCopy(image, of: source))
        let annotations = stepsToPreserveSnapshots(image, source)
        _ = try await AtomicSnapshots(store.acting(as: .mirror)).takeSealedSnapshots(of: [image.info], as: name) {
            _, snapshot in
            image.steps(storing: next) + annotations + [SnapshotAnnotation.kept.step(for: snapshot)]
        }
        return name
    }

    /// Resyncs a copy. If the source has lost the copy's base, that base may hold newer data, and is kept as a user
    /// snapshot.
    private func resync(copy: MirroredImage, from source: MirroredImage) async throws(RBDError) -> Name? {
        let image = try await removeLocalOnlyRounds(try await copy.transition { $0.worker = 0 }, source)
        guard var base = image.round(image.mirror.base), source.counterpart(of: base) == nil else {
            try await image.updateRecord { ($0.term, $0.content) = (source.mirror.term, .unknown) }
            return nil
        }
        let key = ImageNaming.snapshotKey(base.id),
            isSame = ObjectOperation.compareOmap(key: key, expected: base.encoded)
        base.name = divergentSnapshotName(in: image)
        let steps = [isSame, .setOmap(entries: [KeyValue(key, base.encoded)]), SnapshotAnnotation.kept.step(for: base)]
        try await image.updateRecord(with: steps + stepsToPreserveSnapshots(image, source)) {
            $0 = Self.recordAsCopy(image, of: source)
        }
        return base.name
    }

    /// Removes the mirror snapshots that exist only at this site, so that no promotion rolls back to them. The base is
    /// kept.
    private func removeLocalOnlyRounds(_ image: MirroredImage, _ source: MirroredImage) async throws(RBDError)
        -> MirroredImage
    {
        func own(_ image: MirroredImage) -> [ImageSnapshot] {
            image.rounds.filter { $0.name != image.mirror.base && source.counterpart(of: $0) == nil }
        }
        try await image.remove(own(image))
        let now = try await image.reloaded()
        guard now.mirror == image.mirror, own(now).isEmpty else { throw .contended(image.label) }
        return now
    }

    private static func recordAsCopy(_ image: MirroredImage, of source: MirroredImage) -> ImageMirror {
        var next = ImageMirror(globalID: image.mirror.globalID, role: .secondary, term: source.mirror.term)
        next.base = image.rounds.last { source.counterpart(of: $0) != nil }?.name
        return next
    }

    /// The operations that protect local-only user snapshots from removal by the next sync.
    private func stepsToPreserveSnapshots(_ image: MirroredImage, _ source: MirroredImage) -> [ObjectOperation] {
        let own = image.snapshots.filter { $0.service == nil && source.counterpart(of: $0) == nil }
        return [
            .setOmap(entries: own.map { KeyValue(ImageNaming.annotationKey($0.id), SnapshotAnnotation.kept.encoded) })
        ]
    }

    /// An unused name for the snapshot of divergent writes, such as `only-here-2026-12-22`.
    private func divergentSnapshotName(in image: MirroredImage) -> Name {
        let stem = "only-here-" + Text.time(UInt64(store.now().seconds)).prefix(10)
        let taken = Set(image.info.header.snapshots.map(\.name))
        return (1...).lazy.map { Name($0 == 1 ? stem : "\(stem)-\($0)") }.first { !taken.contains($0) } ?? Name(stem)
    }
}
