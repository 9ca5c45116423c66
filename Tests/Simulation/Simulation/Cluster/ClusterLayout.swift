import ClusterMap
import Messenger
import Protocol
import Wire

/// The machines of a simulated cluster, and its first pool. Host N has monitor N, if there are so many.
package struct ClusterLayout: Sendable {
    package var osds = 3
    package var osdsPerHost = 1
    package var monitors = 3
    /// The clients of the objects in the first pool.
    package var clients = 2
    /// Whether some of them are Ceph's.
    package var admitsCeph = false
    /// Nil if the first pool is replicated.
    package var erasure: ErasureScheme?
    package var level = FormatLevel.newest
    /// Each host has an address, and is a failure domain. Connections need keys, and are encrypted. Otherwise all OSDs
    /// listen on the loopback interface.
    package var hasAddresses = false
    /// The size of each disk, unless the OSDs run full.
    package var diskMebibytes: UInt64 = 32
    /// A write may take a quarter of it.
    package var journalMebibytes: UInt64 = 1
    /// All disks claim to rotate, as virtual disks do.
    package var claimsRotation = false
    /// Scrubs are frequent, and each start of an OSD draws the speed of its disk.
    package var stressesDisks = true

    package init() {}

    /// The layout that a seed has if none is given.
    init(seed: UInt64, _ options: SimulationOptions) {
        osds = 3 + Int(seed % 5)
        // Most clusters with dedicated monitors have three.
        monitors = seed % 4 == 0 ? 1 : 3
        clients = 2 + Int(seed / 4 % 3)
        admitsCeph = seed % 2 == 0
        // Half of the clusters have an erasure-coded pool, with or without spare OSDs.
        if (2...5).contains(seed % 8), options.replicaFault == nil {
            let schemes = Self.schemes(forDomains: osds)
            erasure = schemes[Int(seed / 8) % schemes.count]
        }
        // Some clusters have the level of an earlier release, as after an upgrade.
        if options.hasFormerLevel || options.replicaFault == .missingClone
            || !options.runsFull && !options.compresses && seed / 8 % 4 == 3
        {
            level = FormatLevel(rawValue: 10)
        }
    }

    /// The erasure codes that fit.
    package static func schemes(forDomains count: Int) -> [ErasureScheme] {
        [(2, 1), (2, 2), (3, 2), (2, 3), (4, 2)].filter { $0 + $1 <= count }.map {
            ErasureScheme(dataShards: $0, parityShards: $1, profile: "default")
        }
    }

    package static func address(ofHost index: Int) -> String { "10.0.0.\(index + 1)" }

    func endpoint(of osd: OSDID) -> Endpoint {
        let host = hasAddresses ? Self.address(ofHost: Int(osd.rawValue) / osdsPerHost) : "127.0.0.1"
        return Endpoint(host: host, port: 6800 + UInt16(osd.rawValue))
    }

    /// Never a loopback address, because clients wait longer for a monitor on their own host.
    package func endpoint(ofMonitor index: Int) -> Endpoint {
        hasAddresses
            ? Endpoint(host: Self.address(ofHost: index), port: 6789)
            : Endpoint(host: "monitors", port: 6789 + UInt16(index))
    }

    package static func entity(ofMonitor index: Int) -> Entity { .monitor(SimulatedMonitor.names[index]) }
}
