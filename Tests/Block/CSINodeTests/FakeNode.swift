import CSINode
import CSIVolumes
import CSIWire
import GRPC
import KernelMapping
import RBD
import Synchronization
import Testing

/// One volume and the kernel of one node. It records an issue for each step that could lose data.
final class FakeNode: Sendable {
    enum Content: Hashable {
        case empty, halfFormatted, foreign
        case fileSystem(VolumeFileSystem, size: UInt64)
    }

    struct State: Equatable {
        var exists = true
        var size: UInt64 = 1 << 30
        var isMarked = true
        var formatter: UInt64?
        /// Whether each attachment is read-only.
        var attachments: [UInt64: Bool] = [1: false]
        var content = Content.empty
        var hasErrors = false
        var hasGateway = true
        /// True if synced files are only in the journal.
        var needsReplay = false
        /// The attachment that may write only to replay the journal.
        var replayer: UInt64?
        /// True if another mount namespace has a copy of the staged mount.
        var hasMountCopy = false
        var fullPool: FullPool?
        /// How many steps can still write to the full pool.
        var reserve = 0
        var isReserveOpen = false
        var hasKilledProcess = false
        /// True while a step waits for space.
        var isBlocked = false

        /// True while the `mkfs` of an interrupted call runs on.
        var isToolRunning = false
        var devices: [MappedDevice] = []
        var aborted: Set<UInt32> = []
        var mounts: [NodeMount] = []
        var mountPoints: Set<String> = []
    }

    /// Lets a number of steps pass. Then one step fails, or all do, as if the driver had died.
    struct Fault {
        var steps: Int
        var isFatal: Bool
    }

    static let id = "00000000-0000-0000-0000-000000000000.1.abc"
    private let stored = Mutex(State())
    let fault = Mutex<Fault?>(nil)

    var state: State {
        get { stored.withLock { $0 } }
        set { stored.withLock { $0 = newValue } }
    }

    /// Changes the state while a call runs.
    func change(_ body: (inout State) -> Void) { stored.withLock { body(&$0) } }

    /// A new driver.
    var service: VolumeNode {
        VolumeNode(name: "a", host: NodeHost(volumes: self, devices: self, mounts: self, tools: self))
    }

    /// A fault strikes before the step, or between the step and its result.
    private func step<Output>(_ body: (inout State) throws -> Output) throws -> Output {
        try strike()
        let output = try stored.withLock { try body(&$0) }
        try strike()
        return output
    }

    /// Waits like a write to a full pool. False if the device was aborted.
    @discardableResult private func write(to device: UInt32) async -> Bool {
        while true {
            let result: Bool? = stored.withLock { now in
                now.isBlocked = false
                if now.aborted.contains(device) || !now.devices.contains(where: { $0.number == device }) {
                    return false
                }
                if now.fullPool == nil { return true }
                if now.isReserveOpen, now.reserve > 0 {
                    now.reserve -= 1
                    return true
                }
                now.isBlocked = true
                return nil
            }
            if let result { return result }
            await Task.yield()
        }
    }

    private func strike() throws {
        try fault.withLock { fault in
            fault?.steps -= 1
            if let fault, fault.isFatal ? fault.steps < 0 : fault.steps == -1 { throw RPCError(.internal, "fault") }
        }
    }

    static func device(_ number: UInt32, of identity: String = id, attachment: UInt64?, isReadOnly: Bool = false)
        -> MappedDevice
    {
        var claim = DeviceClaim(device: 1, attachment: attachment)
        claim.isReadOnly = isReadOnly
        let backend = BackendIdentifier(
            identity: identity, gateways: GatewayList(.service), export: "rbd/a", claim: claim)
        return MappedDevice(number: number, backend: backend, process: 1, size: 0, isReadOnly: isReadOnly)
    }
}

