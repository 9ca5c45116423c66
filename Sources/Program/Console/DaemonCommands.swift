import ArgumentParser
import ClusterMap
import CommandSupport
import Commands
import Daemons
@preconcurrency import Glibc
import ImageCommands
import Messenger
import Monitor
import NBD
import OSD
import ObjectClass
import RADOS
import RBD
import Wire

/// Prints a line without buffering, even to a file or a pipe. A failed write, as on a full log disk, does not stop the
/// daemon.
@Sendable func announce(_ line: String) {
    Terminal.write(line + "\n", to: STDOUT_FILENO)
}

/// The options of every NBD server.
struct NBDListenOptions: ParsableArguments {
    @Flag(help: "Also listen at addresses that other hosts can reach, although clients are not authenticated.")
    var allowRemote = false
    @Flag(help: "Let writes wait when a pool is full or at its quota, instead of failing. For kernel devices.")
    var waitForSpace = false
    @Option(
        help: ArgumentHelp(
            """
            Also serve NVMe over TCP at this address; repeat it for more. Other hosts need TLS, or --allow-remote. \
            Default port: \(NVMeListener.defaultPort).
            """, valueName: "ip:port"))
    var nvmeListen: [String] = []
    @Option(
        help: ArgumentHelp(
            "The address that NVMe hosts connect to, if it is different; one for each --nvme-listen.",
            valueName: "ip:port"))
    var nvmePublicAddr: [String] = []

    static let standard = "127.0.0.1:\(ListenAddress.defaultPort)"

    /// The configuration of a server that listens on these addresses and on the inherited `sockets`.
    func configuration(
        tcp: String, socket: String?, given sockets: [InheritedSocket] = [], _ waiting: PollingOptions
    ) throws(CommandError) -> NBDConfiguration {
        var addresses = socket.map { [ListenAddress.unix(path: $0)] } ?? []
        if tcp != "none" {
            let endpoint = try Endpoint(reading: tcp, defaultPort: ListenAddress.defaultPort)
            addresses.insert(.tcp(host: endpoint.host, port: endpoint.port), at: 0)
        } else if addresses.isEmpty, sockets.isEmpty, nvmeListen.isEmpty {
            throw CommandError(errno: EINVAL, "the server listens nowhere: give --socket, or an address")
        }
        var configuration = NBDConfiguration(listen: addresses, sockets: sockets)
        (configuration.allowRemote, configuration.waitsForSpace) = (allowRemote, waitForSpace)
        configuration.polling = waiting.polling
        configuration.nvme = try NVMeListener.parse(
            listen: nvmeListen, publicAddresses: nvmePublicAddr, allowRemote: allowRemote)
        return configuration
    }
}

/// The addresses of a daemon of the cluster.
struct AddressOptions: ParsableArguments {
    @Option(help: ArgumentHelp("The address where it listens.", valueName: "host:port"))
    var listen: String?
    @Option(help: ArgumentHelp("The address that others connect to, if it is different.", valueName: "host:port"))
    var publicAddr: String?
    @Option(
        help: ArgumentHelp("Listen at this host's address in this network, such as 10.1.0.0/24.", valueName: "network"))
    var publicNetwork: String?

    /// The listen address, and the advertised address if it differs.
    func listener(otherwise: Endpoint) throws(CommandError) -> (listen: Endpoint, announced: Endpoint?) {
        let announced = try publicAddr.map { text throws(CommandError) in
            try Endpoint(reading: text, defaultPort: otherwise.port)
        }
        if let listen {
            let endpoint = try Endpoint(reading: listen, defaultPort: otherwise.port)
            HostAddresses.warnOfLoopback(endpoint)
            return (endpoint, announced)
        }
        if let publicNetwork {
            let host = try HostAddresses.address(in: publicNetwork, option: "--public-network")
            return (Endpoint(host: host, port: otherwise.port), announced)
        }
        return (announced ?? otherwise, nil)
    }
}

/// The address where Prometheus reads the metrics of a daemon.
struct MetricsOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            """
            The address where Prometheus finds the metrics, at /metrics; none switches them off. Default: port \
            \(MetricsServer.port), \(MetricsServer.gatewayPort) for `nacre nbd` or \(MetricsServer.s3Port) for `nacre s3 serve`, on \
            loopback, unless \
            `nacre config set global metrics_listen` opens it.
            """, valueName: "host:port"))
    var metricsListen: String?

    func listener(port: UInt16 = MetricsServer.port) throws(CommandError) -> MetricsServer {
        MetricsServer(try MetricsServer.ListenAddress(metricsListen, port: port))
    }
}

