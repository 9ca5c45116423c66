import Protocol
import RADOS
import RBD
import Storage
import Wire

/// Changes of who may write to an image. They hold its `ChangeLease`, so no command is in progress.
extension MirroredImage {
    /// The clients that must not have the image open during a change.
    enum Exclusion {
        case nobody
        case cephClients
        case everybody
    }

    /// Stores the next record, and returns when no client writes by the former one. `isWitnessed` sets or clears that
    /// feature. Throws EBUSY if the record has changed since it was read.
    @discardableResult
    func transition(
        excluding exclusion: Exclusion = .nobody, isWitnessed: Bool? = nil, _ change: (inout ImageMirror) -> Void
    ) async throws(RBDError) -> MirroredImage {
        var next = mirror
        change(&next)
        try await images.storeMirror(next, of: info, excluding: exclusion, isWitnessed: isWitnessed)
        let image = try await reloaded()
        guard image.mirror == next else { throw .contended(label) }
        return image
    }

    /// Makes a copy equal one of its snapshots, or an empty image.
    func reset(to snapshot: ImageSnapshot?, as actor: ImageActor) async throws(RBDError) -> MirroredImage {
        guard mirror.content != .equal(snapshot?.created) || info.header.rollingBack != nil else { return self }
        let image = try await store { $0.content = .unknown }
        let images = images.acting(as: actor)
        // Nothing else is possible until an interrupted rollback is complete.
        if let target = snapshot ?? info.header.snapshots.first(where: { $0.id == info.header.rollingBack }) {
            try await images.rollBack(info.name, to: target.name)
        }
        if snapshot == nil { try await images.resize(info.name, to: .zero, allowShrink: true) }
        return try await image.store { $0.content = .equal(snapshot?.created) }
    }
}

extension Images {
    /// Replaces the `ImageMirror` that `info` has; nil ends mirroring. See `MirroredImage.transition`.
    func storeMirror(
        _ next: ImageMirror?, of info: ImageInfo, excluding exclusion: MirroredImage.Exclusion = .nobody,
        isWitnessed: Bool? = nil
    ) async throws(RBDError) {
        try await refuseOpeners(of: info, exclusion)
        let lease = try await takeLease(on: info, pausing: true)
        do throws(RBDError) {
            try await storeMirror(next, of: info, exclusion, isWitnessed, lease)
            try await end(lease, info.name)
        } catch {
            try? await end(lease, info.name)
            throw error
        }
    }

    private func storeMirror(
        _ next: ImageMirror?, of seen: ImageInfo, _ exclusion: MirroredImage.Exclusion, _ isWitnessed: Bool?,
        _ lease: ChangeLease
    ) async throws(RBDError) {
        guard let header = try await header(of: seen.id, seen.name) else { throw .notFound(shown(seen.name)) }
        let before = (mirror: seen.header.mirror, features: header.features)
        var features = header.features & ~(ImageFeature.mirrored | ImageFeature.witnessed)
        if next != nil {
            features |= ImageFeature.mirrored | (isWitnessed ?? header.isWitnessed ? ImageFeature.witnessed : 0)
        }
        func replace(_ old: ImageMirror?, with new: ImageMirror?, _ features: UInt64) async throws(RBDError) {
            let steps: [ObjectOperation] = [
                lease.guardStep, .compareOmap(key: ImageNaming.mirror, expected: old?.encoded),
                .setOmap(entries: [KeyValue(ImageNaming.features, ImageNaming.number(features))]),
                new.map { .setOmap(entries: [KeyValue(ImageNaming.mirror, $0.encoded)]) }
                    ?? .removeOmap(keys: [ImageNaming.mirror, ImageNaming.mirrorOffset]),
            ]
            guard try await performGuarded(steps, on: seen.headerObject, seen.name) else {
                throw .contended(shown(seen.name))
            }
        }
        // Only jobs of the mirror open a copy. Theirs may wait for a site that is gone, and would never close it.
        if before.mirror?.isCopy == true {
            let jobs = try await openers(of: seen)
            try await shutOut(jobs, of: seen, for: lease)
            try await replace(before.mirror, with: next, features)
            // Another job may have opened the image just now. It finds the new record before it writes.
            return try await forget(jobs, of: seen)
        }
        try await replace(before.mirror, with: next, features)
        do throws(RBDError) {
            // A Ceph client may have opened the image just now. It cannot follow the change.
            if exclusion != .nobody { try await refuseOpeners(of: seen, .cephClients) }
            let silent = try await notifyOpeners(of: seen, for: lease, nil, undone: "image '\(shown(seen.name))'")
            let writers = silent.filter(\.mayHaveWritten)
            if before.mirror == nil {
                try await interrupt(writers, of: seen, for: lease)
            } else {
                try await shutOut(writers, of: seen, for: lease)
            }
        } catch {
            // A gateway of an earlier release does not answer, and would write on.
            if before.mirror == nil { try? await replace(next, with: nil, before.features) }
            throw error
        }
    }

    private func forget(_ jobs: [Opener], of info: ImageInfo) async throws(RBDError) {
        guard !jobs.isEmpty else { return }
        let steps: [ObjectOperation] = [.assertExists, .removeOmap(keys: jobs.map(\.key))]
        _ = try await performGuarded(steps, on: info.headerObject, info.name)
    }

    /// Throws EBUSY, naming an excluded client that has the image open. Readers of snapshots do not count.
    func refuseOpeners(of info: ImageInfo, _ exclusion: MirroredImage.Exclusion) async throws(RBDError) {
        guard exclusion != .nobody else { return }
        let watchers = try await openers(of: info).filter { exclusion == .everybody || $0.isOfCeph }.compactMap(
            \.watcher)
        guard let user = try await liveWatchers(watchers, ofHeader: info.id, info.name).first else { return }
        let reason = exclusion == .cephClients ? ", and Ceph's clients cannot ask a witness" : ""
        throw RBDError(
            errno: Errno.busy,
            "image '\(shown(info.name))' is in use by \(await describeWatchers([user], ofHeader: info.id, info.name))"
                + "\(reason): close it there first")
    }
}
