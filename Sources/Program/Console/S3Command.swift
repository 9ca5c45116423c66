import ArgumentParser
import ClusterMap
import CommandSupport
import Daemons
import S3Commands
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
        var listen = "127.0.0.1:\(S3Administration.port)"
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
            try await ProcessRunner.run(metrics: metrics.listener(port: MetricsServer.s3Port), announce: announce) {
                serving in
                serving(try await .s3(configuration, monitors: monitors, key: key))
            }
        }
    }
}

/// The options of an S3 gateway.
struct S3Options: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            """
            Accept requests in which the name of the bucket is part of the host name, before this name; repeat it for \
            more.
            """, valueName: "name"))
    var domain: [String] = []
    @Option(
        help: ArgumentHelp(
            "Use HTTPS, with server-cert.pem and server-key.pem of this directory. After SIGHUP, they are read again.",
            valueName: "dir"))
    var tlsCertificates: String?

    @Option(help: ArgumentHelp(S3Options.proxyHelp, valueName: "address")) var trustedProxy: [String] = []
    @Option(help: ArgumentHelp(S3Options.keysHelp, valueName: "file")) var masterKeys: String?
    @Option(help: ArgumentHelp(S3Options.logHelp, valueName: "file")) var accessLog: String?

    static let proxyHelp =
        "Believe X-Forwarded-For and X-Forwarded-Proto in S3 requests from this address or network; repeat it for more."
    static let keysHelp = "Encrypt objects on request, with the keys in this file. After SIGHUP, it is read again."
    static let logHelp = "Append a line for each S3 or Swift request to this file. After SIGHUP, it is opened again."

    func configuration(_ listen: String, _ waiting: PollingOptions) throws(CommandError) -> S3Configuration {
        var configuration = try S3Configuration(listen, waiting)
        configuration.domains = domain
        configuration.certificates = tlsCertificates
        (configuration.masterKeys, configuration.accessLog) = (masterKeys, accessLog)
        try configuration.trust(proxies: trustedProxy)
        return configuration
    }
}

extension S3Configuration {
    /// A gateway that listens on the address in `listen`.
    init(_ listen: String, _ waiting: PollingOptions) throws(CommandError) {
        self.init(listen: try Endpoint(reading: listen, defaultPort: S3Administration.port))
        polling = waiting.polling
    }
}
