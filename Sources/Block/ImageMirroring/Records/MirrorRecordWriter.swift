import Protocol
import RADOS
import RBD
import Storage
import Wire

/// Replaces the mirror record of an image under its `ChangeLease`. When it returns, every writer has applied the new
/// record or is blocklisted.
struct MirrorRecordWriter: Sendable {
    private let store: ImageStore
    private var clients: ImageClients { ImageClients(store) }

    init(_ store: ImageStore) { self.store = store.acting(as: .mirror) }

    /// Replaces the record in `info`; nil ends mirroring. See `MirroredImage.transition`.
    func storeMirror(
        _ next: ImageMirror?, of info: ImageInfo, excluding exclusion: MirroredImage.Exclusion = .nobody,
        isWitnessed: Bool? = nil
    ) async throws(RBDError) {
        try await requireNoOpenHandles(of: info, exclusion)
        try await store.withLease(on: info, pausing: true) { lease throws(RBDError) in
            try await storeMirror(next, of: info, exclusion, isWitnessed, lease)
        }
    }

    private func storeMirror(
        _ next: ImageMirror?, of seen: ImageInfo, _ exclusion: MirroredImage.Exclusion, _ isWitnessed: Bool?,
        _ lease: ChangeLease
    ) async throws(RBDError) {
        guard let header = try await store.header(of: seen.id, seen.name) else {
            throw .notFound(store.displayName(seen.name))
        }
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
            try await store.performUncontended(steps, on: seen.headerObject, seen.name)
        }
        // Only mirror jobs open a copy. Blocklist them, because they may wait forever for an unreachable site.
        if before.mirror?.isCopy == true {
            let jobs = try await clients.openHandles(of: seen)
            try await clients.blocklist(jobs, of: seen, for: lease)
            try await replace(before.mirror, with: next, features)
            // Another job may have opened the image just now. That is safe, because the job reads the new record before
            // it writes.
            return try await removeRecords(jobs, of: seen)
        }
        try await replace(before.mirror, with: next, features)
        do throws(RBDError) {
            // A Ceph client may have opened the image just now, and it would ignore the new record.
            if exclusion != .nobody { try await requireNoOpenHandles(of: seen, .cephClients) }
            let silent = try await clients.notifyWriters(
                of: seen, for: lease, nil, undone: "image '\(store.displayName(seen.name))'")
            let writers = silent.filter(\.mayHaveWritten)
            if before.mirror == nil {
                try await clients.blocklistAllowingReopen(writers, of: seen, for: lease)
            } else {
                try await clients.blocklist(writers, of: seen, for: lease)
            }
        } catch {
            // Undo the enabling: a gateway of an earlier release does not reply, and would keep writing.
            if before.mirror == nil { try? await replace(next, with: nil, before.features) }
            throw error
        }
    }

    private func removeRecords(_ jobs: [OpenHandle], of info: ImageInfo) async throws(RBDError) {
        guard !jobs.isEmpty else { return }
        let steps: [ObjectOperation] = [.assertExists, .removeOmap(keys: jobs.map(\.key))]
        _ = try await store.performGuarded(steps, on: info.headerObject, info.name)
    }

    /// Throws EBUSY if a client that matches `exclusion` has the image open. The message identifies the client. Readers
    /// of snapshots do not count.
    func requireNoOpenHandles(of info: ImageInfo, _ exclusion: MirroredImage.Exclusion) async throws(RBDError) {
        guard exclusion != .nobody else { return }
        let watchers = try await clients.openHandles(of: info).filter { exclusion == .everybody || $0.isOfCeph }
            .compactMap(
                \.watcher)
        guard let user = try await clients.liveWatchers(watchers, ofHeader: info.id, info.name).first else { return }
        let reason = exclusion == .cephClients ? ", and Ceph's clients cannot ask a witness" : ""
        throw RBDError(
            errno: Errno.busy,
            "image '\(store.displayName(info.name))' is in use by \(await clients.describeWatchers([user], ofHeader: info.id, info.name))"
                + "\(reason): close it there first")
    }
}
