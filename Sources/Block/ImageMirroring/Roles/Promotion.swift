import Protocol
import RADOS
import RBD
import Reports
import Sites
import Wire

/// Makes images the primaries of their mirrors.
///
/// If the other site is unreachable, the promotion must be forced. With a witness, the old primary is fenced here and
/// at the witness, and its write lease expires before this site writes. Without a witness, the operator must confirm
/// that the other site is off.
package struct Promotion {
    private let mirror: PoolMirror
    private let isForced: Bool
    /// The value of `--site-is-off`, with which the operator confirms that the other site does not write.
    private let siteIsOff: String?
    private let log: (String) -> Void
    private var link: MirrorLink?
    /// The other site; nil if it does not answer.
    private var remote: ImageStore?
    private var connectionError = ""

    /// `log` receives messages for the operator about data loss and waiting times.
    package init(_ mirror: PoolMirror, isForced: Bool, siteIsOff: String?, log: @escaping (String) -> Void) {
        (self.mirror, self.isForced, self.siteIsOff, self.log) = (mirror, isForced, siteIsOff, log)
    }

    private var peerName: String { link?.peer?.name ?? "the other site" }

    /// Promotes the images, with one fencing delay for all of them. Returns the errors of individual images.
    package mutating func promote(_ images: [MirroredImage]) async throws(RBDError) -> [RBDError] {
        guard isForced || siteIsOff == nil else { throw .invalid("--site-is-off needs --force") }
        link = try await mirror.network.link()
        if let peer = link?.peer, let siteIsOff { try PoolMirror.check(siteIsOff, peer) }
        await connect()
        var (failures, forced): ([RBDError], [MirroredImage]) = ([], [])
        for image in images where !forced.contains(where: { $0.info.id == image.info.id }) {
            do throws(RBDError) {
                guard try await promoteOrRequireForce(image) else { continue }
                forced += try await imagesToPromoteWith(image).filter { new in
                    !forced.contains { $0.info.id == new.info.id }
                }
            } catch { failures.append(error) }
        }
        return forced.isEmpty ? failures : failures + (try await promoteByForce(forced))
    }

    /// The copies that this would promote by force, each with the round whose state it keeps. It changes nothing.
    package mutating func preview(_ images: [MirroredImage]) async throws(RBDError) -> [(
        image: MirroredImage, base: ImageSnapshot
    )] {
        guard isForced else { return [] }
        link = try await mirror.network.link()
        await connect()
        var forced: [(image: MirroredImage, base: ImageSnapshot)] = []
        for image in images where image.mirror.isCopy {
            // Such a source hands the image over, or refuses.
            let role = await source(of: image)?.mirror.role
            if image.mirror.role == .secondary, role == .demoted || role == .primary { continue }
            for member in (try? await imagesToPromoteWith(image)) ?? []
            where !forced.contains(where: { $0.image.info.id == member.info.id }) {
                if let base = try await mirror.newestCompleteRound(of: member) { forced.append((member, base)) }
            }
        }
        return forced
    }

    private mutating func connect() async {
        guard let peer = link?.peer else { return }
        do { remote = try await mirror.sites.remote(at: peer.address).store } catch {
            (remote, connectionError) = (nil, " (\(error))")
        }
    }

    /// The image at the other site; nil if it does not exist there, or the site is unreachable.
    private mutating func source(of image: MirroredImage) async -> MirroredImage? {
        guard let remote else { return nil }
        do { return try await ListedImage(image.mirror.globalID, in: remote).image } catch {
            (self.remote, connectionError) = (nil, " (\(error))")
            return nil
        }
    }

    // MARK: Without force

    /// Tries a planned promotion. Returns true if a forced promotion must follow. Throws if force is needed but not
    /// allowed.
    private mutating func promoteOrRequireForce(_ image: MirroredImage) async throws(RBDError) -> Bool {
        switch image.mirror.role {
        case .primary: throw .invalid("image '\(image.label)' is the primary already")
        case .demoted: if try await mirror.promoteAgain(image) { return false }
        case .secondary, .split, .takingOver: break
        }
        let source = await source(of: image)
        if image.mirror.role == .secondary, let source, source.mirror.role == .demoted,
            source.mirror.term >= image.mirror.term
        {
            try await mirror.promote(image, after: source, at: peerName)
            return false
        }
        // An interrupted promotion may have fenced the other site, so it must be completed.
        if image.mirror.role != .takingOver, source?.mirror.role == .primary {
            throw RBDError(errno: Errno.busy, "image '\(image.label)' is primary at \(peerName): demote it there first")
        }
        guard isForced else {
            guard image.mirror.role != .split || remote == nil else {
                throw RBDError(
                    errno: Errno.busy,
                    "image '\(image.label)' lacks what \(peerName) has written since its promotion: run "
                        + "'rbd mirror image resync \(image.label)' first")
            }
            let reason =
                link?.peer == nil
                ? "the pool has no peer"
                : remote == nil ? "\(peerName) does not answer\(connectionError)" : "\(peerName) has not handed it over"
            throw RBDError(
                errno: Errno.busy, "image '\(image.label)' cannot be promoted, because \(reason): give --force")
        }
        return true
    }

    /// The image and the copies in its group, which must be promoted together. Throws if any has not finished its
    /// initial sync.
    private func imagesToPromoteWith(_ image: MirroredImage) async throws(RBDError) -> [MirroredImage] {
        guard image.mirror.isCopy else { return [image] }
        var all = [image]
        if let base = try await mirror.newestCompleteRound(of: image),
            case .group(_, let members)? = try await image.annotation(of: base)
        {
            for id in members where id != image.mirror.globalID {
                if let member = try await ListedImage(id, in: mirror.store).image, member.mirror.isCopy {
                    all.append(member)
                }
            }
        }
        for member in all where try await mirror.newestCompleteRound(of: member) == nil {
            throw RBDError(
                errno: Errno.busy,
                "image '\(member.label)' cannot be promoted: its first copy is not complete. If \(peerName) is lost, "
                    + "'rbd mirror image disable --force \(member.label)' lets you remove it")
        }
        return all
    }

    // MARK: With force

    private mutating func promoteByForce(_ selected: [MirroredImage]) async throws(RBDError) -> [RBDError] {
        precondition(isForced, "a promotion is forced without --force")
        let site = try await mirror.network.site(), ids = selected.map(\.mirror.globalID)
        var fences = try await mirror.network.requestFences(.ask(ids, by: nil), at: nil)
        let witness = try await askWitness(about: selected, adding: &fences)
        precondition(
            witness != nil || siteIsOff != nil || link?.peer == nil, "nothing stops the writes at \(peerName)")
        try await logDataLoss(selected)
        if siteIsOff != nil, remote == nil, link?.peer != nil { try await confirmPeerIsDown(selected) }

        // Stop all copy jobs before choosing any base, so that all images of a group get the same base.
        var (images, terms): ([MirroredImage], [SiteTerm]) = ([], [])
        for image in selected {
            images.append(try await stopCopying(image))
            terms.append(try await nextTerm(of: images[images.count - 1], at: site, after: fences))
        }
        let atFence = try await mirror.network.link(.fence(terms))
        guard atFence?.witness == link?.witness else {
            throw RBDError(errno: Errno.busy, "the witness has been changed meanwhile: repeat the command")
        }
        if let witness, let address = witness.token?.address {
            do { _ = try await mirror.network.send(.fenceAtWitness(witness.enrolment, terms), to: address) } catch {
                throw RBDError(errno: error.errno, "the witness: \(error): repeat the command")
            }
            if siteIsOff == nil {
                log("\(peerName) may not write any more (witness). Waiting \(MirrorTimes.fenceSeconds) s ...")
                try await mirror.wait(.seconds(MirrorTimes.fenceSeconds))
            }
        }
        if siteIsOff != nil, link?.peer != nil { _ = try await mirror.network.send(.resume(true), to: nil) }
        return await finishPromotion(images, terms)
    }

    /// Adds the witness's fences to `fences`. Returns the witness if it can fence the other site. Otherwise, throws
    /// unless `--site-is-off` was given.
    private func askWitness(about images: [MirroredImage], adding fences: inout [SiteTerm]) async throws(RBDError)
        -> WitnessSetting?
    {
        guard let link, link.peer != nil else { return nil }
        func requireConfirmation(_ reason: String) throws(RBDError) {
            guard siteIsOff == nil else { return }
            throw RBDError(
                errno: Errno.notPermitted,
                "\(reason), so \(peerName) may still be writing: make sure that it is not, and add --site-is-off \(peerName)"
            )
        }
        guard let address = link.witness.token?.address else {
            try requireConfirmation("'\(mirror.store.pool.name)' has no witness")
            return nil
        }
        if let image = images.first(where: { $0.mirror.witness != link.witness.generation }) {
            try requireConfirmation("the writers of '\(image.label)' are not known to ask the witness")
        }
        do {
            fences += try await mirror.network.requestFences(
                .askWitness(link.witness.enrolment, images.map(\.mirror.globalID)), at: address)
        } catch {
            try requireConfirmation("the witness gives no vote (\(error))")
            return nil
        }
        let ended = Set(fences.filter { $0.isFinal && $0.site == link.peer?.address.cluster }.map(\.image))
        guard let image = images.first(where: { ended.contains($0.mirror.globalID) }) else { return link.witness }
        try requireConfirmation("the mirroring of '\(image.label)' was disabled at the other site")
        return nil
    }

    private func logDataLoss(_ images: [MirroredImage]) async throws(RBDError) {
        for image in images where image.mirror.isCopy {
            guard let base = try await mirror.newestCompleteRound(of: image) else { continue }
            log(
                "\(image.label): this copy is of \(Self.text(UInt64(base.created.seconds))). What was written at \(peerName) since then is not here."
            )
        }
        if remote == nil, let contact = try await mirror.directory.contact() {
            log("\(peerName) was last heard at \(Self.text(contact.time)).")
        }
    }

    private static func text(_ seconds: UInt64) -> String { TextFormat.time(seconds) }

    /// Waits for `MirrorTimes.absenceSeconds`. A site that was down for that long asks its peer before it writes again.
    private mutating func confirmPeerIsDown(_ images: [MirroredImage]) async throws(RBDError) {
        log("Waiting \(MirrorTimes.absenceSeconds) s, in case \(peerName) is only restarting ...")
        try await mirror.wait(.seconds(MirrorTimes.absenceSeconds))
        await connect()
        for image in images where image.mirror.role != .takingOver {
            guard await source(of: image)?.mirror.role == .primary else { continue }
            throw RBDError(
                errno: Errno.busy,
                "\(peerName) answers again, and '\(image.label)' is primary there: demote it there first")
        }
    }

    private func stopCopying(_ seen: MirroredImage) async throws(RBDError) -> MirroredImage {
        guard seen.mirror.isCopy else { return seen }
        for attempt in 1... {
            let image = try await seen.reloaded()
            guard image.mirror.isCopy else { break }
            do { return try await image.transition { ($0.role, $0.worker) = (.takingOver, 0) } } catch {
                guard error.errno == Errno.busy, attempt < ImageLimits.attempts else { throw error }
            }
        }
        throw .contended(seen.label)
    }

    /// A term higher than any that the other site can have. A repeated promotion reuses the term of its own fence.
    private func nextTerm(of image: MirroredImage, at site: UniqueID, after fences: [SiteTerm]) async throws(RBDError)
        -> SiteTerm
    {
        // Skip one term for a demoted image, because the other site may already have been promoted with it.
        var number = image.mirror.term + (image.mirror.role == .demoted ? 2 : 1)
        for fence in fences where fence.image == image.mirror.globalID {
            number = max(number, fence.site == site ? fence.number : fence.number + 1)
        }
        return SiteTerm(image: image.mirror.globalID, number: number, site: site)
    }

    private func finishPromotion(_ images: [MirroredImage], _ terms: [SiteTerm]) async -> [RBDError] {
        precondition(images.map(\.mirror.globalID) == terms.map(\.image), "the fences \(terms) are for other images")
        var failures: [RBDError] = []
        for (var image, term) in zip(images, terms) {
            precondition(term.number > image.mirror.term, "\(term) does not supersede \(image.mirror)")
            do throws(RBDError) {
                if image.mirror.isCopy {
                    guard let base = try await mirror.newestCompleteRound(of: image) else {
                        throw .contended(image.label)
                    }
                    image = try await image.reset(to: base, as: .mirror)
                }
                try await mirror.becomePrimary(image, term: term.number)
            } catch { failures.append(RBDError(errno: error.errno, "\(error); then repeat the promotion")) }
        }
        return failures
    }
}
