import Protocol
import RADOS
import RBD
import Sites
import Wire

/// One reconciliation of an image: compares its state at both sites, takes or copies snapshots as needed, and reports
/// the result.
struct ImageReconciler: Sendable {
    /// The result of a reconciliation.
    struct Outcome: Sendable {
        /// Nil if this site has no status to report for the image.
        var report: MirrorReport?
        var name: Name?
        /// The time of the newest completely copied mirror snapshot. Until the initial sync ends, the time of the first
        /// mirror snapshot.
        var copiedTime: UInt64?
        /// The seconds between mirror snapshots.
        var interval: UInt64 = 0
        /// True if the other site did not answer.
        var isPeerUnreachable = false
        /// True if there is data to copy.
        var isBehind = false
        /// When the next mirror snapshot is due.
        var due: UInt64?
        var bytes: UInt64 = 0
        /// True if a command or another reconciliation was changing the image at the same time.
        var hasConflict = false
    }

    let mirror: PoolMirror
    let globalID: UniqueID
    let link: MirrorLink
    /// Nil while the other site does not answer.
    let remote: (any MirrorSite)?
    let fence: SiteTerm?
    /// True if this reconciliation may copy data, which can take hours.
    let copies: Bool
    /// True if conflicts have persisted for longer than a command normally takes.
    let isConflictOld: Bool
    /// Called every few seconds while data arrives.
    let onData: @Sendable () -> Void

    private var mailbox: StatusMailbox { StatusMailbox(of: globalID, in: mirror.store) }

    func run() async -> Outcome {
        var outcome = Outcome(isPeerUnreachable: remote == nil)
        let stored = try? await mailbox.readReport(by: .own)
        var report = stored ?? MirrorReport()
        (report.problem, report.percent) = ("", nil)
        outcome.report = report
        do { try await reconcile(&outcome) } catch {
            outcome.isBehind = false
            // Blocklisting is a conflict, too: commands at the other site evict this site's reader that way.
            outcome.hasConflict = [Errno.busy, Errno.tryAgain, Errno.blocklisted].contains(error.errno)
            // Hide transient conflicts, because programs react to the state `error`. The wait for a parent (EAGAIN) has
            // its own timeout.
            let isQuiet = outcome.hasConflict && (!isConflictOld || error.errno == Errno.tryAgain)
            outcome.report?.problem = isQuiet ? "" : error.description
        }
        guard outcome.report != nil, !Task.isCancelled else { return outcome }
        if let image = try? await ListedImage(globalID, in: mirror.store).image {
            outcome.report?.update(from: image)
            outcome.name = image.info.name
        }
        guard let final = outcome.report else { return outcome }
        let isOld = mirror.directory.age(of: final.time) >= MirrorLimits.silenceSeconds - 5
        if final != stored || isOld || copies {
            let isPublished = await publish(final)
            // The primary takes its next mirror snapshot when it sees the report.
            if isPublished, final.newest != stored?.newest || final.base != stored?.base {
                try? await ListedImage(globalID, in: mirror.store).image?.requestReconciliation()
            }
        }
        return outcome
    }

    /// Stores a report at both sites. False if it did not reach the other site.
    @discardableResult
    private func publish(_ report: MirrorReport) async -> Bool {
        try? await mailbox.save(report, by: .own)
        guard let remote else { return false }
        return (try? await StatusMailbox(of: globalID, in: remote.store).save(report, by: .peer)) != nil
    }

    private func reconcile(_ outcome: inout Outcome) async throws(RBDError) {
        let own = try await ListedImage(globalID, in: mirror.store)
        var remoteImage = ListedImage.unknown
        // Read the remote header after the local header. With this order, a snapshot that exists only on the copy must
        // have been removed from the source.
        if let remote {
            do { remoteImage = try await ListedImage(globalID, in: remote.store) } catch {
                // A source image can be reconciled without the other site, so it ignores this error.
                guard own.image?.isSource == true else { throw error.prefixedWithSite(link.peer?.name ?? "") }
            }
        }
        switch own {
        case .removed(let entry, let info):
            outcome.report = nil
            guard try await mirror.cleanUp(info, of: globalID) else { return }
            // Keep the tombstone entry until the other site has discarded its copy.
            var hasCopy = link.peer != nil && remote == nil
            if let image = remoteImage.image {
                hasCopy = image.isSource ? try await hasFenced(image) : image.mirror.role != .takingOver
            }
            if !hasCopy { try await mirror.removeEntry(entry, of: globalID) }
        case .unknown:
            guard let source = remoteImage.image, source.isSource, try await !hasFenced(source) else {
                outcome.report = nil
                return try await mailbox.remove()
            }
            outcome.report?.role = nil
            try await reconcileCopy(nil, of: source, &outcome)
        case .present(var image):
            image = try await mirror.stepDownIfSuperseded(image, by: remoteImage.image, fence: fence)
            switch image.mirror.role {
            case .primary, .demoted: try await reconcileSource(image, &outcome)
            case .split, .takingOver: break
            case .secondary:
                outcome.copiedTime = image.round(image.mirror.base).map { UInt64($0.created.seconds) }
                if case .removed = remoteImage {
                    try await mirror.discard(image)
                    outcome.report = nil
                    try await image.requestReconciliation()
                } else if let source = remoteImage.image, source.isSource {
                    try await reconcileCopy(image, of: source, &outcome)
                }
            }
        }
    }

