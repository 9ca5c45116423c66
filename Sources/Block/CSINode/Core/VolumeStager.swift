import CSIVolumes
import GRPC
import KernelMapping

/// Gives a volume its device, and mounts its file system at the staging path. A raw volume has only the device.
///
/// Only the mark in the header decides whether a volume is formatted, never its content. The mark is cleared after
/// `mkfs` and before the first mount, so a volume that still has it has no data.
struct VolumeStager: Sendable {
    let host: NodeHost

    /// After these errors, the kubelet assumes that the volume may be staged, and unstages it later.
    private static let uncertainCodes: Set<RPCError.Code> = [.unavailable, .aborted]

    func stage(_ staging: Staging) async throws {
        do {
            let (_, device) = try await prepare(staging)
            try await grow(on: device, staging)
        } catch let failure as RPCError
            where failure.code != .alreadyExists && !Self.uncertainCodes.contains(failure.code)
        {
            do {
                try await VolumeUnstager(host: host).unstage(staging.id, at: staging.path, upTo: staging.attachment)
            } catch {
                throw RPCError(.unavailable, failure.message)
            }
            throw failure
        }
    }

    /// A clone may be larger than its source. If it cannot grow, its data stays available, and its condition tells.
    private func grow(on device: MappedDevice, _ staging: Staging) async throws {
        let local = try host.find(staging.id)
        guard let mount = local.mount(at: staging.path)?.mount, let type = mount.fileSystem, !mount.isReadOnly else {
            return
        }
        try await start(device, staging, mayAbort: local.mounts(of: [device]).count == 1) {
            try? await host.tools.grow(type, on: device, mountedAt: staging.path)
        }
    }

    /// Takes the steps that are missing until the volume can be published.
    func prepare(_ staging: Staging) async throws -> (volume: AttachedVolume, device: MappedDevice) {
        let (id, attachment) = (staging.id, staging.attachment)
        guard let volume = try await host.volumes.attached(id, as: attachment) else {
            throw RPCError(
                .failedPrecondition, "volume \(id) has no attachment \(attachment): attach it to this node again")
        }
        let isReadOnly = volume.isReadOnly || volume.mustReplay || staging.use.isReadOnly
        let flags = staging.flags.readOnly(if: isReadOnly)
        try requireCompatible(staging, flags)
        if volume.isUnformatted, isReadOnly, staging.use.fileSystem != nil {
            throw RPCError(.failedPrecondition, "volume \(id) has no file system yet: mount it for writing first")
        }
        if flags.skipsJournal, !isReadOnly {
            throw RPCError(
                .invalidArgument,
                "the mount options norecovery and noload lose data: remove them from the PersistentVolume and its class"
            )
        }
        try await dropFormerAttachments(staging)
        if volume.mustReplay { try await replayJournal(of: volume, staging) }
        if let staged = try host.find(id).mount(at: staging.path) { return (volume, staged.device) }
        let device = try await device(for: staging, volume, isReadOnly: isReadOnly)
        if volume.isUnformatted, !isReadOnly { try await beginUse(of: volume, on: device, staging) }
        try await mount(device, staging, flags)
        return (volume, device)
    }

    /// Mounts the file system that the volume has, whichever the call names.
    private func mount(_ device: MappedDevice, _ staging: Staging, _ flags: MountFlags) async throws {
        guard let wanted = staging.use.fileSystem else { return }
        let type = try await host.tools.fileSystem(on: device) ?? wanted
        try await start(device, staging) { try await host.mounts.mount(device, as: type, at: staging.path, flags) }
    }

    /// On a writable device, even a read-only mount replays the journal.
    private func replayJournal(of volume: AttachedVolume, _ staging: Staging) async throws {
        guard staging.use.fileSystem != nil else {
            throw RPCError(.failedPrecondition, "volume \(staging.id) was attached as a file system: attach it again")
        }
        let unstager = VolumeUnstager(host: host)
        try await unstager.unstage(staging.id, at: staging.path)
        let device = try await device(for: staging, volume, isReadOnly: false)
        try await mount(device, staging, staging.flags.readOnly(if: true))
        if try await unstager.unstage(staging.id, at: staging.path) { throw await noSpace(for: staging.id) }
        try await host.volumes.markReplayed(staging.id, as: staging.attachment)
    }

    /// Runs a step that writes to the device.
    private func start(
        _ device: MappedDevice, _ staging: Staging, mayAbort: Bool = true, _ step: () async throws -> Void
    )
        async throws
    {
        let end = await SpaceWatch(host: host, id: staging.id).perform(on: [device], mayAbort: mayAbort, step)
        guard end.wasAborted else { return try end.result.get() }
        try await VolumeUnstager(host: host).unmount([device], of: staging.id)
        throw await noSpace(for: staging.id)
    }

    private func noSpace(for id: VolumeID) async -> RPCError {
        let reason = await SpaceWatch(host: host, id: id).fullPool()?.reason ?? "its pool was full: try again"
        return RPCError(.resourceExhausted, "volume \(id) has no space to start, because \(reason)")
    }

    /// Finds or maps a device of the attachment.
    func device(for staging: Staging, _ volume: AttachedVolume, isReadOnly: Bool) async throws -> MappedDevice {
        let known = try host.find(staging.id).devices(of: staging.attachment)
        if let device = known.first(where: { $0.backend.claim?.isReadOnly == isReadOnly }) { return device }
        return try await host.devices.map(
            staging.id, named: volume.spec, attachment: staging.attachment, isReadOnly: isReadOnly)
    }

    private func requireCompatible(_ staging: Staging, _ flags: MountFlags) throws {
        let local = try host.find(staging.id)
        try local.requireNotTaken(staging.path)
        for mount in local.mounts(of: local.devices(of: staging.attachment))
        where (mount.fileSystem == nil) != (staging.use.fileSystem == nil)
            || mount.path == staging.path && mount.isReadOnly != flags.isReadOnly
        {
            throw RPCError(
                .alreadyExists, "volume \(staging.id) is at \(mount.path) with another capability: unstage it first")
        }
    }

    private func beginUse(of volume: AttachedVolume, on device: MappedDevice, _ staging: Staging) async throws {
        // The `mkfs` of a driver that was killed may still run.
        try await start(device, staging) { try await host.tools.waitUntilIdle(device) }
        if let type = staging.use.fileSystem, try await host.volumes.beginFormatting(staging.id, as: staging.attachment)
        {
            let command = FormatCommand(type, options: staging.formatOptions, isBlank: volume.isBlank)
            try await start(device, staging) { try await host.tools.format(device, command) }
            guard try await host.tools.fileSystem(on: device) == type else {
                throw RPCError(.invalidArgument, "mkfs has made no file system: correct the class's mkfsOptions")
            }
        }
        try await host.volumes.markUsed(staging.id, as: staging.attachment)
    }

    /// The devices of former attachments can never write again. Those that pods still have stay until the volume is
    /// unstaged.
    private func dropFormerAttachments(_ staging: Staging) async throws {
        let local = try host.find(staging.id)
        for device in local.devices where device.attachment != staging.attachment {
            let paths = local.mounts(of: [device]).map(\.path)
            if paths.contains(staging.path) { try await host.mounts.unmount(staging.path) }
            if paths.allSatisfy({ $0 == staging.path }) { try? await host.devices.unmap(device) }
        }
    }
}
