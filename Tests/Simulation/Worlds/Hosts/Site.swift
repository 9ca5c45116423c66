import ClusterMap
import Commands
import Logging
import Messenger
import Monitor
import Scenarios
import SimulatedLinux
import Simulation
import Wire

/// The cluster of a world, its hosts, and where each process runs.
final class Site {
    let world: World
    let cluster: SimulatedCluster
    let kernel: Kernel
    let dice: Dice
    let moments = Moments()
    private(set) var hosts: [SimulatedHost] = []
    /// The processes on the cluster's hosts. Others are on machines of their own.
    private var hostNumbers: [Entity: Int] = [:]
    /// By how much the time of day has jumped ahead everywhere.
    private(set) var skippedSeconds: Int64 = 0
    /// The host of the administrator's commands.
    let workstation: SimulatedHost
    private var machineAddresses: [Entity: String] = [:]

    init(_ world: World, seed: UInt64, trace: ((String) -> Void)?) throws {
        var options = world.options
        options.keepsTrace = trace != nil
        (self.world, dice) = (world, Dice(seed: seed))
        cluster = try SimulatedCluster(seed: seed, options: options)
        kernel = Kernel(network: cluster.network, seed: seed ^ 0x6b65_726e)
        workstation = SimulatedHost(name: "workstation", address: "10.0.2.1", events: cluster.events)
        (cluster.onTrace, cluster.isWorking) = (trace, false)
        for index in 0..<max(world.hosts, world.monitors) { addHost(index) }
        cluster.network.address = { [unowned self] in
            host(of: $0).map { hosts[$0].address } ?? machineAddresses[$0] ?? workstation.address
        }
        cluster.clockError = { [unowned self] in host(of: $0).map { hosts[$0].clockError } ?? skippedSeconds }
        cluster.poolInspector = { [unowned self] in poolInspector(onHost: $0) }
        nonisolated(unsafe) let site = self
        LoggingSystem.bootstrap { _ in
            TraceLog { text in site.trace("\(site.kernel.current?.entity.description ?? ""): \(text)") }
        }
    }

    private func addHost(_ index: Int) {
        let host = SimulatedHost(
            name: "host\(index)", address: ClusterLayout.address(ofHost: index), drift: dice.number(in: -20...20),
            events: events)
        (host.isBusy, host.socketBytes) = (world.loops > 1, world.socketKibibytes << 10)
        hosts.append(host)
        for entity in daemons(onHost: index) + [.client("client\(index)"), .client("inspector\(index)")] {
            hostNumbers[entity] = index
        }
    }

    var events: EventQueue { cluster.events }
    /// In microseconds.
    var now: UInt64 { cluster.events.now }
    /// The seconds since the start, by the hosts' time of day.
    var wallSeconds: UInt64 { now / 1_000_000 + UInt64(skippedSeconds) }
    var monitors: [Endpoint] { (0..<world.monitors).map(cluster.layout.endpoint(ofMonitor:)) }

    func trace(_ line: @autoclosure () -> String) { cluster.trace(line()) }

    func skip(seconds: Int) {
        skippedSeconds += Int64(seconds)
        for host in hosts + [workstation] { host.clockError += Int64(seconds) }
    }

    func host(of entity: Entity) -> Int? { hostNumbers[entity] }
    func isMachine(_ entity: Entity) -> Bool { machineAddresses[entity] != nil }

    func osds(onHost index: Int) -> Range<Int> {
        index < world.hosts ? index * world.osdsPerHost..<(index + 1) * world.osdsPerHost : 0..<0
    }

    static func entity(ofGateway index: Int) -> Entity { .client("gateway\(index)") }

    func daemons(onHost index: Int) -> [Entity] {
        osds(onHost: index).map { .osd(OSDID(Int32($0))) } + [Self.entity(ofGateway: index)]
            + (index < world.monitors ? [ClusterLayout.entity(ofMonitor: index)] : [])
    }

    /// A machine outside the cluster, with an address of its own.
    func addMachine() -> (number: Int, stack: NetworkStack) {
        let number = machineAddresses.count + 1, address = "10.0.\(1 + number / 250 * 2).\(number % 250)"
        let host = SimulatedHost(name: "machine\(number)", address: address, events: events)
        // Its drivers take only whole messages from their sockets.
        host.socketBytes = .max
        machineAddresses[.client(host.name)] = address
        return (number, NetworkStack(.client(host.name), on: host, in: cluster.network))
    }

    private func poolInspector(onHost index: Int) -> PoolInspector {
        PoolInspector { [self] pool, key, done in
            let process = kernel.spawn(
                on: NetworkStack(.client("inspector\(index)"), on: hosts[index], in: cluster.network))
            let monitors = [monitors[index]]
            kernel.run(in: process, { await PoolDeletion.refusal(to: pool, monitors: monitors, key: key) }) {
                [self] denial in
                kernel.kill(process)
                done(denial)
            }
        }
    }
}

/// Writes the logs of simulated processes to the trace.
private struct TraceLog: LogHandler {
    let write: @Sendable (String) -> Void
    var metadata: Logger.Metadata = [:]
    var logLevel = Logger.Level.info

    init(_ write: @escaping @Sendable (String) -> Void) { self.write = write }

    func log(event: LogEvent) { write("\(event.message)") }

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }
}
