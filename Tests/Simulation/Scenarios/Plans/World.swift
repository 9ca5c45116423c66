import ClusterMap
import RADOS
import Simulation
import Wire

/// The machines of a run, and their limits.
package struct World: TextRecord {
    /// Without images, the run ignores the steps of its plan, and has many short random faults.
    package var hasImages = true
    package var hosts = 3
    package var osdsPerHost = 1
    package var monitors = 3
    /// Hosts 0 and 1 are in one room, and 2 and 3 in another. A fifth host has only a monitor.
    package var hasRooms = false
    package var level = FormatLevel.newest.rawValue
    package var diskMebibytes: UInt64 = 256
    package var claimsRotation = false

    /// The first hosts have one each.
    package var gateways = 3
    /// A gateway with several event loops seems so busy that it uses them.
    package var loops = 1
    package var waitsForSpace = false
    package var socketKibibytes = 1024
    /// The requests that a gateway may have in flight for one pool.
    package var window = ClientLimits.requestsInFlight
    /// The administrator first asks for the plan of each removal, and an oracle compares it with what happens.
    package var checksPlans = false
    /// `undo_period` is set, and the administrator undoes some removals.
    package var undoes = false

    /// Without images: the shards of an erasure-coded pool, whether it is compressed, and whether the OSDs run full.
    package var dataShards = 0
    package var parityShards = 0
    package var compresses = false
    package var runsFull = false
    /// The names of `RandomFault`s, with commas between them.
    package var omittedFaults = ""

    package init() {}

    package static var fields: [TextField<World>] {
        [
            .init("images", \.hasImages), .init("hosts", \.hosts), .init("osds", \.osdsPerHost),
            .init("monitors", \.monitors), .init("rooms", \.hasRooms), .init("level", \.level),
            .init("disk", \.diskMebibytes), .init("rotation", \.claimsRotation), .init("gateways", \.gateways),
            .init("loops", \.loops),
            .init("waits-for-space", \.waitsForSpace), .init("socket", \.socketKibibytes), .init("window", \.window),
            .init("plans", \.checksPlans), .init("undo", \.undoes), .init("k", \.dataShards),
            .init("m", \.parityShards), .init("compression", \.compresses), .init("full", \.runsFull),
            .init("without", \.omittedFaults),
        ]
    }

    /// The first rule that the fields break.
    var defect: String? {
        let rules: [(holds: Bool, text: String)] = [
            (hosts >= 3 && osdsPerHost > 0 && osdsPerHost <= 9 / hosts, "at least 3 hosts, and at most 9 OSDs"),
            (gateways > 0 && gateways <= hosts && loops > 0, "1 to \(hosts) gateways, each with a loop"),
            (!hasRooms || hosts == 4 && monitors == 5, "4 hosts and 5 monitors for rooms"),
            (
                hasRooms || monitors > 0 && monitors <= min(5, hasImages ? hosts : 5),
                "1 to 5 monitors, each on its own host"
            ),
            (
                (dataShards == 0) == (parityShards == 0) && dataShards + parityShards <= hosts,
                "k and m, with a host for each"
            ),
            ((10...FormatLevel.newest.rawValue).contains(level), "a level from 10 to \(FormatLevel.newest)"),
            (socketKibibytes > 0 && diskMebibytes >= 16, "a socket buffer, and disks of at least 16 MiB"),
            ((1...ClientLimits.requestsInFlight).contains(window), "a window of 1 to \(ClientLimits.requestsInFlight)"),
        ]
        return rules.first { !$0.holds }.map { "a world needs \($0.text)" }
    }

    /// The given fields that only a world without images has.
    var wordsWithoutImages: [String] {
        words.filter { ["k", "m", "compression", "full", "without"].contains($0.prefix { $0 != "=" }) }
    }

    package var options: SimulationOptions {
        var (options, layout) = (SimulationOptions(), ClusterLayout())
        (layout.osds, layout.osdsPerHost, layout.monitors) = (hosts * osdsPerHost, osdsPerHost, monitors)
        (layout.level, layout.clients) = (FormatLevel(rawValue: level), min(hosts, 4))
        if hasImages {
            (layout.hasAddresses, layout.stressesDisks, layout.diskMebibytes) = (true, false, diskMebibytes)
            (layout.journalMebibytes, layout.claimsRotation) = (6, claimsRotation)
        } else {
            layout.admitsCeph = hosts.isMultiple(of: 2)
            layout.erasure = ClusterLayout.schemes(forDomains: hosts).first {
                ($0.dataShards, $0.parityShards) == (dataShards, parityShards)
            }
            (options.compresses, options.runsFull) = (compresses, runsFull)
            options.omittedFaults = Set(
                omittedFaults.split(separator: ",").compactMap { RandomFault(rawValue: "\($0)") })
        }
        options.layout = layout
        return options
    }
}
