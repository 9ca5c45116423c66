import Protocol
import RADOS
import Storage
import Wire

/// Takes crash-consistent snapshots of several images, and sealed snapshots for backups and mirrors.
///
/// An ordinary snapshot leaves unresponsive writers alone. Their late writes would appear in the snapshot after it was
/// copied, and in no later diff. Sealing blocklists these writers first. Until then, the snapshot has a temporary name.
struct AtomicSnapshots: Sendable {
    private let images: Images

    init(_ images: Images) { self.images = images }

    /// A new snapshot that all live clients of the image have acknowledged. The command still holds the lease.
    struct TakenSnapshot: Sendable {
        var info: ImageInfo
        var lease: ChangeLease
        var snapshot: ImageSnapshot
        /// The clients that may have missed it.
        var silent: [Images.OpenHandle] = []
    }

    /// Makes a snapshot of several images at the same moment, see `ImageGroups.createSnapshot`. All of them get it, or
    /// none. `holding` delays their writers meanwhile, which a single image does not need. For `pausing`, see
    /// `takeLease`.
    func snapshotAtomically(
        _ infos: [ImageInfo], pausing: Bool = false, holding: Bool = true, named makeName: (ChangeLease) -> Name,
        finish: (TakenSnapshot) async throws(RBDError) -> Void = { _ in }
    ) async throws(RBDError) {
        var leases: [(info: ImageInfo, lease: ChangeLease)] = []
        var made: [TakenSnapshot] = []
        var failure: RBDError?
        do throws(RBDError) {
            for info in infos { leases.append((info, try await images.takeLease(on: info, pausing: pausing))) }
            let began = images.now()
            for (info, lease) in leases {
                let hold = ObjectOperation.setOmap(entries: [KeyValue(ImageNaming.hold, lease.value)])
                let snapshot = try await ImageSnapshots(images).addSnapshotToHeader(
                    makeName(lease), info, lease, with: holding ? [hold] : [])
                made.append(TakenSnapshot(info: info, lease: lease, snapshot: snapshot))
            }
            made = try await made.concurrentMap { taken async throws(RBDError) in
                var taken = taken
                taken.silent = try await images.notifyWriters(
                    of: taken.info, for: taken.lease, nil,
                    undone: holding
                        ? "the snapshot of the group was not made"
                        : "no snapshot of '\(images.displayName(taken.info.name))' was made")
                return taken
            }
            // The wrapping subtraction also fails the check if the clock was set back.
            guard
                !holding || images.now().seconds &- began.seconds < UInt32(ImageLimits.groupSnapshotMilliseconds / 1000)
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
        } catch { failure = error }
        // End the leases first, so that writers can continue.
        for (info, lease) in leases {
            do throws(RBDError) { try await images.release(lease, info.name) } catch { failure = failure ?? error }
        }
        _ = await leases.map { $0.info }.concurrentMap { info async -> Void in
            _ = try? await images.notifyHeaderChanged(of: info)
        }
        guard let failure else { return }
        for taken in made { try? await ImageSnapshots(images).deleteSnapshot(taken.snapshot, taken.info) }
        throw failure
    }

    /// Takes a snapshot of one image, or of several images at the same moment. After a failure, the snapshot might
    /// exist on only some of the images.
    @discardableResult
    func takeSealedSnapshots(
        of infos: [ImageInfo], as name: Name, sealing: Images.Sealing = { _, _ in [] }
    ) async throws(RBDError) -> [ImageSnapshot] {
        for info in infos { try await ImageSnapshots(images).removeStaleCopySnapshots(of: info) }
        var sealed: [ImageSnapshot] = []
        try await snapshotAtomically(infos, pausing: true, holding: infos.count > 1) {
            ImageSnapshot.nameOfCopy($0.cookie)
        } finish: { taken throws(RBDError) in
            sealed.append(try await seal(taken, as: name, sealing))
        }
        return sealed
    }

    private func seal(_ taken: TakenSnapshot, as name: Name, _ sealing: Images.Sealing) async throws(RBDError)
        -> ImageSnapshot
    {
        let (info, lease) = (taken.info, taken.lease)
        try await images.blocklistAllowingReopen(taken.silent.filter(\.mayHaveWritten), of: info, for: lease)
        guard try await images.header(of: info.id, info.name)?.snapshots.contains(where: { $0.name == name }) == false
        else {
            throw RBDError(
                errno: Errno.exists,
                "snapshot '\(images.displayName(info.name))@\(ImageSpec.displayName(name))' already exists")
        }
        var snapshot = taken.snapshot
        snapshot.name = name
        let (more, key) = (sealing(info, &snapshot), ImageNaming.snapshotKey(snapshot.id))
        let steps: [ObjectOperation] = [
            lease.guardStep, .compareOmap(key: key, expected: taken.snapshot.encoded),
            .setOmap(entries: [KeyValue(key, snapshot.encoded)]),
        ]
        guard try await images.performGuarded(steps + more, on: ImageNaming.header(info.id), info.name) else {
            throw .contended(images.displayName(info.name))
        }
        return snapshot
    }
}
