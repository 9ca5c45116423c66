import Protocol
import RADOS
import Storage
import Wire

/// The displaced devices that all their users have closed since, so that their kernels have dropped their caches.
///
/// Each may take the image over once, like a new device. Only its later connections may, because a request of an earlier
/// one could still wait in a gateway.
package struct RenewedDevices: Hashable, Sendable, WireRecord {
    static let key = Bytes("nacre_renewed_devices")
    private static let limit = 64

    /// For each device, the connection that has reported it as closed.
    private var reports: [DeviceConnection] = []

    init() {}

    package init(fields: inout Fields<Self>) throws(WireError) {
        try fields.versioned("renewed devices of an image")
        reports = try fields.next(\.reports, atMost: Self.limit)
    }

    func admit(_ connection: DeviceConnection) -> Bool { reports.contains(where: connection.replaces) }

    mutating func remove(_ device: UInt64) { reports.removeAll { $0.device == device } }

    /// True if the device has written before, but not last, and was not renewed since. With `renews`, it is renewed then.
    package static func isDisplaced(
        _ connection: DeviceConnection, from info: ImageInfo, in store: ImageStore, renews: Bool
    )
        async throws(RBDError) -> Bool
    {
        let keys = [ImageNaming.devices, ImageNaming.lastDevice, key]
        let (isDisplaced, stored, known) = try await store.query(
            [.getOmap(keys: keys)], on: info.headerObject, info.name, "its devices"
        ) {
            outputs -> (Bool, [Bytes: Bytes], RenewedDevices) in
            let entries = try [KeyValue](decoding: outputs.first ?? .empty, atMost: keys.count)
            let stored = Dictionary(entries.map { ($0.key, $0.value) }) { $1 }
            let known = try stored[key].map(RenewedDevices.init(decoding:)) ?? RenewedDevices()
            let isDisplaced =
                try stored[ImageNaming.devices].map(DeviceHistory.init(decoding:))?.contains(connection.device) == true
                && stored[ImageNaming.lastDevice].map(DeviceConnection.init(decoding:))?.device != connection.device
            return (isDisplaced && !known.reports.contains { $0.device == connection.device }, stored, known)
        }
        guard isDisplaced, renews else { return isDisplaced }
        var renewed = known
        renewed.reports = known.reports.suffix(limit - 1) + [connection]
        let steps = keys.map { ObjectOperation.compareOmap(key: $0, expected: stored[$0]) }
        return try await !store.performGuarded(
            steps + [.setOmap(entries: [KeyValue(key, renewed.encoded)])], on: info.headerObject, info.name)
    }
}
