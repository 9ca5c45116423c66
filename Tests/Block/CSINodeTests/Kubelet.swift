import CSINode
import CSIWire
import GRPC

/// Sends each call to a new driver.
struct Kubelet {
    static let kinds = ["ext4", "xfs", "block"]

    let node = FakeNode()
    var kind = "ext4"
    var mode = AccessMode.singleNodeMultiWriter
    var attachment = 1
    var flags: [String] = []
    var attributes: [String: String] = [:]

    private var context: [String: String] { ["attachment": "\(attachment)"] }
    private var capability: VolumeCapability {
        VolumeCapability(
            accessType: kind == "block" ? .block : .mount(MountOptions(fsType: kind, flags: flags)), accessMode: mode)
    }

    func stage(at path: String = "/stage") async throws {
        try await node.service.stageVolume(
            .init(
                volumeID: FakeNode.id, publishContext: context, stagingPath: path, capability: capability,
                volumeContext: attributes))
    }

    func publish(at path: String = "/pod", isReadOnly: Bool = false) async throws {
        try await node.service.publishVolume(
            .init(
                volumeID: FakeNode.id, publishContext: context, stagingPath: "/stage", targetPath: path,
                capability: capability, isReadOnly: isReadOnly))
    }

    func unpublish(at path: String = "/pod") async throws {
        try await node.service.unpublishVolume(.init(volumeID: FakeNode.id, targetPath: path))
    }

    func unstage() async throws {
        try await node.service.unstageVolume(.init(volumeID: FakeNode.id, stagingPath: "/stage"))
    }

    func expand(to size: Int64, at path: String = "/pod") async throws -> Int64 {
        try await node.service.expandVolume(
            .init(
                volumeID: FakeNode.id, volumePath: path, capacityRange: CapacityRange(requiredBytes: size),
                stagingPath: "/stage"))
    }

    func stats(at path: String = "/pod") async throws -> NodeGetVolumeStatsResponse {
        try await node.service.volumeStats(.init(volumeID: FakeNode.id, volumePath: path))
    }

    var isClean: Bool { node.state.devices.isEmpty && node.state.mounts.isEmpty && node.state.mountPoints.isEmpty }
}

/// The status of a call; nil for success.
func status<Output>(_ call: () async throws -> Output) async -> RPCError.Code? {
    do { _ = try await call() } catch { return (error as? RPCError)?.code ?? .unknown }
    return nil
}
