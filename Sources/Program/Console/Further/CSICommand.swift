import ArgumentParser
import CSICommands
import CSIWire
import CommandSupport
import Daemons
import Glibc
import KernelMapping
import RBD

/// `nacre csi …`.
struct CSICommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "csi", abstract: "Provide images as volumes for Kubernetes.",
        subcommands: [
            CSIManifestCommand.self, CSIListCommand.self, CSIBindCommand.self, CSIVolumeIDCommand.self, Controller.self,
            Node.self,
        ])

    private static let discussion = """
        The pods of the manifest run this. It prints one line when it is ready. SIGTERM or SIGINT stop it cleanly.
        """

    struct Controller: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "controller", abstract: "Run the service that creates and attaches volumes.",
            discussion: discussion)

        @Option(help: ArgumentHelp("The pool of volumes whose class names none.", valueName: "pool[/namespace]"))
        var pool = PoolSpec.standard.description
        @Option(
            help: ArgumentHelp(
                "The token and ca.crt for Kubernetes. With them, it records claims, and ends pods that a full pool blocks.",
                valueName: "dir"))
        var serviceAccount: String?
        @OptionGroup var failover: FailoverOptions
        @OptionGroup var options: Options

        func run() async throws {
            let delay = try failover.seconds.map(Duration.seconds)
            guard delay == nil || serviceAccount != nil else {
                throw CommandError(errno: EINVAL, "--failover-after needs access to Kubernetes: give --service-account")
            }
            let account = try serviceAccount.map(ServiceAccount.init)
            try await options.run {
                try await $0.startController(in: PoolSpec(parsing: pool), account: account, failoverDelay: delay)
            }
        }
    }

    struct Node: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "node", abstract: "Run the service that maps and mounts volumes on this host.",
            discussion: discussion)

        /// CSI allows no more.
        private static let idBytes = 256

        @Option(
            name: .customLong("node-id"), help: ArgumentHelp("The node's name in attachments.", valueName: "name"))
        var nodeID: String
        @Option(help: ArgumentHelp("The NBD gateways, separated by commas.", valueName: "path|host:port"))
        var gateway = GatewayAddress.service.description
        @Option(help: ArgumentHelp("A socket to create in the kubelet's plugins_registry.", valueName: "path"))
        var registrationSocket: String?
        @Flag(help: "If another driver listens at the sockets, wait until it has ended.") var wait = false
        @OptionGroup var options: Options

        func run() async throws {
            guard (1...Self.idBytes).contains(nodeID.utf8.count) else {
                throw CommandError(errno: EINVAL, "--node-id has \(nodeID.utf8.count) bytes: give 1 to \(Self.idBytes)")
            }
            guard let gateways = GatewayList(gateway) else {
                throw CommandError(
                    errno: EINVAL,
                    "--gateway '\(gateway)' is invalid: give up to \(GatewayList.limit) absolute paths or HOST:PORT")
            }
            try await options.run {
                try await $0.startNode(nodeID, gateways: gateways, registration: registrationSocket, waits: wait)
            }
        }
    }

    struct Options: ParsableArguments {
        @Option(help: ArgumentHelp("The unix socket on which it listens.", valueName: "path"))
        var socket: String
        @Option(help: ArgumentHelp("The driver's name in Kubernetes.", valueName: "name"))
        var driverName = CSIDriver.defaultName
        @OptionGroup var cluster: ClusterOptions
        @OptionGroup var identity: IdentityOptions

        func run(_ start: @escaping @Sendable (CSIDaemon) async throws -> RunningDaemon) async throws {
            DaemonLog.begin()
            let daemon = try CSIDaemon(
                name: driverName, socket: socket, monitors: cluster.monitors, key: identity.key(of: cluster.cluster))
            try await ProcessRunner.run(as: "csi", announce: announce) { serving in serving(try await start(daemon)) }
        }
    }
}
