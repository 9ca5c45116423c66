/// A fault that begins with its step, and ends by itself.
package struct Fault: TextRecord {
    package enum Kind: String, TextEnum {
        /// No packets pass between the host and the other.
        case cut
        /// Only those of the host are lost.
        case oneWayCut = "one-way-cut"
        /// All other hosts refuse the host on the ports of their OSDs, with ICMP errors or with resets.
        case firewallRejects = "firewall-rejects"
        case firewallResets = "firewall-resets"
        /// Large packets from and to the host are lost.
        case wrongMTU = "wrong-mtu"
        /// Another machine gets the packets for the host, and answers with resets.
        case duplicateAddress = "duplicate-address"
        case pulledCable = "pulled-cable"
        case packetLoss = "packet-loss"
        /// Packets from and to the host take 20 ms.
        case slowLink = "slow-link"
        case powerLoss = "power-loss"
        /// The processes of the host do not run, but its kernel does.
        case stall
        case wrongClock = "wrong-clock"
        case slowDisk = "slow-disk"
        case hangingDisk = "hanging-disk"
        case fullDisk = "full-disk"
        case deadOSD = "dead-osd"
        /// An OSD of the host, and one of the other.
        case twoDeadOSDs = "two-dead-osds"
        case deadMonitor = "dead-monitor"
        case deadGateway = "dead-gateway"
        case stalledGateway = "stalled-gateway"
        /// The gateway stops cleanly, and closes its connections.
        case stoppedGateway = "stopped-gateway"
        /// The gateway restarts at once, and keeps its connections.
        case handover
        /// No packets pass between the machines and the cluster.
        case machineOutage = "machine-outage"
        /// No packets pass on one connection of a machine, as when one link of a bond has failed.
        case lostFlow = "lost-flow"
        /// A random connection breaks.
        case brokenConnection = "broken-connection"

        package var isOfNetwork: Bool {
            [
                .cut, .oneWayCut, .firewallRejects, .firewallResets, .wrongMTU, .duplicateAddress, .pulledCable,
                .packetLoss, .slowLink,
            ]
            .contains(self)
        }

        package var isOfGateway: Bool {
            [.deadGateway, .stalledGateway, .stoppedGateway, .handover].contains(self) || isOfMachines
        }

        /// It affects no host of the cluster.
        package var isOfMachines: Bool { self == .machineOutage || self == .lostFlow }

        package var hasOtherHost: Bool { [.cut, .oneWayCut, .twoDeadOSDs].contains(self) }
    }

    package var kind = Kind.brokenConnection
    package var host = 0
    package var other = 0
    /// For a lost flow. The machine's connections are counted round, and NVMe begins with the path in use.
    package var machine = "m0"
    package var connection = 0
    package var seconds = 0
    /// The host's OSDs start anew when the fault has begun.
    package var restartsOSDs = false

    package init() {}

    package static var fields: [TextField<Fault>] {
        [
            .init("kind", \.kind), .init("host", \.host), .init("other", \.other), .init("machine", \.machine),
            .init("connection", \.connection), .init("seconds", \.seconds),
            .init("restart", \.restartsOSDs),
        ]
    }

    /// The hosts that it affects directly.
    package var hosts: [Int] { kind.isOfMachines ? [] : kind.hasOtherHost ? [host, other] : [host] }

    /// For how long it may still delay requests when it has ended. TCP waits up to as long as an outage has lasted.
    package var backoffSeconds: Int {
        let keepsLinks: [Kind] = [.slowDisk, .hangingDisk, .deadOSD, .twoDeadOSDs, .deadMonitor, .wrongClock]
        return min(seconds, keepsLinks.contains(kind) ? 10 : 120)
    }

    /// Whether it keeps machines from the gateway of this host.
    package func separatesMachines(from host: Int) -> Bool {
        let harmless: [Kind] = [
            .handover, .slowDisk, .hangingDisk, .fullDisk, .deadOSD, .twoDeadOSDs, .deadMonitor, .wrongClock,
        ]
        return kind.isOfMachines || !harmless.contains(kind) && hosts.contains(host)
    }
}
