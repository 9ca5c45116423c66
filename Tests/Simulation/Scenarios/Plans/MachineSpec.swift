/// A machine that uses one disk.
package struct MachineSpec: TextRecord {
    package enum Client: String, TextEnum {
        /// Linux with `nbd-client`.
        case nbd
        /// QEMU with `reconnect-delay`.
        case qemu
        /// Linux with `rbd device map`, and all gateways.
        case device
        /// Linux with a path to each gateway.
        case nvme
    }

    package var name = "m0"
    package var client = Client.nbd
    /// An image or a snapshot, with its pool.
    package var disk = ""
    /// For NBD. A device tries this one first.
    package var gateway = 0
    package var connections = 1
    /// For NBD: it gets an attachment, whose holder has the machine's name.
    package var isAttached = false
    /// For a device's requests. With 0, they wait for ever.
    package var timeoutSeconds = 0
    /// For NVMe. Machines from one template have the same.
    package var nqn = 0
    /// For NVMe: it binds its attachment to its host id, which no other machine has.
    package var isBound = false
    /// It first writes its whole disk.
    package var fills = false
    /// It does not wait for a write before it changes the same blocks again. Only one connection of NBD keeps their order.
    package var overlaps = false

    package init() {}

    package static var fields: [TextField<MachineSpec>] {
        [
            .init("name", \.name), .init("client", \.client), .init("disk", \.disk), .init("gateway", \.gateway),
            .init("connections", \.connections), .init("attached", \.isAttached), .init("timeout", \.timeoutSeconds),
            .init("nqn", \.nqn), .init("bound", \.isBound), .init("fills", \.fills),
            .init("overlaps", \.overlaps),
        ]
    }

    /// Whether the gateway gets overlapping changes in their order.
    package var keepsOrder: Bool { client == .qemu || client == .nbd && connections == 1 }

    /// The holder of its attachment, if it gets one.
    package var holder: String? { client == .nvme ? Self.hostNQN(nqn) : isAttached ? name : nil }

    /// The hosts whose gateways it uses, in the order in which it tries them.
    package func gateways(in world: World) -> [Int] {
        (0..<(client == .nvme || client == .device ? world.gateways : 1)).map { (gateway + $0) % world.gateways }
    }

    package static func hostNQN(_ number: Int) -> String { "nqn.2014-08.org.example:host\(number)" }
}

/// Programs on a machine, each with one request at a time.
package struct Load: TextRecord {
    package var machine = "m0"
    package var programs = 1
    /// The longest pause between two requests of a program.
    package var pauseMilliseconds = 1000
    /// The most blocks of a request.
    package var blocks = 1
    /// The programs use only so many blocks, at the start of the disk. With 0, they use all.
    package var span = 0
    package var writePercent = 50
    /// With 0, the load lasts as long as the machine.
    package var seconds = 0

    package init() {}

    package static var fields: [TextField<Load>] {
        [
            .init("machine", \.machine), .init("programs", \.programs), .init("pause", \.pauseMilliseconds),
            .init("blocks", \.blocks), .init("span", \.span), .init("writes", \.writePercent),
            .init("seconds", \.seconds),
        ]
    }
}