extension FakeNode: VolumeAccess {
    func attached(_ id: VolumeID, as attachment: UInt64) throws -> AttachedVolume? {
        let (now, spec) = (try step { $0 }, try ImageSpec(parsing: "rbd/a"))
        guard now.exists else { throw RPCError(.notFound, "deleted") }
        return now.attachments[attachment].map {
            var volume = AttachedVolume(spec: spec, size: now.size, isReadOnly: $0, isUnformatted: now.isMarked)
            volume.mustReplay = now.replayer == attachment
            return volume
        }
    }

    func fullPool(of id: VolumeID) -> FullPool? { state.fullPool }

    func markReplayed(_ id: VolumeID, as attachment: UInt64) throws {
        try step { now in
            if now.needsReplay || !now.devices.isEmpty { Issue.record("the replay is not complete") }
            (now.replayer, now.attachments[attachment]) = (nil, true)
        }
    }

    func size(of id: VolumeID) throws -> UInt64 { try step { $0.size } }

    func beginFormatting(_ id: VolumeID, as attachment: UInt64) throws -> Bool {
        try step {
            $0.formatter = attachment
            return $0.isMarked
        }
    }

    func markUsed(_ id: VolumeID, as attachment: UInt64) throws {
        try step { now in
            if now.isToolRunning { Issue.record("mkfs still runs") }
            now.isMarked = false
        }
    }
}

extension FakeNode: NodeDevices {
    func all() -> [MappedDevice] { state.devices }

    func map(_ id: VolumeID, named spec: ImageSpec, attachment: UInt64, isReadOnly: Bool) throws -> MappedDevice {
        try step { now in
            var number: UInt32 = 0
            while now.devices.map(\.number).contains(number) { number += 1 }
            var device = Self.device(number, attachment: attachment, isReadOnly: isReadOnly)
            device.size = now.size
            now.devices.append(device)
            return device
        }
    }

    func unmap(_ device: MappedDevice) throws {
        try step { now in
            if now.mounts.contains(where: { $0.device == device.number }) { Issue.record("the device is mounted") }
            if now.hasMountCopy { throw RPCError(.failedPrecondition, "it is mounted") }
            now.devices.removeAll { $0.number == device.number }
        }
    }

    func abort(_ device: MappedDevice) throws {
        try step { now in
            let hasNoSpace = now.fullPool.map { !$0.hasReserve || now.reserve == 0 } == true
            if now.attachments[device.backend.claim?.attachment ?? 0] != nil, !hasNoSpace {
                Issue.record("writes are lost")
            }
            if now.mounts.contains(where: { $0.device == device.number }) {
                now.aborted.insert(device.number)
            } else {
                now.devices.removeAll { $0.number == device.number }
            }
        }
    }

    func state(of device: MappedDevice, timeout: Duration) -> DeviceState {
        guard state.hasGateway, state.exists else { return .waiting(reason: "no answer") }
        guard state.attachments[device.backend.claim?.attachment ?? 0] != nil else { return .detached }
        return state.isBlocked ? .waitingForSpace : .served
    }

    func waitUntilShortOfSpace(_ device: MappedDevice) async -> Bool {
        repeat { await Task.yield() } while !state.isBlocked && !Task.isCancelled
        return !Task.isCancelled
    }

    func openReserve(of device: MappedDevice) -> Bool? {
        stored.withLock { now in
            now.isReserveOpen = true
            return now.reserve > 0 ? true : now.isBlocked ? false : nil
        }
    }

    func usedByKilledProcesses() -> [MappedDevice] { state.hasKilledProcess ? state.devices : [] }

    func waitForSize(_ size: UInt64, of device: MappedDevice) throws {
        try step { now in
            for index in now.devices.indices where now.devices[index] == device { now.devices[index].size = size }
        }
    }
}

extension FakeNode: NodeTools {
    func fileSystem(on device: MappedDevice) throws -> VolumeFileSystem? {
        try step { if case .fileSystem(let type, _) = $0.content { type } else { nil } }
    }

