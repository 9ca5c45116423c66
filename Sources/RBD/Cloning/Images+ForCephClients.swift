import Protocol
import RADOS
import Storage
import Wire

/// What OSDs ask about a clone before they do a request of one of Ceph's clients.
///
/// These clients assume that a snapshot has an object wherever the image has one, and wherever the image no longer
/// shows the parent. That holds with `deep-flatten`. Images without it may have been written, flattened or made smaller
/// by a release that left its snapshots to read the parent.
extension Images {
    /// See `ImageLayout.copyUpContext`.
    package func copyUpContext(ofObject number: UInt64, inImage id: String) async throws(RBDError) -> SnapContext {
        try await header(of: id, Name(id))?.copyUpContext(of: number) ?? .none
    }

    /// Gives the image the parent of a snapshot, if an object would otherwise read differently after its rollback. Our
    /// own clients that have the image open then fail, as after any rollback.
    package func restoreParent(
        forObject number: UInt64, inImage id: String, rolledBackTo snap: SnapID
    ) async throws(RBDError) {
        let name = Name(id)
        for _ in 0..<ImageLimits.attempts {
            guard let header = try await header(of: id, name),
                let snapshot = header.snapshots.first(where: { $0.id == snap }),
                try await differs(number, at: snapshot, header, name)
            else { return }
            let steps: [ObjectOperation] = [
                .assertExists, .compareOmap(key: ImageNaming.parent, expected: header.parent?.encoded),
                .compareOmap(key: ImageNaming.snapshotKey(snap), expected: snapshot.encoded),
                .removeOmap(keys: [ImageNaming.parent, ImageNaming.flattened]),
                .setOmap(
                    entries: [KeyValue(ImageNaming.lastRollback, ImageNaming.number(drawID()))]
                        + (snapshot.parent.map { [KeyValue(ImageNaming.parent, $0.encoded)] } ?? [])),
            ]
            if try await performGuarded(steps, on: ImageNaming.header(id), name) { return }
        }
        throw .contended(shown(name))
    }

    /// True if the snapshot lacks the object, and only the snapshot or only the image shows data of the parent there.
    private func differs(
        _ number: UInt64, at snapshot: ImageSnapshot, _ header: ImageHeader, _ name: Name
    ) async throws(RBDError) -> Bool {
        let then = header.layout.bytes(of: number, before: snapshot.parent?.overlap.rawValue ?? 0)
        let now = header.layout.bytes(of: number, before: header.parent?.overlap.rawValue ?? 0)
        guard then != now else { return false }
        let object = ImageNaming.dataObject(prefix: Array(header.objectPrefix.utf8), number: number)
        let isThere = try await reaching(header, name).performGuarded(
            [.assertExists], on: object, name, in: SnapshotScope(snap: snapshot.id))
        guard !isThere else { return false }
        let layers = try await layers(from: snapshot.parent ?? header.parent, name)
        do throws(RADOSError) {
            let reader = try await reader(of: layers)
            for range in header.layout.ranges(of: min(then, now)..<max(then, now), in: number) {
                if try await reader.read(range).contains(where: { !$0.data.isAllZero }) { return true }
            }
            return false
        } catch { throw RBDError(error, shown(name)) }
    }
}
