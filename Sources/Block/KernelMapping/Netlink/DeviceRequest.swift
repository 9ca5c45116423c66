import Wire

/// Requests to the nbd driver over generic netlink (`linux/nbd-netlink.h`).
package enum DeviceRequest: Hashable, Sendable {
    /// Serve a device through this connection: the one with this number, or any that is free.
    case connect(device: UInt32?, Connection)
    /// Replace a lost connection. The kernel ignores this if the device is still connected.
    case replaceConnection(device: UInt32, identifier: String, socket: Int32)
    /// Set the size of the device. This waits for requests in flight, so a lost connection must be replaced first.
    case resize(device: UInt32, identifier: String, size: UInt64)
    /// Disconnect the device: requests in progress fail.
    case disconnect(device: UInt32)

    /// How a device is served.
    package struct Connection: Hashable, Sendable {
        /// An open connection to the server, at the end of its handshake.
        package var socket: Int32
        /// The device's size in bytes.
        package var size: UInt64
        /// The transmission flags of the handshake.
        package var flags: UInt16
        /// The identifier that the kernel requires again before it accepts another connection.
        package var identifier: String
        /// How many seconds requests wait for another connection when this one ends.
        package var reattachSeconds: UInt64
        /// How many seconds a request may take before its connection is given up; nil for no limit.
        package var requestSeconds: UInt64?

        package init(
            socket: Int32, size: UInt64, flags: UInt16, identifier: String, reattachSeconds: UInt64,
            requestSeconds: UInt64? = nil
        ) {
            self.socket = socket
            self.size = size
            self.flags = flags
            self.identifier = identifier
            self.reattachSeconds = reattachSeconds
            self.requestSeconds = requestSeconds
        }
    }

    /// NBD_ATTR_…
    private enum Attribute {
        static let index: UInt16 = 1
        static let size: UInt16 = 2
        static let blockSize: UInt16 = 3
        static let timeout: UInt16 = 4
        static let serverFlags: UInt16 = 5
        static let sockets: UInt16 = 7
        static let deadConnectionTimeout: UInt16 = 8
        static let identifier: UInt16 = 10
    }

    /// The logical block size of virtual machines' disks, which their partition tables count in.
    private static let blockSize: UInt64 = 512
    /// NBD_CMD_LINK_DEAD
    private static let linkDead: UInt8 = 4

    /// Encodes the request for the driver with this netlink family id.
    package func message(family: UInt16) -> NetlinkMessage {
        func sockets(_ socket: Int32) -> NetlinkAttribute {
            NetlinkAttribute(
                Attribute.sockets, [NetlinkAttribute(1, [NetlinkAttribute(1, UInt32(bitPattern: socket))])])
        }
        switch self {
        case .connect(let device, let connection):
            var attributes = device.map { [NetlinkAttribute(Attribute.index, $0)] } ?? []
            attributes += [
                NetlinkAttribute(Attribute.size, connection.size),
                NetlinkAttribute(Attribute.blockSize, Self.blockSize),
                NetlinkAttribute(Attribute.serverFlags, UInt64(connection.flags)),
                NetlinkAttribute(Attribute.deadConnectionTimeout, connection.reattachSeconds),
                NetlinkAttribute(Attribute.identifier, connection.identifier),
            ]
            if let seconds = connection.requestSeconds {
                attributes.append(NetlinkAttribute(Attribute.timeout, seconds))
            }
            return NetlinkMessage(family: family, command: 1, attributes + [sockets(connection.socket)])
        case .replaceConnection(let device, let identifier, let socket):
            return NetlinkMessage(
                family: family, command: 3,
                [
                    NetlinkAttribute(Attribute.index, device), NetlinkAttribute(Attribute.identifier, identifier),
                    sockets(socket),
                ])
        case .resize(let device, let identifier, let size):
            return NetlinkMessage(
                family: family, command: 3,
                [
                    NetlinkAttribute(Attribute.index, device), NetlinkAttribute(Attribute.identifier, identifier),
                    NetlinkAttribute(Attribute.size, size),
                ])
        case .disconnect(let device):
            return NetlinkMessage(family: family, command: 2, [NetlinkAttribute(Attribute.index, device)])
        }
    }

    /// The device of a driver's message: the reply to `connect`, or the event that a connection has ended.
    package static func device(of message: NetlinkMessage) -> UInt32? {
        message.attributes.first { $0.type == Attribute.index }?.number
    }

    /// The device whose connection has ended, if that is what the message reports.
    package static func deviceWithoutConnection(_ message: NetlinkMessage) -> UInt32? {
        message.command == linkDead ? device(of: message) : nil
    }
}

/// A generic netlink family. The kernel assigns its id when it loads the driver.
package struct NetlinkFamily: Hashable, Sendable {
    /// The family id in messages.
    package var id: UInt16
    /// The ids of the family's multicast groups, by name.
    package var groups: [String: UInt32]

    /// The kernel's names for the nbd driver and its group for events.
    package static let nbd = "nbd"
    package static let nbdEventGroup = "nbd_mc_group"

    /// GENL_ID_CTRL, CTRL_CMD_GETFAMILY, CTRL_ATTR_FAMILY_NAME
    package static func lookupRequest(_ name: String) -> NetlinkMessage {
        NetlinkMessage(family: 16, command: 3, [NetlinkAttribute(2, name)])
    }

    /// Decodes the reply to a lookup. Throws if it contains no family.
    package init(_ message: NetlinkMessage) throws(WireError) {
        guard let id = message.attributes.first(where: { $0.type == 1 })?.short else {
            throw WireError("the kernel returned no netlink family")
        }
        self.id = id
        groups = [:]
        for list in message.attributes where list.type == 7 {
            for group in try list.attributes {
                let parts = try group.attributes
                guard let name = parts.first(where: { $0.type == 1 }), let number = parts.first(where: { $0.type == 2 })
                else { continue }
                groups[name.text] = number.number
            }
        }
    }
}
