import ArgumentParser
import ClusterMap
import CommandSupport
import Commands
import Daemons
import RADOS
import Wire

/// `nacre mds …`.
struct MetadataServerCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "mds", abstract: "Run a metadata server for file systems, or show the servers.",
        subcommands: [Run.self] + CommandTree.mds, defaultSubcommand: Run.self)

    struct Run: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "run", abstract: "Run a metadata server. It stands by until a file system needs it.",
            discussion: """
                `nacre up` does this by itself. Its key needs mon 'profile mds' and osd 'allow rw tag cephfs *=*'. \
                Prints `ready mds NAME` when it has connected. SIGTERM or SIGINT stop it cleanly.
                """)
        @Option(help: ArgumentHelp("Its name in `nacre fs status`. Default: the host's name.", valueName: "name"))
        var name: String?
        @Option(
            help: ArgumentHelp(
                "Its address for clients. Default: the address towards the monitors, with a free port from 6800 on.",
                valueName: "host:port"))
        var listen: String?
        @Option(help: ArgumentHelp("The size of its cache in MiB, at least 32.", valueName: "number"))
        var cacheSize = MetadataServerConfiguration.standardCacheMiB
        @OptionGroup var cluster: ClusterOptions
        @Option(
            help: ArgumentHelp("The client whose key it uses, without `client.`. Default: admin.", valueName: "name"))
        var id: String?
        @Option(
            name: .shortAndLong,
            help: ArgumentHelp("The keyring with that key. Default: NACRE_KEYRING.", valueName: "file"))
        var keyring: String?

        func validate() throws {
            guard (32...1 << 24).contains(cacheSize) else {
                throw ValidationError("--cache-size is \(cacheSize): give 32 to \(1 << 24)")
            }
        }

        func run() async throws {
            DaemonLog.begin()
            var server = MetadataServerConfiguration(name: name ?? HostName.current)
            server.listen = try listen.map { text throws(CommandError) in try Endpoint(reading: text, defaultPort: 0) }
            server.cacheMiB = cacheSize
            var keyArguments = KeySource.Arguments()
            (keyArguments.id, keyArguments.keyring, keyArguments.cluster) = (id, keyring, cluster.cluster)
            let (monitors, key) = (try cluster.monitors, KeySource(keyArguments.or(Invocation.current.identity)))
            try await ProcessRunner.run(as: "mds", announce: announce) { [server] serving in
                serving(try await .startMetadataServer(server, monitors: monitors, key: key))
            }
        }
    }
}
