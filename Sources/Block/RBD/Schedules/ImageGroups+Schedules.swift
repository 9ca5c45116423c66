import Protocol
import RADOS
import Storage
import Wire

/// Creates and prunes scheduled snapshots of groups. The group's header records the scheduled time of each.
extension ImageGroups {
    /// The name of a group; nil when there is none of this id.
    package func name(ofID id: String) async throws(RBDError) -> Name? {
        let key = ImageNaming.idKey(id)
        return try await store.entries(of: Self.directory, prefix: key, "the groups of '\(store.pool.name)'") {
            entry throws(WireError) -> (Bytes, Name) in
            var value = ByteReader(entry.value)
            return (entry.key, try value.readName(atMost: ImageLimits.nameBytes))
        }.first { $0.0 == key }?.1
    }

    /// See `ScheduledSnapshots.snapshotOnSchedule`.
    func snapshotOnSchedule(ofID id: String, _ run: ScheduledJob) async throws(RBDError) {
        guard let name = try await name(ofID: id) else { return }
        let scheduledTime = run.mark.scheduledTime
        let own = ImageSnapshot.name(for: scheduledTime)
        var failure: RBDError?
        var isDue = try await !snapshots(ofID: id).contains { $0.name == own && $0.isComplete }
        var owned: [ImageInfo] = []
        for member in try await members(ofID: id) where isDue {
            guard let header = try await store.header(of: member.id, name) else { continue }
            isDue = header.takesSnapshots
            if header.hasExclusiveLock { owned.append(ImageInfo(name: name, id: member.id, header: header)) }
        }
        if isDue {
            try await CephWriters(store).awaitAnswers(for: owned)
            failure = try await ScheduledJob.takeSnapshot { () throws(RBDError) in
                try await createSnapshot(own, of: name, for: scheduledTime)
            } makingRoom: { () throws(RBDError) in
                try await pruneExpiredSnapshots(ofID: id, run, beforeNext: true)
            }
        }
        try await pruneExpiredSnapshots(ofID: id, run)
        if let failure { throw failure }
    }

    private func pruneExpiredSnapshots(ofID id: String, _ run: ScheduledJob, beforeNext: Bool = false)
        async throws(RBDError)
    {
        let scheduledTime = run.mark.scheduledTime
        let expired = try await expiredSnapshots(ofID: id, run.keep, at: scheduledTime, beforeNext: beforeNext)
        for snapshot in expired where snapshot.name != ImageSnapshot.name(for: scheduledTime) {
            guard try await reasonToKeep(of: snapshot, ofID: id) == nil else { continue }
            guard await run.isCurrent() else { return }
            try await remove(snapshot, ofID: id)
        }
    }

    /// The group's scheduled snapshots that the retention policy no longer keeps, including those that are still
    /// needed.
    ///
    /// - Parameter beforeNext: true if a snapshot for `now` is about to be taken.
    func expiredSnapshots(
        ofID id: String, _ keep: Retention, at now: UInt64, beforeNext: Bool = false
    ) async throws(RBDError) -> [GroupSnapshot] {
        let scheduledTimes = try await store.entries(
            of: Self.header(id), prefix: ImageNaming.scheduledPrefix, "the snapshots of a group"
        ) { entry throws(WireError) in
            var reader = ByteReader(entry.value)
            return (entry.key, try reader.readU64())
        }
        let made = try await snapshots(ofID: id).compactMap {
            snapshot -> (snapshot: GroupSnapshot, scheduledTime: UInt64)? in
            let key = ImageNaming.scheduledKey(snapshot.id)
            guard let scheduledTime = scheduledTimes.first(where: { $0.0 == key })?.1,
                snapshot.name == ImageSnapshot.name(for: scheduledTime)
            else { return nil }
            return (snapshot, scheduledTime)
        }.sorted { $0.scheduledTime < $1.scheduledTime }
        let whole = made.filter(\.snapshot.isComplete)
        return made.filter { !$0.snapshot.isComplete }.map(\.snapshot)
            + keep.expiredIndices(whole.map(\.scheduledTime) + (beforeNext ? [now] : []), now: now).filter {
                $0 < whole.count
            }
            .map { whole[$0].snapshot }
    }

    /// Why a group snapshot must stay: the snapshot of one of its images is still needed.
    func reasonToKeep(of snapshot: GroupSnapshot, ofID id: String) async throws(RBDError) -> SnapshotNeed? {
        let own = imageSnapshotName(snapshot, ofID: id)
        for image in snapshot.images {
            let info: ImageInfo
            do { info = try await ImageTrash(store).info(ofID: image) } catch {
                // Skip an image that no longer exists.
                if error.errno == Errno.noEntry { continue }
                throw error
            }
            let made = info.header.snapshots.filter { $0.name == own }
            if let need = try await ScheduledSnapshots(store).reasonsToKeep(of: made, in: info).values.first {
                return need
            }
        }
        return nil
    }
}
