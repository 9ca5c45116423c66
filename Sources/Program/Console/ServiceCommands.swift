import ArgumentParser
import CommandSupport
import Daemons
import RADOS
import Reports
import Wire

/// `nacre mirror …`.
struct MirrorCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "mirror", abstract: "Run the mirror service. `nacre rbd mirror` manages what it copies.",
        subcommands: [Serve.self])

    struct Serve: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "serve", abstract: "Keep mirrored images up to date.",
            discussion: """
                `nacre up` does this by itself. Several services share the work, and take over from each other. Its key \
                needs mon 'profile rbd-mirror' and osd 'profile rbd'. Prints `ready mirror NAME` when it has connected. \
                SIGTERM or SIGINT stop it cleanly.
                """)
        @OptionGroup var options: ServiceOptions
        func run() async throws { try await options.run(.mirror) }
    }
}

/// The options of the backup and the mirror service.
struct ServiceOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Its name in health checks and metrics, which each service needs for itself. Default: the host's name.",
            valueName: "name"))
    var instance: String?
    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var identity: IdentityOptions

    func run(_ service: ServiceReport.Service) async throws {
        DaemonLog.begin()
        let (name, monitors, key) = (
            instance ?? HostName.current, try cluster.monitors, identity.key(of: cluster.cluster)
        )
        try await ProcessRunner.run(as: service.rawValue, announce: announce) { serving in
            serving(try await .service(service, name: name, monitors: monitors, key: key))
        }
    }
}
