import CSIVolumes
import GRPC
import KernelMapping

/// Binds a staged file system, or the file of a device, to the path of a pod.
struct VolumePublisher: Sendable {
    let host: NodeHost

    /// With `isExclusive`, the volume may have no other target.
    func publish(_ staging: Staging, at target: String, isReadOnly: Bool, isExclusive: Bool) async throws {
        try host.find(staging.id).requireNotTaken(target)
        // The kubelet does not stage a volume again whose mount was lost, or whose attachment was replaced. The pod
        // would get an empty directory or a dead device.
        let stager = VolumeStager(host: host)
        let (volume, staged) = try await stager.prepare(staging)
        let flags = staging.flags.readOnly(if: isReadOnly || staged.isReadOnly)
        let local = try host.find(staging.id)
        let published = local.mounts(of: local.devices(of: staging.attachment)).filter { $0.path != staging.path }
        if let known = published.last(where: { $0.path == target }) {
            guard known.isReadOnly != flags.isReadOnly else { return }
            throw RPCError(
                .alreadyExists,
                "volume \(staging.id) is \(known.isReadOnly ? "read-only" : "writable") at \(target): unpublish it first"
            )
        }
        if isExclusive, let other = published.first {
            throw RPCError(
                .failedPrecondition, "volume \(staging.id) allows one pod, and is at \(other.path): unpublish it first")
        }
        if local.isMountPoint(target) { try await host.mounts.unmount(target) }
        // A read-only mount of a device's file does not prevent writes, so readers get a read-only device.
        let isRaw = staging.use.fileSystem == nil
        let source =
            isRaw ? try await stager.device(for: staging, volume, isReadOnly: flags.isReadOnly).path : staging.path
        try await host.mounts.createMountPoint(target, isDirectory: !isRaw)
        do { try await host.mounts.bind(source, to: target, flags) } catch {
            try? await host.mounts.removeMountPoint(target)
            throw error
        }
        // The kubelet may change the owners of all files, and the pod may delete some to free space.
        if !flags.isReadOnly { await SpaceWatch(host: host, id: staging.id).openReserve(of: staged) }
    }

    func unpublish(_ id: VolumeID, at target: String) async throws {
        let local = try host.find(id)
        guard !local.isTaken(target) else { return }
        if local.isMountPoint(target) { try await unmount(target, of: id, local) }
        try await host.mounts.removeMountPoint(target)
    }

    /// A process that waits for its writes keeps the target busy.
    private func unmount(_ target: String, of id: VolumeID, _ local: LocalVolume) async throws {
        guard let (mount, device) = local.mount(at: target) else { return try await host.mounts.unmount(target) }
        // A file system is also mounted at its staging path.
        let isLastPod = local.mounts(of: [device]).count == (mount.fileSystem == nil ? 1 : 2)
        let end = await SpaceWatch(host: host, id: id).perform(on: [device], mayAbort: isLastPod) {
            try await host.mounts.unmount(target)
        }
        if end.wasAborted {
            try await VolumeUnstager(host: host).unmount([device], of: id)
        } else {
            try end.result.get()
        }
    }
}
