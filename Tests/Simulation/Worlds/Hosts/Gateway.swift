import Authentication
import ClusterMap
import CommandSupport
import Daemons
import Logging
import NBD
import NIOCore
import SimulatedLinux
import Simulation
import Wire

/// The real gateway of a host, for NBD and NVMe, under a service manager that restarts it when it fails.
final class Gateway {
    /// Hands over what the keeper of connections would.
    private struct Handover: ConnectionSource {
        let state: HandedState

        func takeConnections(_ logger: Logger) async -> HandedState? {
            try? HandedState(decoding: state.encoded.joined, descriptors: state.descriptors)
        }
    }

    private unowned let site: Site
    private let host: SimulatedHost
    private let stack: NetworkStack
    private let key: Keyring.Entry
    private var process: SimulatedProcess?
    /// Nil while it starts or stops.
    private var daemon: RunningDaemon?
    /// False while a fault keeps it from running.
    private var isWanted = false

    init(onHost index: Int, key: Keyring.Entry, _ site: Site) {
        (self.site, self.key, host) = (site, key, site.hosts[index])
        stack = NetworkStack(Site.entity(ofGateway: index), on: host, in: site.cluster.network)
    }

    var nbdAddress: Endpoint { Endpoint(host: host.address, port: ListenAddress.defaultPort) }
    var nvmeAddress: Endpoint { Endpoint(host: host.address, port: NVMeListener.defaultPort) }
    var isServing: Bool { daemon != nil }

    func start() {
        isWanted = true
        if process == nil { spawn(after: nil) }
    }

    private func spawn(after handed: HandedState?) {
        var configuration = NBDConfiguration(listen: [.tcp(host: host.address, port: nbdAddress.port)])
        configuration.nvme =
            (try? NVMeListener.parse(listen: [host.address], publicAddresses: [], allowRemote: true)) ?? []
        (configuration.allowRemote, configuration.waitsForSpace) = (true, site.world.waitsForSpace)
        (configuration.loops, configuration.polling) = (site.world.loops, BusyPolling(microseconds: 0))
        configuration.requestsInFlight = site.world.window
        configuration.predecessor = handed.map(Handover.init)
        let (former, new) = (process, site.kernel.spawn(on: stack))
        site.kernel.pass(handed?.descriptors ?? [], to: new)
        if let former { site.kernel.kill(former) }
        process = new
        let (monitors, key) = (site.monitors, KeySource(key))
        site.kernel.run(in: new) { [configuration] () -> Result<RunningDaemon, CommandError> in
            do throws(CommandError) {
                return .success(try await .nbd(configuration, monitors: monitors, key: key))
            } catch {
                return .failure(error)
            }
        } then: { [self] result in
            guard process === new else { return }
            switch result {
            case .success(let running): daemon = running
            case .failure(let error):
                site.trace("the gateway of \(host.name) does not start: \(error)")
                end()
                site.events.after(5_000_000) { [self] in if isWanted { start() } }
            }
        }
    }

    private func end(isPowerCut: Bool = false) {
        if let process = process.take() { site.kernel.kill(process, isPowerCut: isPowerCut) }
        daemon = nil
    }

    func kill(isPowerCut: Bool = false) {
        isWanted = false
        end(isPowerCut: isPowerCut)
    }

    /// As after SIGTERM.
    func stop() {
        isWanted = false
        guard let process, let daemon = daemon.take() else { return end() }
        site.kernel.run(in: process, daemon.stop) { [self] in
            guard self.process === process else { return }
            end()
            if isWanted { start() }
        }
    }

    /// As after SIGUSR2.
    func handOver() {
        guard let process, let daemon = daemon.take() else { return }
        site.kernel.run(in: process) {
            let state = await daemon.handOver?(.now() + .seconds(Int64(Limits.handoverSeconds)))
            await daemon.stop()
            return state
        } then: { [self] state in
            if self.process === process { spawn(after: state) }
        }
    }
}
