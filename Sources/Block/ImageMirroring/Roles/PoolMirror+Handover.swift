import Protocol
import RADOS
import RBD
import Sites
import Wire

/// Planned failover: one site demotes its image, and then either site is promoted.
extension PoolMirror {
    /// Stops all writes to an image, and takes its last mirror snapshot. Throws EBUSY while a client has it open. Does
    /// nothing to an image in split-brain.
    package func demote(_ name: Name) async throws(RBDError) {
        var image = try await MirroredImage(name, in: store)
        switch image.mirror.role {
        case .primary:
            try await ImageClients(store).refreshClients(of: image.info)
            let last = newRoundName()
            image = try await image.transition(excluding: .everybody) { ($0.role, $0.base) = (.demoted, last) }
        case .demoted: break
        case .split: return
        case .secondary, .takingOver:
            throw .invalid("image '\(image.label)' is not the primary: demote it at the other site")
        }
        try await completeDemotion(image)
    }

    @discardableResult
    func completeDemotion(_ image: MirroredImage) async throws(RBDError) -> MirroredImage {
        guard image.round(image.mirror.base) == nil else { return image }
        try await MirrorRecordWriter(store).requireNoOpenHandles(of: image.info, .cephClients)
        do { try await takeRound(of: [image], named: image.mirror.base) } catch {
            // The mirror service may have taken the snapshot already.
            guard error.errno == Errno.exists else { throw error }
        }
        return try await image.reloaded()
    }

    /// Promotes a demoted image again. False if the other site has been promoted instead.
    func promoteAgain(_ demoted: MirroredImage) async throws(RBDError) -> Bool {
        let image = try await completeDemotion(demoted)
        guard image.mirror.role == .demoted else { throw .contended(image.label) }
        guard try await mailbox(image).claimPromotion(image, for: try await network.site()) else { return false }
        try await becomePrimary(image, term: image.mirror.term)
        return true
    }

    /// Promotes a copy whose source is demoted. First waits until the copy has received the final mirror snapshot.
    func promote(_ copy: MirroredImage, after source: MirroredImage, at site: String) async throws(RBDError) {
        precondition(
            copy.mirror.role == .secondary && source.mirror.role == .demoted,
            "a planned promotion of \(copy.mirror) after \(source.mirror)")
        var (image, waited, progress) = (copy, 0, MirrorReport?.none)
        while image.mirror.base != source.mirror.base
            || image.mirror.content != .equal(image.round(image.mirror.base)?.created)
        {
            let report = try await mailbox(image).readReport(by: .own)
            waited = report?.bytes == progress?.bytes ? waited + 1 : 0
            progress = report
            guard waited < 4 * MirrorLimits.demotionSeconds else {
                throw RBDError(
                    errno: Errno.timedOut,
                    "the last writes of '\(image.label)' have not arrived from \(site): see 'rbd mirror image status'")
            }
            try await wait(.milliseconds(250))
            image = try await image.reloaded()
            guard image.mirror.role == .secondary else { throw .contended(image.label) }
        }
        image = try await syncFinalMetadata(of: source, image)
        guard try await mailbox(source).claimPromotion(source, for: try await network.site()) else {
            throw RBDError(
                errno: Errno.busy, "image '\(image.label)' has been promoted at \(site) again: demote it there first")
        }
        // Retry, because the mirror service may still be finishing its copy job.
        for attempt in 1... {
            do {
                return try await becomePrimary(
                    image, term: source.mirror.term + 1, isWitnessed: source.info.header.isWitnessed)
            } catch {
                let now = try await image.reloaded()
                guard error.errno == Errno.busy, attempt < ImageLimits.attempts, now.mirror.role == .secondary,
                    now.mirror.content == image.mirror.content
                else { throw error }
                image = now
            }
        }
    }

    /// Syncs the metadata a last time. After the promotion, this site's settings overwrite those of the demoted site.
    private func syncFinalMetadata(of source: MirroredImage, _ copy: MirroredImage) async throws(RBDError)
        -> MirroredImage
    {
        // A local name conflict must not prevent the promotion.
        try? await syncMetadata(source, copy)
        for _ in 0..<ImageLimits.attempts {
            let now = try await copy.reloaded()
            guard now.mirror.role == .secondary, now.mirror.content == copy.mirror.content else { break }
            do { return try await syncSettings(source, now) } catch {
                guard error.errno == Errno.busy else { throw error }
            }
        }
        throw .contended(copy.label)
    }

    func becomePrimary(_ image: MirroredImage, term: UInt64, isWitnessed: Bool = false) async throws(RBDError) {
        precondition(image.mirror.role != .primary, "\(image.label) is promoted twice")
        let configuration = try await network.link(.voters)?.witness
        let generation = configuration?.token == nil ? 0 : configuration?.generation ?? 0
        // The image has no writers now, so every future writer will see the witness feature.
        let primary = try await image.transition(isWitnessed: generation != 0 || isWitnessed) {
            $0 = ImageMirror(globalID: $0.globalID, role: .primary, term: term)
            $0.witness = generation
        }
        try await primary.requestReconciliation()
    }
}
