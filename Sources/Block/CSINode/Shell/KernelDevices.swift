import CSIVolumes
import GRPC
import Glibc
import KernelMapping
import RBD
import Tasks

/// The devices of the kernel's nbd driver, as `rbd device` maps them.
struct KernelDevices: NodeDevices {
    let gateways: GatewayList
    private let table = DeviceTable()

    func all() -> [MappedDevice] { table.devices() }

    func map(_ id: VolumeID, named spec: ImageSpec, attachment: UInt64, isReadOnly: Bool) async throws -> MappedDevice {
        let device = try await perform {
            var options = DeviceMapper.Options()
            (options.cookie, options.attachment) = (id.identity.description, attachment)
            (options.isReadOnly, options.waitsForSpace) = (isReadOnly, true)
            return try DeviceMapper().map(spec.description, at: gateways, options)
        }
        guard device.isReadOnly == isReadOnly else {
            try await abort(device)
            throw RPCError(
                .failedPrecondition, "the gateway serves '\(spec)' read-only: if it is a mirror's copy, promote it")
        }
        return device
    }

    func unmap(_ device: MappedDevice) async throws {
        try await perform {
            let poller = Poller(every: NodeLimits.pollInterval, timeout: NodeLimits.busyTimeout)
            while table.current(device) != nil, let user = DeviceUsers.user(of: device.number) {
                if poller.blockUntilNextAttempt() { continue }
                throw RPCError(.failedPrecondition, "\(device.path) is in use: it is \(user). End that first")
            }
            if table.current(device) != nil { try DeviceMapper.unmap(device, isForced: true) }
            // The next staging must not find a device that is about to disappear.
            while table.current(device) != nil {
                if poller.blockUntilNextAttempt() { continue }
                throw RPCError(.unavailable, "\(device.path) is disconnected, but still open: end its user")
            }
        }
    }

    func abort(_ device: MappedDevice) async throws {
        try await perform { try DeviceMapper.unmap(device, isForced: true) }
    }

    func state(of device: MappedDevice, timeout: Duration) async -> DeviceState {
        do {
            let export = try await onOwnThread {
                try DeviceMapper.describe(device, milliseconds: Int(timeout / .milliseconds(1)))
            }
            return export.isDetached ? .detached : export.waitsForSpace ? .waitingForSpace : .served
        } catch {
            return .waiting(reason: "\(error)")
        }
    }

    func waitUntilShortOfSpace(_ device: MappedDevice) async -> Bool {
        while (try? await Task.sleep(for: NodeLimits.spaceInterval)) != nil {
            if await state(of: device, timeout: NodeLimits.statisticsTimeout) == .waitingForSpace { return true }
        }
        return false
    }

    func openReserve(of device: MappedDevice) async -> Bool? {
        var asking = device
        asking.backend.claim?.opensReserve = true
        let milliseconds = Int(NodeLimits.statisticsTimeout / .milliseconds(1))
        let export = try? await onOwnThread { [asking] in try DeviceMapper.describe(asking, milliseconds: milliseconds)
        }
        return export.flatMap { $0.hasReserve || $0.waitsForSpace ? $0.hasReserve : nil }
    }

    func usedByKilledProcesses() async -> [MappedDevice] {
        let numbers = Set(
            ((try? await onOwnThread { MountEntry.ofKilledProcesses() }) ?? []).compactMap { NodeMount($0).device })
        return numbers.isEmpty ? [] : all().filter { numbers.contains($0.number) }
    }

    func waitForSize(_ size: UInt64, of device: MappedDevice) async throws {
        let poller = Poller(every: NodeLimits.pollInterval, timeout: NodeLimits.resizeTimeout)
        // A device has whole sectors.
        while (table.current(device)?.size ?? 0) / 512 < size / 512 {
            if await poller.next() { continue }
            throw RPCError(
                .unavailable,
                "\(device.path) has not grown to \(size) bytes: check that the gateway and `nacre rbd device keep` run")
        }
    }

    private func perform<Output: Sendable>(_ work: @escaping @Sendable () throws -> Output) async throws -> Output {
        do { return try await onOwnThread(work) } catch let error as MappingError { throw RPCError(error) }
    }
}
