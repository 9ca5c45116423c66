import CSIController
import CSIVolumes
import CSIWire
import GRPC
import RBD

/// The volumes of a controller.
package struct ControlledVolumes: SupervisedVolumes {
    private let controller: VolumeController
    private let cluster: any VolumeCluster

    package init(_ controller: VolumeController, in cluster: any VolumeCluster) {
        (self.controller, self.cluster) = (controller, cluster)
    }

    package func fence(_ id: VolumeID, on node: String) async throws {
        try await controller.unpublishVolume(ControllerUnpublishVolumeRequest(volumeID: "\(id)", nodeID: node))
    }

    package func hasFullPools() async throws -> Bool { try await !cluster.fullPools().isEmpty }

    package func fullPools(of ids: [VolumeID]) async throws -> [VolumeID: FullPool] {
        let pools = try await cluster.fullPools()
        var found: [VolumeID: FullPool] = [:]
        for id in Set(ids) {
            // A volume whose image is gone must not keep the others waiting.
            if let pool = try? await VolumeFinder(cluster).dataPool(of: id) { found[id] = pools[pool] }
        }
        return found
    }

    package func record(_ claim: VolumeClaim, of id: VolumeID) async throws {
        try await controller.record(claim, of: id)
    }
}
