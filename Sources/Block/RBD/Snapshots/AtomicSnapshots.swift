import Protocol
import RADOS
import Storage
import Wire

/// Takes crash-consistent snapshots of several images, and sealed snapshots for backups and mirrors.
///
/// An ordinary snapshot leaves unresponsive writers alone. Their late writes would appear in the snapshot after it was
/// copied, and in no later diff. Sealing blocklists these writers first. Until then, the snapshot has a temporary name.
package struct AtomicSnapshots: Sendable {
    private let store: ImageStore

    package init(_ store: ImageStore) { self.store = store }

    /// A callback that can modify a snapshot when it gets its final name. Returns additional operations for the same
    /// header request.
    package typealias Sealing = (ImageInfo, inout ImageSnapshot) -> [ObjectOperation]

    /// A new snapshot that all live clients of the image have acknowledged. The command still holds the lease.
    struct TakenSnapshot: Sendable {
        var info: ImageInfo
        var lease: ChangeLease
        var snapshot: ImageSnapshot
        /// The clients that may have missed it.
        var silent: [OpenHandle] = []
    }

    /// Makes a snapshot of several images at the same moment, see `ImageGroups.createSnapshot`. All of them get it, or
    /// none. `holding` delays their writers meanwhile, which a single image does not need. For `pausing`, see
    /// `ImageStore.withLease`.
    func snapshotAtomically(
        _ infos: [ImageInfo], pausing: Bool = false, holding: Bool = true, named makeName: (ChangeLease) -> Name,
        finish: (TakenSnapshot) async throws(RBDError) -> Void = { _ in }
    ) async throws(RBDError) {
        var made: [TakenSnapshot] = []
        do throws(RBDError) {
            try await store.withLeases(on: infos, pausing: pausing) { leases throws(RBDError) in
                let began = store.now()
                for (info, lease) in zip(infos, leases) {
                    let hold = ObjectOperation.setOmap(entries: [KeyValue(ImageNaming.hold, lease.value)])
                    let snapshot = try await ImageSnapshots(store).addSnapshotToHeader(
                        makeName(lease), info, lease, with: holding ? [hold] : [])
                    made.append(TakenSnapshot(info: info, lease: lease, snapshot: snapshot))
                }
                made = try await made.concurrentMap { taken async throws(RBDError) in
                    var taken = taken
                    taken.silent = try await ImageClients(store).notifyWriters(
                        of: taken.info, for: taken.lease, nil,
                        undone: holding
                            ? "the snapshot of the group was not made"
                            : "no snapshot of '\(store.displayName(taken.info.name))' was made")
                    return taken
                }
                // The wrapping subtraction also fails the check if the clock was set back.
                guard
                    !holding
                        || store.now().seconds &- began.seconds < UInt32(ImageLimits.groupSnapshotMilliseconds / 1000)
                else {
                    throw RBDError(
                        errno: Errno.timedOut,
                        """
                        the group snapshot was not created: clients that have its images open took too long to answer, try \
                        again
                        """
                    )
                }
                for taken in made { try await finish(taken) }
            }
        } catch {
            // The leases have ended first, so that writers can continue.
            for taken in made { try? await ImageSnapshots(store).deleteSnapshot(taken.snapshot, taken.info) }
            throw error
        }
    }

    /// Takes a snapshot of one image, or of several images at the same moment. After a failure, the snapshot might
    /// exist on only some of the images.
    @discardableResult
    package func takeSealedSnapshots(
        of infos: [ImageInfo], as name: Name, sealing: Sealing = { _, _ in [] }
    ) async throws(RBDError) -> [ImageSnapshot] {
        for info in infos { try await ImageSnapshots(store).removeStaleCopySnapshots(of: info) }
        var sealed: [ImageSnapshot] = []
        try await snapshotAtomically(infos, pausing: true, holding: infos.count > 1) {
            ImageSnapshot.nameOfCopy($0.cookie)
        } finish: { taken throws(RBDError) in
            sealed.append(try await seal(taken, as: name, sealing))
        }
        return sealed
    }

    private func seal(_ taken: TakenSnapshot, as name: Name, _ sealing: Sealing) async throws(RBDError)
        -> ImageSnapshot
    {
        let (info, lease) = (taken.info, taken.lease)
        try await ImageClients(store).blocklistAllowingReopen(
            taken.silent.filter(\.mayHaveWritten), of: info, for: lease)
        guard try await store.header(of: info.id, info.name)?.snapshots.contains(where: { $0.name == name }) == false
        else {
            throw RBDError(
                errno: Errno.exists,
                "snapshot '\(store.displayName(info.name, at: name))' already exists")
        }
        var snapshot = taken.snapshot
        snapshot.name = name
        let more = sealing(info, &snapshot)
        let steps: [ObjectOperation] = .swap(taken.snapshot, to: snapshot, after: [lease.guardStep])
        try await store.performUncontended(steps + more, on: info.headerObject, info.name)
        return snapshot
    }
}
