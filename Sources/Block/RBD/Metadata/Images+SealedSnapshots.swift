import Protocol
import RADOS
import Storage
import Wire

/// Snapshots whose content can never change, as backups and mirrors need them.
///
/// An ordinary snapshot leaves unresponsive writers alone. Their late writes would appear in the snapshot after it was
/// copied, and in no later difference. So these writers are interrupted. Until then, the snapshot has a temporary name.
extension Images {
    /// Changes a snapshot as it gets its name, and returns more steps for the same request on the header.
    package typealias Sealing = (ImageInfo, inout ImageSnapshot) -> [ObjectOperation]

    /// Takes a snapshot of one image, or of several at the same moment. After a failure, some of them may have it.
    @discardableResult
    package func takeSealedSnapshots(
        of infos: [ImageInfo], as name: Name, sealing: Sealing = { _, _ in [] }
    ) async throws(RBDError) -> [ImageSnapshot] {
        for info in infos { try await removeStaleCopySnapshots(of: info) }
        var sealed: [ImageSnapshot] = []
        try await snapshotAtomically(infos, pausing: true, holding: infos.count > 1) {
            ImageSnapshot.nameOfCopy($0.cookie)
        } finish: { taken throws(RBDError) in
            sealed.append(try await seal(taken, as: name, sealing))
        }
        return sealed
    }

    private func seal(_ taken: TakenSnapshot, as name: Name, _ sealing: Sealing) async throws(RBDError) -> ImageSnapshot
    {
        let (info, lease) = (taken.info, taken.lease)
        try await interrupt(taken.silent.filter(\.mayHaveWritten), of: info, for: lease)
        guard try await header(of: info.id, info.name)?.snapshots.contains(where: { $0.name == name }) == false else {
            throw RBDError(
                errno: Errno.exists, "snapshot '\(shown(info.name))@\(ImageSpec.shown(name))' already exists")
        }
        var snapshot = taken.snapshot
        snapshot.name = name
        let (more, key) = (sealing(info, &snapshot), ImageNaming.snapshotKey(snapshot.id))
        let steps: [ObjectOperation] = [
            lease.guardStep, .compareOmap(key: key, expected: taken.snapshot.encoded),
            .setOmap(entries: [KeyValue(key, snapshot.encoded)]),
        ]
        guard try await performGuarded(steps + more, on: ImageNaming.header(info.id), info.name) else {
            throw .contended(shown(info.name))
        }
        return snapshot
    }
}