/// The object classes that OSDs load.
struct ClassOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Load object classes from the shared libraries (*.so) in this directory, which only root may write to.",
            valueName: "dir"))
    var classDir: String?

    func load() throws(CommandError) -> ObjectClasses { try .builtInAndExternal(loading: classDir) }
}

/// How the event loop of a daemon waits.
struct PollingOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            """
            How long to poll for events before sleeping, while no other program needs the processor. Lower values save \
            power and make single requests slower; 0 sleeps at once.
            """, valueName: "microseconds"))
    var busyPoll = BusyPolling.standard.microseconds

    var polling: BusyPolling { BusyPolling(microseconds: busyPoll) }

    func validate() throws {
        guard busyPoll <= BusyPolling.longest else {
            throw ValidationError("--busy-poll is \(busyPoll): give \(BusyPolling.longest) microseconds at most")
        }
    }
}

struct MonitorCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "mon", abstract: "Run a monitor, or ask about monitors.",
        subcommands: [Run.self] + ClusterCommands.subcommands("mon") + [
            MonitorBackupCommand.self, MonitorRebuildCommand.self,
        ], defaultSubcommand: Run.self)

    struct Run: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "run",
            abstract: "Run a monitor. In an empty directory it creates a cluster.",
            discussion: "Prints `ready mon HOST:PORT` when it serves. SIGTERM or SIGINT stop it cleanly.")

        @Option(help: ArgumentHelp("The directory of its maps, which is created if necessary.", valueName: "dir"))
        var data: String
        @Option(help: "Its name among the monitors.") var name = "a"
        @OptionGroup var addresses: AddressOptions
        @Option(
            help: ArgumentHelp(
                "Join the cluster of these monitors, instead of creating one. `nacre mon add` then gives it a vote.",
                valueName: "host:port,..."))
        var join: String?
        @Option(
            help: ArgumentHelp(
                "The keyring with the key that it needs to join. Default: NACRE_KEYRING.", valueName: "file"))
        var keyring: String?
        @Option(
            help: """
                Where a new cluster puts the copies of an object: on different OSDs or hosts. Default: on different \
                hosts, as soon as there are enough.
                """)
        var failureDomain: NewCluster.FailureDomain?
        @Option(
            help: ArgumentHelp(
                "After how long an OSD that is down is marked out, so that its data is copied to others; 0 for never.",
                valueName: "seconds"))
        var downOutInterval: UInt64 = 600
        @Option(
            help: ArgumentHelp(
                """
                Continue with an older copy of the maps, after this epoch, which an OSD has named. Later changes are \
                lost: read docs/troubleshooting.md first.
                """, valueName: "epoch"))
        var acceptLostEpochs: UInt32?
        @OptionGroup var metrics: MetricsOptions

        func validate() throws {
            guard downOutInterval <= 31_536_000 else {
                throw ValidationError(
                    "--down-out-interval is \(downOutInterval): give seconds, a year (31536000) at most, or 0 for never"
                )
            }
        }

        func run() async throws {
            DaemonLog.begin()
            var times = MonitorTimes()
            times.downOut = downOutInterval * 1000
            let listener = try addresses.listener(otherwise: Endpoint(host: "127.0.0.1", port: MonitorAddresses.port))
            var configuration = MonitorConfiguration(
                directory: data, listen: listener.listen, failureDomain: failureDomain, times: times)
            configuration.announced = listener.announced
            configuration.name = name
            configuration.lostEpoch = acceptLostEpochs.map { Epoch($0) }
            if let join { configuration.join = try MonitorAddresses.resolve(ClusterArguments(monitors: join)) }
            var words = KeySource.Arguments()
            words.keyring = keyring
            let key = join == nil ? .none : KeySource(words.or(Invocation.current.identity))
            try await ProcessRunner.run(as: "mon.\(name)", metrics: metrics.listener(), announce: announce) {
                [configuration] serving in
                serving(try await RunningDaemon.monitor(configuration, key: key))
            }
        }
    }
}

extension NewCluster.FailureDomain: ExpressibleByArgument {}
extension Encryption: ExpressibleByArgument {}

struct OSDCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "osd",
        abstract: "Run an OSD, or ask about OSDs.",
        discussion: "`nacre osd --data DIR` runs an OSD; the subcommands ask the cluster.",
        subcommands: [OSDRunCommand.self] + CommandTree.osd, defaultSubcommand: OSDRunCommand.self)
}