    func growthFailure(of device: MappedDevice) -> String? { nil }

    func format(_ device: MappedDevice, _ command: FormatCommand) async throws {
        guard await write(to: device.number) else { throw RPCError(.internal, "I/O error") }
        guard !command.words.contains("-n") else { return }
        #expect(state.isMarked && state.formatter == device.backend.claim?.attachment)
        try step { ($0.content, $0.isToolRunning) = (.halfFormatted, true) }
        try step { ($0.content, $0.isToolRunning) = (.fileSystem(command.type, size: device.size), false) }
    }

    func grow(_ type: VolumeFileSystem, on device: MappedDevice, mountedAt path: String) throws {
        #expect(
            state.mounts.contains(NodeMount(path: path, device: device.number, fileSystem: type, isReadOnly: false)))
        guard !state.hasErrors else { throw RPCError(.internal, "permission denied") }
        let size = try #require(state.devices.first { $0.number == device.number }).size
        try step { $0.content = .fileSystem(type, size: size) }
    }

    func waitUntilIdle(_ device: MappedDevice) throws { try step { $0.isToolRunning = false } }
}

extension FakeNode: NodeMounts {
    func resolve(_ path: String) -> String { path }
    func all() throws -> [NodeMount] { state.mounts }

    func mount(_ device: MappedDevice, as type: VolumeFileSystem, at path: String, _ flags: MountFlags) async throws {
        #expect(!state.isMarked && (flags.isReadOnly || !device.isReadOnly))
        #expect(!flags.data(for: type).contains("norecovery"))
        if !device.isReadOnly, await !write(to: device.number) { throw RPCError(.internal, "I/O error") }
        try step {
            guard case .fileSystem(type, _) = $0.content else { throw RPCError(.failedPrecondition, "no file system") }
            if $0.needsReplay, device.isReadOnly { throw RPCError(.failedPrecondition, "it must be replayed") }
            $0.needsReplay = false
            $0.mounts.append(
                NodeMount(path: path, device: device.number, fileSystem: type, isReadOnly: flags.isReadOnly))
        }
    }

    func bind(_ source: String, to path: String, _ flags: MountFlags) throws {
        #expect(state.mountPoints.contains(path) && (flags.isReadOnly || !state.isMarked))
        let staged = state.mounts.last { $0.path == source }
        let device = try #require(staged?.device ?? DeviceTable.number(of: source))
        let mount = NodeMount(path: path, device: device, fileSystem: staged?.fileSystem, isReadOnly: flags.isReadOnly)
        try step { $0.mounts.append(mount) }
    }

    func unmountCopies(at path: String) throws { try step { $0.hasMountCopy = false } }

    func unmount(_ path: String) async throws {
        let index = try #require(state.mounts.lastIndex { $0.path == path })
        if let device = state.mounts[index].device, !state.mounts[index].isReadOnly { await write(to: device) }
        try step { now in
            let mount = now.mounts.remove(at: index)
            guard let device = mount.device, !now.mounts.contains(where: { $0.device == device }) else { return }
            if now.aborted.remove(device) != nil {
                now.devices.removeAll { $0.number == device }
            } else if mount.fileSystem != nil, !now.hasGateway || !now.exists {
                Issue.record("unmounting hangs")
            }
        }
    }

    func createMountPoint(_ path: String, isDirectory: Bool) throws { try step { _ = $0.mountPoints.insert(path) } }

    func removeMountPoint(_ path: String) throws {
        guard !state.mounts.contains(where: { $0.path == path }) else { throw RPCError(.internal, "busy") }
        try step { _ = $0.mountPoints.remove(path) }
    }

    func statistics(of device: MappedDevice, mountedAt path: String) -> FileSystemStatistics {
        state.hasErrors
            ? FileSystemStatistics(fault: .errors)
            : FileSystemStatistics(usage: [VolumeUsage(unit: .inodes, total: 7)])
    }
}
