import Glibc
import Protocol
import RADOS
import Storage
import Wire

/// Creates and prunes scheduled snapshots.
///
/// The header records the scheduled time of each. Snapshots that users have created or renamed are never pruned.
package struct ScheduledSnapshots: Sendable {
    private let store: ImageStore
    private var clients: ImageClients { ImageClients(store) }

    package init(_ store: ImageStore) { self.store = store }

    /// Creates the snapshot of a run unless it exists, and prunes the schedule's snapshots that are neither retained
    /// nor needed.
    func snapshotOnSchedule(_ name: Name, _ run: ScheduledJob) async throws(RBDError) {
        let info: ImageInfo
        do { info = try await store.info(name) } catch {
            // The image was removed just now.
            if error.errno == Errno.noEntry { return }
            throw error
        }
        // Leave the snapshots of an image alone while it is being migrated.
        guard info.header.move == nil else { return }
        let store = store.pinned(to: info)
        let own = ImageSnapshot.name(for: run.mark.scheduledTime)
        var failure: RBDError?
        let same = info.header.snapshots.first { $0.name == own }
        // An earlier run failed to create the snapshot, and was interrupted while removing it.
        if let same, same.isBeingRemoved { try await ImageSnapshots(store).deleteSnapshot(same, info) }
        // The snapshots of a copy come from the primary.
        if same?.isBeingRemoved ?? true, info.header.takesSnapshots {
            // An ordinary snapshot blocklists only a silent owner.
            if info.header.hasExclusiveLock { try await CephWriters(store).awaitAnswers(for: [info]) }
            failure = try await ScheduledJob.takeSnapshot { () throws(RBDError) in
                try await ImageSnapshots(store).makeSnapshot(own, of: name, by: run.mark)
            } makingRoom: { () throws(RBDError) in
                try await prune(ofID: info.id, name, run, beforeNext: true)
            }
        }
        try await prune(ofID: info.id, name, run)
        if let failure { throw failure }
    }

    private func prune(
        ofID id: String, _ name: Name, _ run: ScheduledJob, beforeNext: Bool = false
    ) async throws(RBDError) {
        guard let info = try await store.info(withID: id, name) else { return }
        let expired = try await expiredSnapshots(
            of: info, run.keep, by: run.mark.scheduleTag, at: run.mark.scheduledTime, beforeNext: beforeNext)
        guard !expired.isEmpty else { return }
        let needs = try await reasonsToKeep(of: expired, in: info)
        guard await run.isCurrent() else { return }
        for snapshot in expired where needs[snapshot.id] == nil {
            do throws(RBDError) {
                try await ImageSnapshots(store).deleteSnapshot(snapshot, info, evenIfCloned: false)
            } catch {
                // Another command is changing the image. The next run tries again.
                guard error.errno == Errno.busy else { throw error }
            }
        }
        _ = try? await clients.notifyHeaderChanged(of: info)
    }

    /// The image's scheduled snapshots that the retention policy no longer keeps, including those that are still
    /// needed.
    ///
    /// - Parameter beforeNext: true if a snapshot for `now` is about to be taken.
    func expiredSnapshots(
        of info: ImageInfo, _ keep: Retention, by tag: Bytes, at now: UInt64, beforeNext: Bool = false
    ) async throws(RBDError) -> [ImageSnapshot] {
        let made = try await scheduledSnapshots(of: info).filter {
            [tag, ScheduledMark.mirrorTag].contains($0.mark.scheduleTag)
        }
        // Partly removed snapshots do not count towards retention.
        let whole = made.filter { !$0.snapshot.isBeingRemoved }
        let expired = keep.expiredIndices(whole.map(\.mark.scheduledTime) + (beforeNext ? [now] : []), now: now)
        return made.filter(\.snapshot.isBeingRemoved).map(\.snapshot)
            + expired.filter { $0 < whole.count }.map { whole[$0].snapshot }
    }

    /// The image's scheduled snapshots that have not been renamed.
    func scheduledSnapshots(
        of info: ImageInfo
    ) async throws(RBDError) -> [(snapshot: ImageSnapshot, mark: ScheduledMark)] {
        let prefix = ImageNaming.scheduledPrefix
        let found = try await store.entries(
            of: info.headerObject, prefix: prefix, "image '\(store.displayName(info.name))'"
        ) {
            entry throws(WireError) in (entry.key, try ScheduledMark(entry.value))
        }
        let marks = Dictionary(found) { $1 }
        return info.header.snapshots.compactMap { snapshot in
            let mark = marks[ImageNaming.scheduledKey(snapshot.id)]
            return mark.flatMap { snapshot.name == ImageSnapshot.name(for: $0.scheduledTime) ? (snapshot, $0) : nil }
        }
    }

    /// Removes the snapshots of schedules and services, and the hidden ones, from an image that is being removed.
    /// Throws ENOTEMPTY if it still has snapshots then.
    func removeScheduledSnapshots(ofID id: String, _ name: Name) async throws(RBDError) {
        guard let info = try await store.info(withID: id, name) else { return }
        let scheduled = try await scheduledSnapshots(of: info).map(\.snapshot)
        for snapshot in scheduled + info.header.snapshots.filter({ $0.service != nil || $0.isHidden }) {
            try await ImageSnapshots(store).deleteSnapshot(snapshot, info, evenIfCloned: false)
        }
        try await ImageRemover(store).requireNoSnapshots(of: info)
    }

    /// Which of these snapshots are still needed, and why. The request that starts a removal checks again for clones.
    package func reasonsToKeep(
        of snapshots: [ImageSnapshot], in info: ImageInfo
    ) async throws(RBDError) -> [SnapID: SnapshotNeed] {
        let read = try await snapshotsBeingRead(of: info)
        var needs: [SnapID: SnapshotNeed] = [:]
        for snapshot in snapshots where !snapshot.isBeingRemoved {
            if snapshot.isProtected {
                needs[snapshot.id] = .isProtected
            } else if try await ImageClones(store).hasClones(info.id, at: snapshot.id) {
                needs[snapshot.id] = .hasClones
            } else if read?.contains(snapshot.id) ?? true {
                needs[snapshot.id] = .isRead
            }
        }
        return needs
    }

    /// The snapshots that clients have open; nil if a reader does not report which one.
    private func snapshotsBeingRead(of info: ImageInfo) async throws(RBDError) -> Set<SnapID>? {
        // The header lists the clients that have the image itself open.
        let openHandles = Set(try await clients.openHandles(of: info).compactMap(\.watcher?.cookie))
        let readers = try await store.watchers(of: info).filter { !openHandles.contains($0.cookie) }
        guard !readers.isEmpty else { return [] }
        let answers = try await clients.statistics(ofID: info.id, info.name)
        var read: Set<SnapID> = []
        for reader in readers {
            let answer = answers.last { $0.client == reader.client && $0.cookie == reader.cookie }
            guard let snapshot = answer?.statistics.snapshot else { return nil }
            read.insert(snapshot)
        }
        return read
    }

    func reasonsToKeepExpired(of name: Name, _ keep: Retention, by tag: Bytes) async throws(RBDError)
        -> [SnapshotNeed]
    {
        let info: ImageInfo
        do { info = try await store.info(name) } catch {
            // The image was removed just now.
            if error.errno == Errno.noEntry { return [] }
            throw error
        }
        let expired = try await expiredSnapshots(of: info, keep, by: tag, at: UInt64(store.now().seconds))
        return expired.isEmpty ? [] : Array(try await reasonsToKeep(of: expired, in: info).values)
    }
}