struct OSDRunCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run",
        abstract: "Run an OSD. With an empty directory it registers a new one.",
        discussion: """
            Prints `ready osd.N HOST:PORT` when the cluster has marked it up. SIGTERM or SIGINT stop it cleanly.
            """)

    @Option(help: ArgumentHelp("The directory of its store, which is created if necessary.", valueName: "dir"))
    var data: String
    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var addresses: AddressOptions
    @Option(
        help: ArgumentHelp(
            "Use this host's address in this network for traffic between OSDs. Default: the address for clients.",
            valueName: "network"))
    var clusterNetwork: String?
    @Option(
        help: ArgumentHelp(
            "Use the first free port of this range. Default: 6800-7568, and any on a loopback address.",
            valueName: "first-last"))
    var ports: String?
    @Option(
        help: """
            Which authenticated connections are encrypted. With never, OSDs that all have this value do not encrypt \
            connections between them: only for networks that nobody else can reach.
            """)
    var encryption = Encryption.betweenHosts
    @OptionGroup var capacity: CapacityOptions
    @OptionGroup var journal: JournalOptions
    @OptionGroup var classes: ClassOptions
    @Option(
        help: ArgumentHelp(
            """
            A directory on a faster device, for the journal and the metadata. Several OSDs may share it. Only for a new \
            OSD.
            """, valueName: "dir"))
    var fastDir: String?
    @Option(help: "The name of its host in the CRUSH map. Default: this host's.")
    var host: String?
    @Option(
        help: ArgumentHelp(
            """
            A name for its disk, if several OSDs share the disk: the same for all of them, so that the copies of an \
            object go to different disks. Give each its --capacity. Only for a new OSD.
            """, valueName: "name"))
    var disk: String?
    @Flag(help: "Create a new OSD on a disk without encryption, although osd_encrypt_disks is set.") var noEncrypt =
        false
    @OptionGroup var identity: IdentityOptions
    @OptionGroup var waiting: PollingOptions

    func run() async throws {
        DaemonLog.begin()
        let ports = try ports.map { text throws(CommandError) in try HostAddresses.ports(text) }
        let listener = try addresses.listener(otherwise: Endpoint(host: "127.0.0.1", port: ports?.lowerBound ?? 0))
        var configuration = OSDConfiguration(
            directory: data, monitors: try cluster.monitors, listen: listener.listen, machine: HostName.current)
        configuration.lastPort = ports?.upperBound
        configuration.witnessCommand = OSDWitness.command
        configuration.announced = listener.announced
        configuration.encryption = encryption
        if let clusterNetwork {
            let host = try HostAddresses.address(in: clusterNetwork, option: "--cluster-network")
            configuration.clusterListen = Endpoint(host: host, port: ports?.lowerBound ?? 0)
        }
        configuration.host = host
        configuration.disk = disk
        configuration.waivesEncryption = noEncrypt
        configuration.fastDirectory = fastDir
        configuration.capacity = try capacity.bytes
        configuration.journalSize = try journal.bytes
        configuration.key = identity.key(of: cluster.cluster).entry
        let (polling, classes) = (waiting.polling, try classes.load())
        try await ProcessRunner.run(as: "osd", announce: announce) { [configuration] serving in
            serving(try await RunningDaemon.osd(configuration, classes: classes, polling: polling))
        }
    }
}

