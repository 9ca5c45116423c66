import NBD
import RBD
import Wire

/// The connections that count as one writer of an image. They share a session, and displace those of other writers.
package struct Writer: Hashable, Sendable {
    /// See `Seat`.
    package private(set) var seat: String
    package let attachment: UInt64?
    /// Each connection of a device counts as a separate writer, so that its takeover fences the writes of the device's
    /// earlier connections.
    package private(set) var connection: DeviceConnection?
    /// The same for a shared image.
    var sharedDevice: DeviceConnection?
    /// The address of a client on another machine.
    private var machine: String?

    /// The addresses from which clients on the gateway's host connect.
    private static let ownAddresses = ["127.0.0.1", "::1"]

    /// Determines the writer for a connection from `peer`. `gateway` is the user that represents the clients on the
    /// gateway's host. `isShared` is true if clients do not displace each other. The cluster's `level` decides
    /// what the image's header may say about devices.
    package init(
        _ options: ExportName.Options, from peer: String, at gateway: ImageUser, isShared: Bool,
        level: FormatLevel
    ) {
        (seat, attachment) = (gateway.seat, options.attachment)
        guard !isShared, gateway.rule == .alone else {
            // One session keeps the requests of all other clients in order.
            if level.supports(.sharedDeviceSessions) { sharedDevice = options.connection }
            return
        }
        if let connection = options.connection {
            seat = Seat.device(connection.device)
            if level.supports(.numberedConnections) { self.connection = connection }
        } else if attachment != nil {
            // All clients with the same attachment count as one writer, regardless of their addresses.
        } else if let client = options.client {
            seat = client
        } else if !gateway.yields, let address = PeerName.address(in: peer), !Self.ownAddresses.contains(address) {
            // A gateway that refuses takeovers admits one connection, which may come back from another address.
            machine = address
            if !seat.isEmpty { seat = Seat.machine(address, at: seat) }
        }
    }

    /// The user that opens the image for this writer.
    package func user(at gateway: ImageUser, peer: String) -> ImageUser {
        var user = gateway
        (user.peer, user.seat, user.connection, user.reopens) = (peer, seat, connection, true)
        (user.attachment, user.sharedDevice) = (attachment, sharedDevice)
        return user
    }
}
