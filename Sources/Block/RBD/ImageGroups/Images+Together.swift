import Protocol
import RADOS
import Storage
import Wire

extension Images {
    /// A snapshot that all live clients of its image know, while the command still has the lease.
    struct TakenSnapshot: Sendable {
        var info: ImageInfo
        var lease: ChangeLease
        var snapshot: ImageSnapshot
        /// The clients that may have missed it.
        var silent: [Opener] = []
    }

    /// Makes a snapshot of several images at the same moment, see `ImageGroups.createSnapshot`. All of them get it, or
    /// none. `holding` delays their writers meanwhile, which a single image does not need. For `pausing`, see
    /// `takeLease`.
    func snapshotAtomically(
        _ infos: [ImageInfo], pausing: Bool = false, holding: Bool = true, named name: (ChangeLease) -> Name,
        finish: (TakenSnapshot) async throws(RBDError) -> Void = { _ in }
    ) async throws(RBDError) {
        var leases: [(info: ImageInfo, lease: ChangeLease)] = []
        var made: [TakenSnapshot] = []
        var failure: RBDError?
        do throws(RBDError) {
            for info in infos { leases.append((info, try await takeLease(on: info, pausing: pausing))) }
            let began = now()
            for (info, lease) in leases {
                let hold = ObjectOperation.setOmap(entries: [KeyValue(ImageNaming.hold, lease.value)])
                let snapshot = try await addSnapshotToHeader(name(lease), info, lease, with: holding ? [hold] : [])
                made.append(TakenSnapshot(info: info, lease: lease, snapshot: snapshot))
            }
            made = try await concurrently(made) { taken async throws(RBDError) in
                var taken = taken
                taken.silent = try await notifyOpeners(
                    of: taken.info, for: taken.lease, nil,
                    undone: holding
                        ? "the snapshot of the group was not made"
                        : "no snapshot of '\(shown(taken.info.name))' was made")
                return taken
            }
            // The wrapping subtraction also fails the check if the clock was set back.
            guard !holding || now().seconds &- began.seconds < UInt32(ImageLimits.groupSnapshotMilliseconds / 1000)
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
            do throws(RBDError) { try await end(lease, info.name) } catch { failure = failure ?? error }
        }
        _ = await concurrently(leases.map { $0.info }) { info async -> Void in
            _ = try? await notifyHeaderChanged(of: info)
        }
        guard let failure else { return }
        for taken in made { try? await deleteSnapshot(taken.snapshot, taken.info) }
        throw failure
    }
}