struct NBDCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "nbd",
        abstract: "Serve images over NBD, and NVMe over TCP.",
        discussion: """
            The name of an export is an image spec, [pool/]image: nbd://127.0.0.1/rbd/disk. Prints `ready nbd URI` \
            when it serves. SIGTERM or SIGINT complete the requests in flight, and then stop it. SIGUSR2 restarts it \
            with the installed program, and keeps the connections to images that have no TLS. Sockets that systemd or \
            libnbd have opened for it replace the default address.
            """)

    @OptionGroup var cluster: ClusterOptions
    @Option(
        help: ArgumentHelp(
            "The address where it listens; none for only a unix socket. Default: \(NBDListenOptions.standard).",
            valueName: "host:port"))
    var listen: String?
    @Option(help: ArgumentHelp("A unix socket where it also listens.", valueName: "path"))
    var socket: String?
    @Option(
        help: ArgumentHelp(
            """
            Serve an image to a virtual machine of this host through shared memory, at this unix socket. ,serial=TEXT \
            after the image sets the serial number that the guest sees; default: the last 20 bytes of the image's \
            name.
            """, valueName: "path=image"))
    var vhostUser: [String] = []
    @Option(
        help: ArgumentHelp(
            """
            A directory for the disks of `nacre rbd device map --device-type vhost-user`, which is created if \
            necessary. Default: /var/lib/nacre if the socket is /run/nacre/nbd.sock, or else none.
            """, valueName: "dir"))
    var data: String?
    @OptionGroup var exports: ExportOptions
    @OptionGroup var identity: IdentityOptions
    @OptionGroup var options: NBDListenOptions
    @OptionGroup var encryption: EncryptionOptions
    @Flag(
        help: """
            Let several hosts write to an image at the same time, for cluster file systems. All gateways of the image \
            need this option. Without it, the first write of a client takes the image over from its previous owner.
            """)
    var shared = false
    @Flag(help: "Refuse an image that another client uses, here or through another gateway, instead of taking it over.")
    var exclusive = false
    @Flag(help: "Wait without a timeout for the monitors, and until another server at --socket has ended.")
    var wait = false
    @Option(
        help: ArgumentHelp(
            """
            Serve an empty disk of this size in memory, by any name, instead of images: to test clients, or to measure \
            the server. Its data is lost when the server ends.
            """, valueName: "size"))
    var memory: String?
    @Option(
        help: """
            How many threads serve images at most. Each image uses one thread, and another thread starts when the \
            running ones are busy or have many images. Default: one for each processor.
            """)
    var threads: Int?
    @OptionGroup var metrics: MetricsOptions
    @OptionGroup var waiting: PollingOptions

    func validate() throws {
        guard let threads, !(1...NBDConfiguration.mostLoops).contains(threads) else { return }
        throw ValidationError("--threads is \(threads): give 1 to \(NBDConfiguration.mostLoops)")
    }

    func run() async throws {
        DaemonLog.begin()
        let sockets = try ServiceManager.takeSockets()
        var configuration = try options.configuration(
            tcp: listen ?? (sockets.isEmpty ? NBDListenOptions.standard : "none"), socket: socket, given: sockets,
            waiting)
        configuration.exitsWhenUnreachable = true
        configuration.predecessor = Predecessor()
        guard !shared || !exclusive else {
            throw CommandError(errno: EINVAL, "--shared and --exclusive conflict: give only one")
        }
        guard configuration.nvme.isEmpty || !shared && !exclusive && !exports.onlyExports else {
            throw CommandError(
                errno: EINVAL,
                "--shared, --exclusive and --only-exports do not apply to NVMe: give --nvme-listen to another gateway")
        }
        (configuration.isExclusive, configuration.waitsToStart) = (exclusive, wait)
        if let threads { configuration.loops = threads }
        configuration.dataDirectory = data ?? VhostUserPaths.data(ofGatewayAt: socket)
        configuration.requiresDataDirectory = data != nil
        for text in vhostUser {
            let parts = text.split(separator: "=", maxSplits: 1)
            guard parts.count == 2 else {
                throw CommandError(
                    errno: EINVAL,
                    "--vhost-user '\(text)': give the path of a socket and an image, as in /run/vm1.sock=rbd/vm1")
            }
            let path = String(parts[0])
            let words = parts[1].split(separator: ",serial=", omittingEmptySubsequences: false).map(String.init)
            configuration.machines.append((path: path, export: words[0]))
            guard words.count > 1 else { continue }
            try VhostUserOptions.checkSerial(words.count == 2 ? words[1] : "", in: "--vhost-user '\(text)'")
            configuration.serials[path] = words[1]
        }
        try encryption.apply(to: &configuration)
        let start = try makeDaemonStarter(configuration)
        let listener = try metrics.listener(port: MetricsServer.gatewayPort)
        try await ProcessRunner.run(
            as: "nbd", metrics: listener, isSuccessor: configuration.predecessor != nil, announce: announce
        ) { serving in
            serving(try await start())
        }
    }

    private func makeDaemonStarter(
        _ configuration: NBDConfiguration
    ) throws(CommandError) -> @Sendable () async throws -> RunningDaemon {
        let isShared = shared
        guard let memory else {
            let monitors = try cluster.monitors
            let key = identity.key(of: cluster.cluster)
            let policy = try exports.policy
            return { try await .nbd(configuration, monitors: monitors, key: key, isShared: isShared, policy: policy) }
        }
        guard !isShared, !wait, !options.waitForSpace, exports.areAllImages, data == nil else {
            throw CommandError(errno: EINVAL, "--memory serves no images: leave out the options about them")
        }
        let size: ByteCount
        do throws(RBDError) { size = try SizeText.parse(memory, unit: 1) } catch { throw CommandError(error) }
        return { try await .nbd(configuration, memory: size) }
    }
}