/// Why a snapshot is kept although its schedule would prune it.
public enum SnapshotNeed: String, CaseIterable, Sendable {
    case isProtected, hasClones, isRead
}

extension ImageSnapshot {
    /// The name of the scheduled snapshot for this time, in UTC: `auto-2026-12-22-1400`. A repeated run finds it by
    /// this name.
    package static func name(for scheduledTime: UInt64) -> Name {
        var (clock, parts) = (time_t(clamping: scheduledTime), tm())
        gmtime_r(&clock, &parts)
        func digits(_ value: Int32) -> String { value < 10 ? "0\(value)" : "\(value)" }
        let day = "\(parts.tm_year + 1900)-\(digits(parts.tm_mon + 1))-\(digits(parts.tm_mday))"
        return Name("auto-\(day)-\(digits(parts.tm_hour))\(digits(parts.tm_min))")
    }
}

extension ImageHeader {
    /// False for a mirrored image that is not the primary.
    var takesSnapshots: Bool { mirror.map { $0.role == .primary } ?? true }
}

/// A mirror copies a scheduled snapshot together with its scheduled time, so that each site can apply its own
/// retention.
extension ScheduledSnapshots {
    /// The scheduled time of each snapshot that a schedule has taken.
    package func scheduledTimes(of info: ImageInfo) async throws(RBDError) -> [SnapID: UInt64] {
        Dictionary(
            try await scheduledSnapshots(of: info).map {
                ($0.snapshot.id, $0.mark.scheduledTime)
            }
        ) { $1 }
    }

    /// The header entry for the copy of a scheduled snapshot.
    package static func scheduledMark(ofCopy snap: SnapID, for time: UInt64) -> KeyValue {
        KeyValue(
            ImageNaming.scheduledKey(snap),
            ScheduledMark(scheduledTime: time, scheduleTag: ScheduledMark.mirrorTag).encoded)
    }
}