    /// True if this site has fenced the source's term by a forced promotion.
    private func hasFenced(_ source: MirroredImage) async throws(RBDError) -> Bool {
        let fence = try await mirror.network.requestFences(.ask([globalID], by: nil), at: nil).first
        return fence.map { source.mirror.term < $0.number } ?? false
    }

    private func reconcileSource(_ seen: MirroredImage, _ outcome: inout Outcome) async throws(RBDError) {
        var image = seen
        try await mirror.pruneRounds(of: image)
        guard image.mirror.role == .primary else {
            try await mirror.completeDemotion(image)
            return
        }
        if link.peer != nil {
            let base = image.round(try await mailbox.readReport(by: .peer)?.base) ?? image.rounds.first
            outcome.copiedTime = base.map { UInt64($0.created.seconds) }
            outcome.interval =
                try await mirror.directory.schedules(applyingTo: image.info.id).map(\.interval).min() ?? 0
        }
        // Leave the first mirror snapshot to the enabling command, unless that command seems to have died.
        guard !image.rounds.isEmpty || isConflictOld else { throw .contended(image.label) }
        // Keep taking snapshots even if an open Ceph client prevents enabling the witness.
        var failure: RBDError?
        do { image = try await mirror.applyWitness(link.witness, image) } catch { failure = error }
        outcome.due = try await mirror.takeRoundIfDue(of: image)
        if let failure { throw failure }
    }

    private func reconcileCopy(_ seen: MirroredImage?, of source: MirroredImage, _ outcome: inout Outcome)
        async throws(RBDError)
    {
        outcome.name = source.info.name
        outcome.report?.sourceTime = UInt64(source.rounds.last?.created.seconds ?? 0)
        outcome.copiedTime = outcome.copiedTime ?? source.rounds.first.map { UInt64($0.created.seconds) }
        // A demoted source gets no more mirror snapshots.
        let schedules = try await MirrorDirectory(source.store).schedules(applyingTo: source.info.id)
        outcome.interval = source.mirror.role == .demoted ? 0 : schedules.map(\.interval).min() ?? 0
        var copy: MirroredImage
        if let seen {
            copy = seen
        } else {
            guard !source.rounds.isEmpty else { return }
            copy = try await mirror.createCopy(
                await CopyDescription(of: source), of: try await mirror.parentCopy(for: source))
        }
        try PoolMirror.requireNotOlder(source, than: copy)
        if PoolMirror.isBehind(copy, source) {
            outcome.isBehind = !copies
            guard copies, let remote else { return }
            // Sync snapshot removals and renames first, so that new snapshots can reuse the names.
            try? await mirror.syncMetadata(source, copy)
            copy = try await receive(source, at: remote, into: try await copy.reloaded(), &outcome)
        } else {
            copy = try await mirror.advanceBase(of: copy)
        }
        outcome.copiedTime = copy.round(copy.mirror.base).map { UInt64($0.created.seconds) } ?? outcome.copiedTime
        try await mirror.syncMetadata(try await source.reloaded(), copy)
    }

    private func receive(
        _ source: MirroredImage, at remote: any MirrorSite, into copy: MirroredImage, _ outcome: inout Outcome
    ) async throws(RBDError) -> MirroredImage {
        let began = mirror.store.now().inSeconds
        func elapsed() -> UInt64 { UInt64(max(0, mirror.store.now().inSeconds - began) * 1000) }
        var report = outcome.report ?? MirrorReport()
        report.update(from: copy)
        let (received, bytes) = try await mirror.receive(source, at: remote, into: copy) { offset, size, bytes in
            (report.percent, report.bytes, report.milliseconds) = (
                UInt8(clamping: offset / (size / 100 + 1)), bytes, elapsed()
            )
            onData()
            await publish(report)
        }
        outcome.report?.bytes = bytes
        outcome.report?.milliseconds = elapsed()
        outcome.bytes = bytes
        // The other images of the group may have been waiting for this image to receive the snapshot.
        if let newest = received.rounds.last, case .group(_, let members)? = try await received.annotation(of: newest) {
            for id in members { try await ListedImage(id, in: mirror.store).image?.requestReconciliation() }
        }
        return received
    }
}

extension MirroredImage {
    /// True if the other site may copy from this image.
    var isSource: Bool { mirror.role == .primary || mirror.role == .demoted }
}
