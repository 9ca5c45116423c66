import Protocol
import RADOS
import Storage
import Wire

/// Changes of snapshots that do not touch data.
extension Images {
    /// Renames a snapshot. Throws ENOENT when it does not exist, EEXIST when the new name is taken. This needs the
    /// image's `ChangeLease`, so that no snapshot with the same name is made in the meantime.
    public func renameSnapshot(_ snapshotName: Name, of name: Name, to other: Name) async throws(RBDError) {
        try ImageSpec.checkSnapshotName(other)
        let seen = try await info(name)
        try refuseRenaming(try find(snapshotName, seen), to: other, seen)
        let lease = try await takeLease(on: seen)
        do throws(RBDError) {
            let info = try await info(name)
            guard info.id == seen.id else { throw .contended(shown(name)) }
            let snapshot = try find(snapshotName, info)
            try refuseRenaming(snapshot, to: other, info)
            var renamed = snapshot
            renamed.name = other
            let key = ImageNaming.snapshotKey(snapshot.id)
            let steps: [ObjectOperation] = [
                lease.guardStep, .compareOmap(key: key, expected: snapshot.encoded),
                .setOmap(entries: [KeyValue(key, renamed.encoded)]),
            ]
            guard try await performGuarded(steps + lease.endSteps, on: ImageNaming.header(info.id), name) else {
                throw .contended(shown(name))
            }
        } catch {
            try? await end(lease, name)
            throw error
        }
    }

    private func refuseRenaming(_ snapshot: ImageSnapshot, to other: Name, _ info: ImageInfo) throws(RBDError) {
        guard !snapshot.isBeingRemoved else { throw .contended(shown(info.name)) }
        guard !snapshot.isOfGroup, !ImageSnapshot.isOfGroup(other) else {
            throw .invalid("snapshots that belong to groups keep their names: see 'group snap rename'")
        }
        guard snapshot.service == nil, ImageSnapshot.service(named: other) == nil else {
            throw .invalid("snapshots that belong to backups and mirrors keep their names: choose another")
        }
        guard !info.header.snapshots.contains(where: { $0.name == other }) else {
            throw RBDError(
                errno: Errno.exists,
                "snapshot '\(shown(info.name))@\(ImageSpec.shown(other))' already exists: choose another name")
        }
    }

    /// Limits how many snapshots an image may have; nil removes the limit. Throws ERANGE when it has more already.
    public func limitSnapshots(of name: Name, to limit: UInt64?) async throws(RBDError) {
        let info = try await info(name)
        let count = info.header.snapshots.count { $0.service == nil }
        if let limit, limit < count {
            throw RBDError(
                errno: Errno.range,
                "image '\(shown(name))' has \(count) snapshots, more than \(limit): remove some first"
            )
        }
        let change: ObjectOperation =
            if let limit {
                .setOmap(entries: [KeyValue(ImageNaming.snapshotLimit, ImageNaming.number(limit))])
            } else {
                .removeOmap(keys: [ImageNaming.snapshotLimit])
            }
        try await changeHeader(of: info, [change])
    }

    /// Changes entries of an image's header other than size and snapshots. Throws when the image is being removed.
    package func changeHeader(of info: ImageInfo, _ steps: [ObjectOperation]) async throws(RBDError) {
        try await requireWithVote(.changeHeader, on: info)
        var guards: [ObjectOperation] = [.assertExists, .compareOmap(key: ImageNaming.removing, expected: nil)]
        if let move = info.header.move {
            // A migration copies the header under a hold, just before the switch. A later change would be lost.
            guards += [
                .compareOmap(key: ImageNaming.hold, expected: nil),
                .compareOmap(key: ImageNaming.move, expected: move.encoded),
            ]
        }
        guard try await performGuarded(guards + steps, on: ImageNaming.header(info.id), info.name) else {
            throw .contended(shown(info.name))
        }
    }
}
