import ArgumentParser
import ClusterMap
import CommandSupport
import Daemons
import S3Commands
import S3Rules
import Wire

/// `nacre s3 …`.
struct S3Command: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "s3", abstract: "Run an S3 gateway, and manage its users.",
        subcommands: [Serve.self] + S3Subcommands.all)

    struct Serve: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "serve", abstract: "Run a gateway for S3 and Swift.",
            discussion: """
                Several gateways can serve the same buckets, behind any load balancer. Prints `ready s3 URL` when it \
                serves. SIGTERM or SIGINT complete the requests in flight, and then stop it.
                """)

        @Option(help: ArgumentHelp("Where it listens.", valueName: "host:port"))
        var listen = "127.0.0.1:\(S3Port.standard)"
        @OptionGroup var options: S3Options
        @OptionGroup var cluster: ClusterOptions
        @OptionGroup var identity: IdentityOptions
        @OptionGroup var metrics: MetricsOptions
        @OptionGroup var waiting: PollingOptions

        func run() async throws {
            DaemonLog.begin()
            let configuration = try options.configuration(listen, waiting)
            let monitors = try cluster.monitors
            let key = identity.key(of: cluster.cluster)
            try await ProcessRunner.run(
                as: "s3", metrics: metrics.listener(port: MetricsServer.s3Port), announce: announce
            ) {
                serving in
                serving(try await .s3(configuration, monitors: monitors, key: key))
            }
        }
    }
}
