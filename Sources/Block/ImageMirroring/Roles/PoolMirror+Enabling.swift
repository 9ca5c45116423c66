import Protocol
import RADOS
import RBD
import Sites
import Wire

/// Starts and ends the mirroring of pools and images.
extension PoolMirror {
    /// Sets the mirror mode. Without `siteName`, the site keeps its name, which is initially the cluster's id.
    package func enable(_ mode: MirrorMode, siteName: String? = nil) async throws(RBDError) {
        if let siteName {
            guard (1...SiteLimits.nameBytes).contains(siteName.utf8.count), !siteName.contains(where: \.isNewline)
            else {
                throw .invalid(
                    "the site's name has \(siteName.utf8.count) bytes: give 1 to \(SiteLimits.nameBytes) on one line")
            }
        }
        let (known, site) = (try await network.link()?.siteName, try await network.site())
        _ = try await network.send(.setName(siteName ?? known ?? site.description), to: nil)
        try await directory.setMode(mode)
    }

    /// Ends the mirroring of the pool or namespace. In the mode `pool`, that includes its primary images.
    package func disable() async throws(RBDError) {
        guard let mode = try await directory.mode() else { return }
        if store.namespace.isEmpty, let peer = try await network.link()?.peer {
            throw RBDError(errno: Errno.busy, "'\(store.pool.name)' has the peer \(peer.name): remove that peer first")
        }
        let all = try await mirroredImages()
        if let image = all.first(where: { mode == .image || $0.mirror.role != .primary }) {
            throw RBDError(
                errno: Errno.busy, "image '\(image.label)' is still mirrored: run 'rbd mirror image disable' first")
        }
        try await directory.setMode(.image)
        for image in all { try await disable(image.info.name, isForced: false) }
        let entries = try await directory.entries()
        for id in entries.keys { try await StatusMailbox(of: id, in: store).remove() }
        try await directory.remove()
    }

    /// Makes an image the primary of a new mirror, and takes its first mirror snapshot.
    package func enable(_ name: Name) async throws(RBDError) {
        let mode = try await requireMode()
        let info = try await store.info(name)
        if info.header.mirror == nil {
            // Mirror the parent first, so that the clone's copy can share its data.
            if mode == .pool, let parent = info.header.parent, parent.pool == store.poolID,
                parent.namespace == store.namespace, let name = try await store.name(of: parent.id)
            {
                try? await enable(name)
            }
            try store.require(.enableMirroring, on: info)
            try await removeRounds(of: info)
            let hasWitness = try await network.link(.voters)?.witness.token != nil
            try await MirrorRecordWriter(store).storeMirror(
                ImageMirror(globalID: newID(), role: .primary, term: 1), of: info,
                excluding: hasWitness ? .cephClients : .nobody, isWitnessed: hasWitness)
        }
        var image = try await MirroredImage(name, in: store)
        try await image.requestReconciliation()
        guard image.mirror.role == .primary else { return }
        image = try await applyWitness(try await network.link(.voters)?.witness, image)
        if image.rounds.isEmpty { try await takeRound(of: [image]) }
    }

    /// Disables mirroring for an image. For a primary, the other site then moves its copy to the trash. A copy is
    /// rolled back to its base.
    package func disable(_ name: Name, isForced: Bool) async throws(RBDError) {
        let info = try await store.info(name)
        guard var image = MirroredImage(info, in: store) else { return try await removeRounds(of: info) }
        let isPrimary = image.mirror.role == .primary
        if !isForced {
            try await requireMayDisable(image)
            try await endTerm(of: image)
        }
        if image.mirror.isCopy { image = try await rollBackToBase(image) }
        try await MirrorRecordWriter(store).storeMirror(nil, of: image.info)
        do { try await removeRounds(of: try await ImageTrash(store).info(ofID: info.id)) } catch {
            // The mirror service may be removing the same snapshots.
            guard error.errno == Errno.busy else { throw error }
        }
        guard let entry = try await directory.entry(of: image.mirror.globalID) else { return }
        // A primary keeps its directory entry as a tombstone, which tells the other site to discard its copy.
        if isPrimary {
            try await image.requestReconciliation()
        } else {
            try await removeEntry(entry, of: image.mirror.globalID)
        }
    }

    /// Throws if the mirror of this image ends only by force.
    package func requireMayDisable(_ image: MirroredImage) async throws(RBDError) {
        guard image.mirror.role == .primary else {
            throw .invalid("image '\(image.label)' is not the primary: disable it at the other site, or give --force")
        }
        guard try await directory.mode() == .pool else { return }
        throw .invalid(
            "all images of '\(store.pool.name)' are mirrored: run 'rbd mirror pool enable \(store.pool.name) image' first"
        )
    }

    /// Stops the job that writes to a copy, and rolls the copy back to its base.
    func rollBackToBase(_ copy: MirroredImage) async throws(RBDError) -> MirroredImage {
        let worker = MirrorWorker.command(store.randomID())
        let image = try await copy.transition { ($0.role, $0.worker) = (.secondary, worker) }
        return try await image.reset(to: image.round(image.mirror.base), as: .mirrorWorker(worker))
    }

    /// Removes the mirror snapshots of an image that is not mirrored any more.
    func removeRounds(of info: ImageInfo) async throws(RBDError) {
        for round in info.header.snapshots where round.service == .mirror {
            try await ImageSnapshots(store).removeSnapshot(round, of: info)
        }
    }

    func removeEntry(_ entry: MirrorDirectory.Entry, of globalID: UniqueID) async throws(RBDError) {
        try await StatusMailbox(of: globalID, in: store).remove()
        try await directory.removeEntry(entry, of: globalID)
    }
}

/// The ids of the jobs that write to copies. The top bit marks a command's job, which a service must not preempt.
enum MirrorWorker {
    private static let commandBit: UInt64 = 1 << 63

    static func service(_ random: UInt64) -> UInt64 { max(1, random & ~commandBit) }
    static func command(_ random: UInt64) -> UInt64 { random | commandBit }
    static func isCommand(_ worker: UInt64) -> Bool { worker & commandBit != 0 }
}
