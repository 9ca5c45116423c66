import CSIVolumes
import GRPC
import KernelMapping
import RBD
import Tasks

/// Keeps a full pool from blocking the start and the end of pods. Their writes may use a reserve. Beyond it, the device
/// is aborted, which is like a power cut: what was synced stays.
struct SpaceWatch: Sendable {
    let host: NodeHost
    let id: VolumeID

    /// Runs a step that waits for the writes of devices, and returns its result, and whether a device was aborted.
    /// Devices that other pods use must not be aborted.
    func perform(on devices: [MappedDevice], mayAbort: Bool, _ step: () async throws -> Void) async
        -> (result: Result<Void, any Error>, wasAborted: Bool)
    {
        await withTaskGroup(of: Bool.self) { watchers in
            for device in devices where !device.isReadOnly {
                watchers.addTask { await watch(device, mayAbort: mayAbort) }
            }
            var result = Result<Void, any Error>.success(())
            do { try await step() } catch { result = .failure(error) }
            watchers.cancelAll()
            return (result, await watchers.contains(true))
        }
    }

    private func watch(_ device: MappedDevice, mayAbort: Bool) async -> Bool {
        while await host.devices.waitUntilShortOfSpace(device) {
            guard await openReserve(of: device) == false, mayAbort, !Task.isCancelled else { continue }
            if (try? await host.devices.abort(device)) != nil { return true }
        }
        return false
    }

    /// False if the device gets no reserve; nil if that is unknown, or the pool has space again.
    @discardableResult
    func openReserve(of device: MappedDevice) async -> Bool? {
        guard let pool = await fullPool() else { return nil }
        return pool.hasReserve ? await host.devices.openReserve(of: device) : false
    }

    /// Nil also if the monitors do not answer.
    func fullPool() async -> FullPool? {
        let answer = try? await withTimeout(NodeLimits.statisticsTimeout, then: .abandon) {
            try await host.volumes.fullPool(of: id)
        }
        return answer ?? nil
    }
}
