import Protocol
import RADOS
import Wire

/// Clients that lost an image to another client, and do not get it back by reconnecting, see `OwnershipRecords`.
public struct BarredClients: Hashable, Sendable {
    /// The host and addresses of the gateway through which the clients use the image. For clients on another machine, it
    /// begins with their address and `at`. For a block device, it is `device` and an id.
    public var gateway: String
    /// When the bar ends if they stay disconnected; nil while they are connected.
    public var until: Timestamp?
    /// True for a block device, which stays barred until it is mapped again.
    public var isDevice: Bool { Seat.isDevice(gateway) }
}

extension Images {
    /// The clients that are barred from writing to an image. They can still read it.
    public func barred(from info: ImageInfo) async throws(RBDError) -> [BarredClients] {
        guard let owner = info.header.owner, !owner.isShared else { return [] }
        let (prefix, now) = (ImageNaming.displacedPrefix, UInt64(store.now().seconds))
        let marks = try await store.entries(
            of: info.headerObject, prefix: prefix, "image '\(store.displayName(info.name))'"
        ) {
            entry throws(WireError) -> (seat: String, leftAt: UInt64) in
            var value = ByteReader(entry.value)
            return (String(entry.key[prefix.count..<entry.key.count]), try value.readU64())
        }
        return marks.compactMap { mark in
            let end = mark.leftAt + OwnershipLimits.returnSeconds
            guard mark.seat != owner.seat, mark.leftAt == 0 || now < end else { return nil }
            return BarredClients(
                gateway: Seat.displayName(mark.seat),
                until: mark.leftAt == 0 ? nil : Timestamp(seconds: UInt32(clamping: end), nanoseconds: 0))
        }
    }
}
