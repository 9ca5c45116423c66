import CSIVolumes
import CSIWire
import GRPC
import KernelMapping

/// The node service of CSI.
///
/// It stores nothing: each call reads the kernel's devices and mounts, and takes the steps that are missing. So a call
/// can be interrupted anywhere and repeated, and the driver can be replaced while its volumes are in use.
package struct VolumeNode: NodeService {
    package let info: NodeInfo
    private let host: NodeHost
    private let locks = CallLocks()

    package init(name: String, host: NodeHost) {
        info = NodeInfo(nodeID: name)
        self.host = host
    }

    package var capabilities: [NodeCapability] { NodeCapability.allCases }

    /// Lets processes end that were killed while they wait for a full pool. The kubelet sends no call before that.
    package func releaseKilledProcesses() async {
        for device in await host.devices.usedByKilledProcesses() {
            guard let id = VolumeID(of: device),
                await host.devices.state(of: device, timeout: NodeLimits.statisticsTimeout) == .waitingForSpace
            else { continue }
            await SpaceWatch(host: host, id: id).openReserve(of: device)
        }
    }

    /// Does the background work until the task is cancelled.
    package func run() async {
        while (try? await Task.sleep(for: NodeLimits.processScanInterval)) != nil { await releaseKilledProcesses() }
    }

    package func stageVolume(_ request: NodeStageVolumeRequest) async throws {
        let staging = try Staging(
            request.volumeID, at: try await resolve(request.stagingPath), request.capability,
            publishContext: request.publishContext, volumeContext: request.volumeContext)
        try await locks.with("\(staging.id)", staging.path) { try await VolumeStager(host: host).stage(staging) }
    }

    package func unstageVolume(_ request: NodeUnstageVolumeRequest) async throws {
        let (id, path) = (try VolumeID(existing: request.volumeID), try await resolve(request.stagingPath))
        _ = try await locks.with("\(id)", path) { try await VolumeUnstager(host: host).unstage(id, at: path) }
    }

    package func publishVolume(_ request: NodePublishVolumeRequest) async throws {
        guard !request.stagingPath.isEmpty else {
            throw RPCError(.failedPrecondition, "the staging path is missing: stage the volume, and give that path")
        }
        let staging = try Staging(
            request.volumeID, at: try await resolve(request.stagingPath), request.capability,
            publishContext: request.publishContext, volumeContext: request.volumeContext)
        let target = try await resolve(request.targetPath)
        guard target != staging.path else {
            throw RPCError(.invalidArgument, "the target \(target) is the staging path: give another one")
        }
        try await locks.with("\(staging.id)", staging.path, target) {
            try await VolumePublisher(host: host).publish(
                staging, at: target, isReadOnly: request.isReadOnly,
                isExclusive: request.capability.accessMode == .singleNodeSingleWriter)
        }
    }

    package func unpublishVolume(_ request: NodeUnpublishVolumeRequest) async throws {
        let (id, target) = (try VolumeID(existing: request.volumeID), try await resolve(request.targetPath))
        try await locks.with("\(id)", target) { try await VolumePublisher(host: host).unpublish(id, at: target) }
    }

    /// Avoids FAILED_PRECONDITION, after which the kubelet would not try again while a pod has the volume.
    package func expandVolume(_ request: NodeExpandVolumeRequest) async throws -> Int64 {
        let id = try VolumeID(existing: request.volumeID)
        _ = try request.capability.map { try VolumeUse($0) }
        // A growth that waits must not keep pods from starting or ending.
        return try await locks.with("the size of \(id)") {
            let (mount, device) = try await locate(id, at: request.volumePath, stagedAt: request.stagingPath)
            let (size, range) = (try await host.volumes.size(of: id), request.capacityRange)
            guard range.requiredBytes <= size, range.limitBytes == 0 || size <= range.limitBytes else {
                throw RPCError(
                    .outOfRange,
                    "volume \(id) has \(size) bytes: ask for that size, or call ControllerExpandVolume first")
            }
            let local = try host.find(id)
            for each in local.devices(of: device.attachment) { try await host.devices.waitForSize(size, of: each) }
            if let type = mount?.fileSystem {
                guard let writable = local.mounts(of: [device]).first(where: { !$0.isReadOnly }) else {
                    throw RPCError(.invalidArgument, "volume \(id) is read-only here: mount it for writing to grow it")
                }
                do { try await host.tools.grow(type, on: device, mountedAt: writable.path) } catch {
                    let fault = await host.mounts.statistics(of: device, mountedAt: writable.path).fault
                    throw fault.map { RPCError(.internal, $0.rawValue) } ?? error
                }
            }
            return Int64(clamping: size)
        }
    }

    /// Takes no lock and does not ask the cluster, so that it answers while other calls wait.
    package func volumeStats(_ request: NodeGetVolumeStatsRequest) async throws -> NodeGetVolumeStatsResponse {
        let id = try VolumeID(existing: request.volumeID)
        let (mount, device) = try await locate(id, at: request.volumePath, stagedAt: request.stagingPath)
        var statistics = FileSystemStatistics()
        if let mount, mount.fileSystem != nil {
            statistics = await host.mounts.statistics(of: device, mountedAt: mount.path)
        }
        let fault: String? =
            switch await host.devices.state(of: device, timeout: NodeLimits.statisticsTimeout) {
            case .served:
                statistics.fault?.rawValue
                    ?? host.tools.growthFailure(of: device).map { "the file system has not grown to its volume: \($0)" }
            case .waitingForSpace:
                "writes wait, because the pool is full or has reached its quota: delete data, or give it more space"
            case .detached: "the volume was detached from this node, so its writes fail: delete the pod"
            case .waiting(let reason): "\(device.path) waits for its gateway: \(reason)"
            }
        // The kubelet drops the condition of a response without usage.
        return NodeGetVolumeStatsResponse(
            usage: statistics.usage ?? [VolumeUsage(unit: .bytes, total: Int64(clamping: device.size))],
            condition: VolumeCondition(isAbnormal: fault != nil, message: fault ?? "the gateway serves \(device.path)"))
    }

    /// Finds a volume where it is staged or published. A raw volume has no mount at its staging path.
    private func locate(_ id: VolumeID, at path: String, stagedAt stagingPath: String) async throws
        -> (mount: NodeMount?, device: MappedDevice)
    {
        let local = try host.find(id)
        if let resolved = try? await resolve(path), let found = local.mount(at: resolved) { return found }
        guard path == stagingPath, local.mounts(of: local.devices).allSatisfy({ $0.fileSystem == nil }),
            let device = local.devices.max(by: { $0.attachment ?? 0 < $1.attachment ?? 0 })
        else { throw RPCError(.notFound, "volume \(id) is not at this path: give one where it is staged or published") }
        return (nil, device)
    }

    private func resolve(_ path: String) async throws -> String {
        guard path.hasPrefix("/"), path.utf8.count <= NodeLimits.pathBytes else {
            throw RPCError(
                .invalidArgument,
                "'\(path.prefix(80))' is not an absolute path of at most \(NodeLimits.pathBytes) bytes: give one")
        }
        return try await host.mounts.resolve(path)
    }
}
