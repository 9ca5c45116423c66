import ArgumentParser
import ClusterMap
import CommandSupport
import Glibc
import Protocol
import RADOS
import Tasks
import Wire

/// `nacre cluster …`
struct WholeClusterCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cluster", abstract: "Stop and start the cluster as a whole.",
        subcommands: [Stop.self, Start.self, Leave.self])

    private static func duration(_ text: String) throws(CommandError) -> Duration {
        guard let seconds = DaemonOption.seconds(text) else {
            throw CommandError(errno: EINVAL, "--wait is not a time up to a year: give one such as 30s or 5m")
        }
        return .seconds(seconds)
    }

    struct Stop: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "stop",
            abstract: "Pause all clients and all rebalancing, so that the hosts can be switched off.",
            discussion: "It is refused while images are in use. The cluster stays stopped until `nacre cluster start`.")
        @Option(help: ArgumentHelp("How long to wait for guests that are shutting down.", valueName: "time"))
        var wait = "0s"
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let poller = Poller(every: .seconds(1), timeout: try duration(wait))
            try await clientOptions.withCluster { connection in
                let cluster = ClusterStop(connection: connection)
                // A paused cluster cannot tell who uses it.
                while try await !connection.map().flags.contains(.pause), case let guests = try await cluster.guests(),
                    let first = guests.first
                {
                    if await poller.next() { continue }
                    let more = guests.count > 1 ? ", like \(guests.count - 1) more" : ""
                    throw CommandError(
                        errno: EBUSY, "\(first)\(more): stop the guests and unmap their devices, or give --wait")
                }
                try await cluster.stop(isCommanded: true)
                clientOptions.output.printMessage("the cluster is stopped: its hosts can be switched off in any order")
            }
        }
    }

    struct Start: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "start", abstract: "Let a stopped cluster serve again, once its OSDs are back.")
        @Option(help: ArgumentHelp("How long to wait for them.", valueName: "time")) var wait = "10m"
        @Flag(help: "Start after that time even without some OSDs. Their data is then copied to others.")
        var withoutMissing = false
        @Flag(
            help: ArgumentHelp("Only end a stop that a power-off has caused, as each boot does.", visibility: .hidden))
        var afterBoot = false
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let (timeout, output) = (try duration(wait), clientOptions.output)
            try await clientOptions.withCluster { connection in
                let cluster = ClusterStop(connection: connection)
                guard let record = try await cluster.record() else {
                    return output.printMessage("the cluster is not stopped")
                }
                guard !afterBoot || !record.isCommanded else {
                    return output.printMessage("the cluster stays stopped until `nacre cluster start`")
                }
                func names(_ osds: [OSDID]) -> String { osds.map(\.description).joined(separator: ", ") }
                let missing = try await cluster.waitForOSDs(of: record, timeout: timeout) {
                    output.printMessage("waits for \(names($0))")
                }
                guard missing.isEmpty || withoutMissing else {
                    throw CommandError(
                        errno: ETIMEDOUT,
                        "the cluster stays stopped without \(names(missing)): start their hosts, or give --without-missing"
                    )
                }
                // Another host may have ended this stop, and a command may have begun a new one.
                guard let now = try await cluster.record(), !afterBoot || !now.isCommanded else { return }
                try await cluster.end(now)
                output.printMessage("the cluster has started")
            }
        }
    }

    struct Leave: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "leave", abstract: "Wait until the guests of other hosts can do without this host.",
            discussion: "The service nacre-shutdown runs this. It does nothing unless the host is shutting down.")
        @Option(help: ArgumentHelp("The longest time to wait.", valueName: "time")) var wait = "5m"
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let (timeout, daemons) = (try duration(wait), try LocalServices().daemons())
            guard LockedCommand.isHostStopping, !daemons.isEmpty else { return }
            try await clientOptions.withCluster { connection in
                let monitors = Administration(monitor: connection, output: clientOptions.output)
                let lock = OwnMaintenanceLock(host: HostName.current, purpose: "shutdown", administration: monitors) {}
                try await HostDeparture(cluster: ClusterStop(connection: connection), lock: lock, daemons: daemons)
                    .wait(timeout: timeout)
            }
        }
    }
}
