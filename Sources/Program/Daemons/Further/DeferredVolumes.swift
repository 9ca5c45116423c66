import CSIVolumes
import GRPC
import Synchronization
import Tasks

/// The volumes of a cluster that may not be connected yet. Until it is, a call waits for a while, and then fails.
final class DeferredVolumes: VolumeAccess {
    private let connected = Mutex<ClusterVolumes?>(nil)

    func connect(to volumes: ClusterVolumes) { connected.withLock { $0 = volumes } }

    private var volumes: ClusterVolumes {
        get async throws {
            let poller = Poller(every: .milliseconds(50), timeout: .seconds(60))
            repeat {
                if let volumes = connected.withLock({ $0 }) { return volumes }
            } while await poller.next()
            throw RPCError(.unavailable, "no monitor has answered this node yet: check the cluster and the network")
        }
    }

    func attached(_ id: VolumeID, as attachment: UInt64) async throws -> AttachedVolume? {
        try await volumes.attached(id, as: attachment)
    }

    func size(of id: VolumeID) async throws -> UInt64 { try await volumes.size(of: id) }

    func beginFormatting(_ id: VolumeID, as attachment: UInt64) async throws -> Bool {
        try await volumes.beginFormatting(id, as: attachment)
    }

    func markUsed(_ id: VolumeID, as attachment: UInt64) async throws { try await volumes.markUsed(id, as: attachment) }

    func markReplayed(_ id: VolumeID, as attachment: UInt64) async throws {
        try await volumes.markReplayed(id, as: attachment)
    }

    func fullPool(of id: VolumeID) async throws -> FullPool? { try await volumes.fullPool(of: id) }
}
