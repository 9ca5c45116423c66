import CSIVolumes
import GRPC
import KernelMapping

/// Removes the staged mount of a volume, and its devices.
struct VolumeUnstager: Sendable {
    let host: NodeHost

    /// Concerns the attachments up to `last`. True if a device was aborted for lack of space.
    @discardableResult
    func unstage(_ id: VolumeID, at path: String, upTo last: UInt64 = .max) async throws -> Bool {
        let local = try host.find(id)
        let devices = local.devices.filter { $0.attachment ?? 0 <= last }
        // A mount of a device's file would lead to the next volume that gets this device.
        if let other = local.mounts(of: devices).first(where: { $0.path != path || local.isTaken(path) }) {
            throw RPCError(.failedPrecondition, "volume \(id) is still in use at \(other.path): unpublish it first")
        }
        var wasAborted = false
        for device in devices {
            let isAbandoned = try await isAbandoned(device, id)
            if isAbandoned { try await host.devices.abort(device) }
            let end = await SpaceWatch(host: host, id: id).perform(on: isAbandoned ? [] : [device], mayAbort: true) {
                for mount in local.mounts(of: [device]) { try await host.mounts.unmount(mount.path) }
                // A pod that has started meanwhile, with a directory of the host, has a copy of the mount.
                if try !host.find(id).isMountPoint(path) { try await host.mounts.unmountCopies(at: path) }
                if !isAbandoned { try await host.devices.unmap(device) }
            }
            if end.wasAborted { try await unmount([device], of: id) } else { try end.result.get() }
            wasAborted = wasAborted || end.wasAborted
        }
        return wasAborted
    }

    /// Removes all mounts of aborted devices, which then disappear. The next pod must not get them.
    func unmount(_ devices: [MappedDevice], of id: VolumeID) async throws {
        let local = try host.find(id)
        let remaining = local.devices.filter { device in devices.contains { $0.backend == device.backend } }
        for mount in local.mounts(of: remaining).reversed() {
            try await host.mounts.unmount(mount.path)
            if mount.fileSystem != nil { try await host.mounts.unmountCopies(at: mount.path) }
        }
        for device in remaining { try await host.devices.unmap(device) }
    }

    /// True if the device waits in vain, because its volume was detached or deleted. Throws if it waits with writes that
    /// may still succeed. In both cases, unmounting would block.
    private func isAbandoned(_ device: MappedDevice, _ id: VolumeID) async throws -> Bool {
        guard case .waiting(let reason) = await host.devices.state(of: device, timeout: NodeLimits.gatewayTimeout)
        else {
            return false
        }
        do {
            guard try await host.volumes.attached(id, as: device.attachment ?? 0) != nil else { return true }
        } catch let error as RPCError where error.code == .notFound {
            return true
        }
        throw RPCError(.unavailable, "\(device.path) waits for its gateway: \(reason)")
    }
}
