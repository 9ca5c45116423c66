import ArgumentParser
import ClusterMap
import CommandSupport
import Commands
import Daemons
@preconcurrency import Glibc
import Wire

struct UpCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "up",
        abstract: "Run a whole cluster in this process: a monitor, OSDs and an NBD server.",
        discussion: """
            Keeps everything in the directory, and finds it there at the next start. Prints `ready` when everything \
            serves. If an OSD cannot start, hangs at the start, or ends later, this is reported on standard error, and \
            the others continue without it. If too few OSDs are left to serve, the process ends with an error, so that \
            it can be started again. SIGTERM or SIGINT stop it cleanly.

            It also runs a metadata server, and the backup and mirror services, once the cluster has work for them.

            For a permanent installation, use --setup, which gives each daemon a service of its own.
            """)

    @Option(
        help: ArgumentHelp("The directory with the cluster's data, which is created if necessary.", valueName: "dir"))
    var data = Up.serviceDirectory
    @Flag(
        help: """
            Set up the services, as root: start everything once with these options, then end. Afterwards run \
            `systemctl enable --now nacre`.
            """)
    var setup = false
    @Flag(help: "With --setup: succeed without a change if the host is set up with these options already.")
    var ifNeeded = false
    @Flag(
        help: """
            Only do what needs root before each start of the service: mount the disks of OSDs, and make the cluster \
            known to commands.
            """)
    var prepare = false
    @Option(
        help: ArgumentHelp(
            "Run one daemon of an existing directory, as its service does: mon, osd.N, nbd, s3, mds, backup or mirror.",
            valueName: "daemon"))
    var only: HostPart?
    @Flag(help: ArgumentHelp("Start the service of each daemon, as the service `nacre` does.", visibility: .hidden))
    var startServices = false
    @Option(help: "How many OSDs this host should have; 0 for none. Default: 3, or 1 on a host that joins others.")
    var osds: Int?
    @Option(
        help: ArgumentHelp(
            """
            A disk for a new OSD; repeat it for more. A block device must be empty, and gets a file system. An empty \
            directory works, too. Needed once.
            """, valueName: "path"))
    var osdDisk: [String] = []
    @Option(
        help: ArgumentHelp(
            """
            How many OSDs each disk of --osd-disk gets. An OSD uses one processor, so a fast disk needs several. The \
            copies of an object go to different disks. Default: 1.
            """, valueName: "number"))
    var osdsPerDisk: Int?
    @OptionGroup var encryption: DiskEncryptionOptions
    @Option(
        help: ArgumentHelp(
            "Join the cluster of another host with this token, which `nacre auth invite` prints there. Needed once.",
            valueName: "token"))
    var join: String?
    @OptionGroup var capacity: CapacityOptions
    @OptionGroup var journal: JournalOptions
    @OptionGroup var classes: ClassOptions
    @Option(
        help: ArgumentHelp(
            """
            The address of the monitor and the OSDs. If other hosts can reach it, a new cluster needs keys. Later \
            starts remember the address. Default: \(MonitorAddresses.standard), or for a host that joins others, the \
            address that they can reach.
            """, valueName: "host:port"))
    var monListen: String?
    @Option(
        name: [.customShort("m"), .long],
        help: ArgumentHelp(
            "The address of a monitor on another host, if the addresses of all hosts have changed. Needed once.",
            valueName: "host:port"))
    var mon: String?
    @Option(
        help: ArgumentHelp(
            "The network for traffic between OSDs, such as 10.2.0.0/24; none ends its use. Later starts remember it.",
            valueName: "network"))
    var clusterNetwork: String?
    @Option(
        help: ArgumentHelp(
            "The ports of OSDs. Later starts remember them. Default: 6800-7568.", valueName: "first-last"))
    var ports: String?
    @Option(
        help: ArgumentHelp(
            "Where this host is, such as datacenter=a; repeat it for more levels. See `nacre stretch`. Needed once.",
            valueName: "type=name"))
    var location: [String] = []
    @Flag(help: "Run no monitor on this host, which joins others.") var noMon = false
    @Flag(help: "Run no metadata server on this host.") var noMds = false
    @Option(help: ArgumentHelp("The address of the NBD server.", valueName: "host:port"))
    var nbdListen = NBDListenOptions.standard
    @Option(help: ArgumentHelp("A unix socket where the NBD server also listens.", valueName: "path"))
    var nbdSocket: String?
    @OptionGroup var nbd: NBDListenOptions
    @Option(
        help: ArgumentHelp(
            "Also serve S3, at this address. `nacre s3 user create` creates the keys that clients need.",
            valueName: "host:port"))
    var s3Listen: String?
    @Option(
        help: ArgumentHelp(
            "Serve S3 over HTTPS, with server-cert.pem and server-key.pem of this directory.", valueName: "dir"))
    var s3TlsCertificates: String?
    @Option(
        help: ArgumentHelp(
            "Accept S3 requests in which the name of the bucket is part of the host name, before this name.",
            valueName: "name"))
    var s3Domain: [String] = []
    @Option(help: ArgumentHelp(S3Options.proxyHelp, valueName: "address")) var s3TrustedProxy: [String] = []
    @Option(help: ArgumentHelp(S3Options.keysHelp, valueName: "file")) var s3MasterKeys: String?
    @Option(help: ArgumentHelp(S3Options.logHelp, valueName: "file")) var s3AccessLog: String?
    @OptionGroup var identity: IdentityOptions
    @OptionGroup var metrics: MetricsOptions
    @OptionGroup var waiting: PollingOptions

    func validate() throws {
        if noMon, monListen != nil { throw ValidationError("--mon-listen is for a monitor: leave out --no-mon") }
        if let osdsPerDisk {
            guard !osdDisk.isEmpty else {
                throw ValidationError("--osds-per-disk is for new disks: name them with --osd-disk")
            }
            guard (1...Up.osdLimit).contains(osdsPerDisk) else {
                throw ValidationError("--osds-per-disk is \(osdsPerDisk): give 1 to \(Up.osdLimit)")
            }
        }
        for word in location where word.split(separator: "=").count != 2 {
            throw ValidationError("--location is '\(word)': give TYPE=NAME, such as datacenter=a")
        }
        if ifNeeded, !setup { throw ValidationError("--if-needed is for a setup: give --setup") }
        if only != nil, setup { throw ValidationError("--setup starts all daemons: leave out --only") }
        if setup, geteuid() != 0 { throw ValidationError("--setup is for a service of this host: run it as root") }
    }

    func run() async throws {
        DaemonLog.begin()
        if prepare { return try await Up.prepare(data) }
        var up = Up(
            directory: data, osds: osds, capacity: try capacity.bytes,
            monitorListen: try monListen.map { text throws(CommandError) in
                try Endpoint(reading: text, defaultPort: MonitorAddresses.port)
            },
            nbd: try nbd.configuration(tcp: nbdListen, socket: nbdSocket, waiting), polling: waiting.polling)
        up.journalSize = try journal.bytes
        up.classes = try classes.load()
        up.key = identity.key(of: nil)
        up.token = join
        up.location = location
        if let mon { up.others = try MonitorAddresses.resolve(ClusterArguments(monitors: mon)) }
        (up.hasMonitor, up.hasMetadataServer) = (!noMon, !noMds)
        up.disks = osdDisk
        up.osdsPerDisk = osdsPerDisk
        guard s3Listen != nil || s3TrustedProxy.isEmpty && s3MasterKeys == nil && s3AccessLog == nil else {
            throw CommandError(errno: EINVAL, "the options of the S3 gateway need --s3-listen")
        }
        up.s3 = try s3Listen.map { text throws(CommandError) in
            guard FurtherServices.areBuilt else { throw FurtherServices.missing("S3") }
            var s3 = try S3Configuration(text, waiting)
            (s3.certificates, s3.domains) = (s3TlsCertificates, s3Domain)
            (s3.masterKeys, s3.accessLog) = (s3MasterKeys, s3AccessLog)
            try s3.trust(proxies: s3TrustedProxy)
            return s3
        }
        up.printMessage = announce
        up.isSetup = setup
        (up.encrypts, up.clusterNetwork, up.ports) = (encryption.encrypt, clusterNetwork, ports)
        if setup, up.isService { try refuseUnsavedOptions() }
        try up.avoidPortsOfCeph(
            isPortGiven: monListen.flatMap { try? Endpoint(reading: $0, defaultPort: 1) }.map { $0 == up.monitorListen }
                ?? false)
        if ifNeeded, try up.isSetUpAlready() { return announce("unchanged: this host is set up already") }
        let metricsPort = up.isBesideCeph ? MetricsServer.portBesideCeph : MetricsServer.port
        if startServices { return try await up.startServices() }
        up.nbd.predecessor = Predecessor()
        let isSuccessor = up.nbd.predecessor != nil
        if let only {
            let address = try MetricsServer.ListenAddress(metrics.metricsListen, port: metricsPort)
            return try await ProcessRunner.run(
                as: only.name, metrics: MetricsServer(up.metricsAddress(of: only, given: address)),
                isSuccessor: isSuccessor, announce: announce
            ) { [up] in
                try await up.start(only: only, $0)
            }
        }
        try await ProcessRunner.run(
            as: "up", last: "ready", endsWhenReady: setup, metrics: metrics.listener(port: metricsPort),
            isSuccessor: isSuccessor,
            announce: announce
        ) { [up] in
            try await up.start($0)
        }
    }

    /// Refuses options that are missing from `/etc/default/nacre`, because the services read these options only from
    /// that file.
    private func refuseUnsavedOptions() throws(CommandError) {
        func values(_ text: String?) -> [String]? { text.map { [$0] } }
        func flag(_ isGiven: Bool) -> [String]? { isGiven ? [] : nil }
        let given: [String: [String]?] = [
            "--s3-listen": values(s3Listen), "--nbd-socket": values(nbdSocket),
            "--nbd-listen": nbdListen == NBDListenOptions.standard ? nil : [nbdListen],
            "--allow-remote": flag(nbd.allowRemote), "--wait-for-space": flag(nbd.waitForSpace),
            "--nvme-listen": nbd.nvmeListen.isEmpty ? nil : nbd.nvmeListen,
            "--nvme-public-addr": nbd.nvmePublicAddr.isEmpty ? nil : nbd.nvmePublicAddr,
            "--no-mds": flag(noMds),
            "--class-dir": values(classes.classDir), "--metrics-listen": values(metrics.metricsListen),
            "--busy-poll": waiting.busyPoll == BusyPolling.standard.microseconds ? nil : ["\(waiting.busyPoll)"],
            "--s3-tls-certificates": values(s3TlsCertificates), "--s3-domain": s3Domain.isEmpty ? nil : s3Domain,
            "--s3-trusted-proxy": s3TrustedProxy.isEmpty ? nil : s3TrustedProxy,
            "--s3-master-keys": values(s3MasterKeys), "--s3-access-log": values(s3AccessLog),
        ]
        let file = "/etc/default/nacre", text = (try? LocalFile.text(file, atMost: 1 << 20, what: "settings")) ?? ""
        let words = text.split(whereSeparator: \.isNewline).filter { !$0.drop(while: \.isWhitespace).hasPrefix("#") }
            .flatMap { $0.split { $0.isWhitespace || "=\"'".contains($0) } }.map(String.init)
        let forgotten = given.compactMapValues(\.self).filter { option, values in
            !words.contains(option)
                || !values.allSatisfy { value in zip(words, words.dropFirst()).contains { $0 == (option, value) } }
        }
        guard let option = forgotten.keys.min() else { return }
        throw CommandError(
            errno: EINVAL, "--setup does not remember \(option): put it into NACRE_UP_OPTIONS in \(file)")
    }
}

extension HostPart: ExpressibleByArgument {
    package init?(argument: String) { self.init(argument) }
}
