import BuiltInClasses
import ClusterMap
import CommandSupport
import Commands
import Glibc
import ImageCommands
import Logging
import Monitor
import NBD
import OSD
import ObjectClass
import RADOS
import Reports
import Tasks
import Wire

/// Runs the daemons of one host, or one of them, in one directory: a monitor (or the address of a remote one), OSDs, an
/// NBD server, a metadata server, and the backup and mirror services.
///
/// | path | contents |
/// |---|---|
/// | `mon.NAME/` | the monitor |
/// | `osd.N/` | OSDs; existing ones are started, and new ones are created until there are as many as requested |
/// | `keyring`, `cluster.conf` | see `Membership` |
/// | `disks` | see `OSDDisks` |
/// | `nbd.sock` | the socket of the NBD server, if the cluster has several hosts |
/// | `vhost-user/` | see `VhostUserPaths` |
///
/// `cluster.conf` also lists the daemons of earlier starts, see `KnownDaemons`. Missing ones are not recreated.
package struct Up: Sendable {
    /// The data directory, which is created if it does not exist.
    package var directory: String
    /// The minimum number of OSDs. Nil keeps the previous number; initially 3, or 1 on a host that joins others.
    package var osds: Int?
    /// Disks for new OSDs: empty block devices, or empty directories.
    package var disks: [String] = []
    /// How many OSDs each of these disks gets; nil for one.
    package var osdsPerDisk: Int?
    /// Whether new disks are encrypted; nil follows the cluster's setting.
    package var encrypts: Bool?
    /// The network for traffic between OSDs, or `none`. Nil keeps the previous one.
    package var clusterNetwork: String?
    /// The range of ports for OSDs. Nil keeps the previous one.
    package var ports: String?
    /// The host's place in the hierarchy, as words such as `datacenter=a`. Empty keeps the previous one.
    package var location: [String] = []
    /// How many bytes each new OSD may store; nil for the space of the file system.
    package var capacity: ByteCount?
    /// The size of the journal of each new OSD; nil for the default.
    package var journalSize: ByteCount?
    package var classes = ObjectClasses.builtIn
    /// The address of the monitor. Nil keeps the previous one. Initially it is a loopback address, or, on a host that
    /// joins others, an address that they can reach.
    package var monitorListen: Endpoint?
    /// The addresses of monitors on other hosts. Needed if all known monitor addresses have changed.
    package var others: [Endpoint] = []
    /// False for a host that must not have a monitor.
    package var hasMonitor = true
    /// False for a host that must not serve file systems.
    package var hasMetadataServer = true
    /// The options of the NBD server.
    package var nbd: NBDConfiguration
    /// The configuration of the S3 gateway; nil for none.
    package var s3: S3Configuration?
    /// The key of the NBD server and of new OSDs, if authentication is required and the directory has no key.
    package var key = KeySource.none
    /// The token with which this host joins an existing cluster; nil for a host that has its own cluster or has joined already.
    package var token: String?
    /// True if this process only prepares the host for its service.
    package var isSetup = false
    /// Receives messages for the user.
    package var printMessage: @Sendable (String) -> Void = { _ in }
    /// How the event loops of OSDs wait.
    package var polling: BusyPolling

    /// The prefix of the names of monitors' directories, which is also the prefix of their keys' names.
    static let monitorPrefix = "mon."
    /// The default socket of the NBD server for clients on the same host, if the cluster has several hosts.
    private static let socket = "nbd.sock"
    /// The files that the directory may contain in addition to daemons.
    private static let others = Membership.files.union([
        "lost+found", socket, OSDDisks.lock, OSDDisks.file, OSDDisks.file + LocalFile.newEnding,
        MountPoints.mark, VhostUserPaths.directoryName,
    ])

    /// The default number of OSDs for a cluster of one host.
    static let defaultOSDCount = 3
    /// The maximum number of OSDs in one process.
    package static let osdLimit = 64

    package init(
        directory: String, osds: Int?, capacity: ByteCount?, monitorListen: Endpoint?, nbd: NBDConfiguration,
        polling: BusyPolling = .standard
    ) {
        self.directory = directory
        self.osds = osds
        self.capacity = capacity
        self.monitorListen = monitorListen
        self.nbd = nbd
        self.polling = polling
    }

    /// Starts all daemons, and passes each to `serving` as soon as it is ready. If an OSD cannot start, or hangs
    /// (perhaps on its disk), this is logged, and the others continue. An OSD that becomes ready late is passed on
    /// after this function has returned.
    package func start(_ serving: @escaping @Sendable (RunningDaemon) -> Void) async throws(CommandError) {
        var up = self
        let used = try usedDisks()
        up.disks.removeAll(where: used.contains)
        if !used.isEmpty { up.osds = osds ?? 0 }
        try await up.start(adopting: used, serving)
    }

    private func start(adopting used: [String], _ serving: @escaping @Sendable (RunningDaemon) -> Void)
        async throws(CommandError)
    {
        try checkNetworks()
        var plan = try prepareDirectoryAndPlan()
        let clusterContext = try await startMonitorAndFindCluster(plan, serving)
        try rememberNetworks()
        try await applyLocation(clusterContext)
        try await nameNewDisks(&plan, clusterContext)
        try await encryptNewDisks(&plan, clusterContext)
        if !setsUpServices { try await adopt(used, into: &plan, clusterContext) }
        try await startOSDs(plan, clusterContext, serving)
        let (server, cluster) = try await startNBD(clusterContext)
        serving(server)
        let isUsable = if let map = try? await cluster?.map() { !hasTooFewOSDs(map, clusterContext) } else { true }
        if let s3 {
            // If the pools cannot serve yet, startup does not wait for S3.
            let starting = Task { await startS3(s3, clusterContext, serving) }
            if isUsable { await starting.value }
        }
        MountPoints.writeMarker(for: directory)
        try await clusterContext.settled()
        // The process ends now, and with it the connection that the tasks below would use.
        if isSetup {
            try finishSetup()
            return try await importUsedDisks(setsUpServices ? used : [], clusterContext)
        }
        if let cluster {
            for service in ServiceReport.Service.allCases {
                serving(.startBackgroundTask(ready: nil) { await run(service, clusterContext, askingThrough: cluster) })
            }
            serving(startMaintenanceJobs(through: cluster, clusterContext))
        }
    }

    /// If other hosts have monitors, a quorum may form only after this host has started.
    func startNBD(_ clusterContext: ClusterContext) async throws(CommandError) -> (RunningDaemon, Cluster?) {
        var nbd = nbd
        // The setup process is about to exit, so it must not serve virtual machines that are waiting for the real
        // service.
        nbd.servesClients = !isSetup
        nbd.dataDirectory = directory
        if clusterContext.isOfSeveral, nbd.hasNoSocket { nbd.listen.append(.unix(path: "\(directory)/\(Self.socket)")) }
        var isRefused = false
        while true {
            do throws(CommandError) {
                var cluster: Cluster?
                let key = try await serverKey(clusterContext, isRefused: isRefused)
                let server = try await RunningDaemon.nbd(nbd, monitors: clusterContext.monitors, key: key) {
                    cluster = $0
                }
                return (server, cluster)
            } catch {
                let isAnother = error.errno == EACCES && !isRefused
                isRefused = error.errno == EACCES
                if isAnother { continue }
                // In the meantime, the OSDs and the monitor of this host serve others.
                guard clusterContext.isOfSeveral, isRefused || error.errno == ETIMEDOUT else { throw error }
                DaemonLog.logger("up").warning("the NBD server waits for monitors: \(error.description)")
            }
            try await Poller(every: .seconds(1)).wait()
        }
    }

    /// What startup has found in the directory, and what it will create there.
    struct Plan {
        /// The names of the OSDs' directories, existing ones first.
        var names: [String]
        /// How many OSDs there should be.
        var osds: Int
        /// The disks assigned to OSDs. `newDisks` names the OSDs whose disks are new.
        var disks: OSDDisks
        var newDisks: Set<String> = []
        /// The name of this host's monitor; nil if there is none yet.
        var monitor: String?
        /// True when there is no OSD yet.
        var isNew: Bool
        /// The daemons of earlier starts.
        var known: KnownDaemons
        /// The names of directories whose OSDs were removed from the cluster.
        var removed: [String]
        /// True if this process runs only the monitor.
        var isOfMonitor = false

        /// True for an OSD that must be created.
        func isNew(_ name: String, in directory: String) -> Bool {
            access("\(directory)/\(name)/block", F_OK) != 0 && known.stores[name] == nil
                && (disks.disks[name] == nil || newDisks.contains(name) || disks.sharedDisk(of: name) != nil)
        }

        /// Whether the directory has had an OSD before.
        func hasStores(in directory: String) -> Bool {
            !known.isEmpty || names.contains { access("\(directory)/\($0)/block", F_OK) == 0 }
        }
    }

    /// Creates the directory if necessary, and reads its contents.
    private func prepareDirectoryAndPlan() throws(CommandError) -> Plan {
        let member = try Membership(in: directory)
        var known = member?.known ?? KnownDaemons()
        var disks = try OSDDisks(in: directory)
        let isNewDirectory = access(directory, F_OK) != 0
        if !isNewDirectory { try lockDirectory() }
        try OSDDirectories.rename(in: directory, &known, besides: Set(disks.disks.keys)) { known throws(CommandError) in
            try Membership.change(in: directory) { $0.known = known }
        }
        var named = try disks.validate(
            self.disks, for: osdsPerDisk, leavingOut: Set(known.stores.filter(\.value.isRemoved).keys))
        if isSetup, isService { for disk in named { try Self.checkVisibleToService(disk.path) } }
        if encrypts == true { named = try markForEncryption(named, disks) }
        let perDisk = osdsPerDisk ?? 1
        try checkAddress(for: member)
        // Release 0.1 recorded nothing about a cluster of one host.
        let isThere = RunningDaemon.hasMonitorStore(in: "\(directory)/\(Self.monitorPrefix)a")
        if member == nil, disks.disks.isEmpty, !isThere { try MountPoints.requireMounted(directory) }
        let isAlone = token == nil && member?.isSingleHost != false
        let hasNoDisks = disks.disks.isEmpty && named.isEmpty
        let osds = osds ?? member?.osds ?? (hasNoDisks ? (isAlone ? Self.defaultOSDCount : 1) : 0)
        // A host without OSDs is useful only to other hosts, for example as a witness. A host may also have no OSDs
        // because all were removed.
        let least = isAlone && hasNoDisks && self.osds != nil && monitorListen == nil ? 1 : 0
        guard (least...Self.osdLimit).contains(osds) else {
            throw CommandError(errno: EINVAL, "\(osds) OSDs are asked for: give \(least) to \(Self.osdLimit)")
        }
        if mkdir(directory, 0o755) != 0, errno != EEXIST {
            throw CommandError(
                errno: errno, "cannot create the directory \(directory): \(String(cString: strerror(errno)))")
        }
        if isNewDirectory { try lockDirectory() }
        var found: [Int] = [], removed: [Int] = []
        let monitor = try monitorName()
        let entries = Set(try LocalFile.entries(of: directory))
        for (name, store) in known.stores where store.isRemoved && !entries.contains(name) {
            known.stores[name] = nil
            try disks.forget(name)
        }
        for name in entries.union(disks.disks.keys).union(known.stores.keys).sorted() where !Self.others.contains(name)
        {
            guard name.hasPrefix("osd."), let number = Int(name.dropFirst(4)), name == "osd.\(number)" else {
                continue
            }
            if known.stores[name]?.isRemoved == true { removed.append(number) } else { found.append(number) }
        }
        if found.isEmpty, monitor == nil, member == nil { try refuseUnrelatedFiles() }
        found.sort()
        // The disks that the user has named are recorded before anything else.
        let isNew = known.stores.isEmpty && found.allSatisfy { access("\(directory)/osd.\($0)", F_OK) != 0 }
        let onDisks = named.count * perDisk
        guard max(osds, found.count + onDisks) <= Self.osdLimit else {
            throw CommandError(
                errno: EINVAL,
                "the directory \(directory) holds \(found.count) OSDs, too many with the new ones: the limit is \(Self.osdLimit)"
            )
        }
        let free = (0...).lazy.filter { [taken = found + removed] in !taken.contains($0) }
        let new = Array(free.prefix(max(onDisks, osds - found.count))).map { "osd.\($0)" }
        if encrypts == true, new.count > onDisks { throw OSDDisks.cannotEncryptError("\(directory)/\(new[onDisks])") }
        for (index, disk) in named.enumerated() {
            try disks.assign(disk, to: Array(new[(index * perDisk)..<((index + 1) * perDisk)]))
        }
        return Plan(
            names: found.map { "osd.\($0)" } + new, osds: found.count + new.count, disks: disks,
            newDisks: Set(new.prefix(onDisks)), monitor: monitor, isNew: isNew,
            known: known, removed: removed.map { "osd.\($0)" })
    }

    /// The name of this host's monitor; nil if it has none.
    func monitorName() throws(CommandError) -> String? {
        try LocalFile.entries(of: directory).last { name in
            name.hasPrefix(Self.monitorPrefix) && RunningDaemon.hasMonitorStore(in: "\(directory)/\(name)")
                && !isCopiedMonitorDirectory(name)
        }.map { String($0.dropFirst(Self.monitorPrefix.count)) }
    }

    /// True if this directory is a copy of another monitor directory next to it. The maps in a copy contain the
    /// original monitor's name.
    private func isCopiedMonitorDirectory(_ name: String) -> Bool {
        MonitorDaemon.name(in: "\(directory)/\(name)").map { Self.monitorPrefix + $0 != name } ?? false
    }

    /// Refuses a directory that has unrelated files but no cluster, because the user has given the wrong path. If the
    /// directory holds a cluster, unrelated files are ignored.
    private func refuseUnrelatedFiles() throws(CommandError) {
        let all = try LocalFile.entries(of: directory).filter { !Self.others.contains($0) }
        // The creation of a monitor may have been interrupted.
        guard let name = all.filter({ !$0.hasPrefix(Self.monitorPrefix) }).min() else { return }
        throw CommandError(
            errno: ENOTEMPTY,
            "the directory \(directory) holds '\(name)' and no cluster of `nacre up`: choose an empty one")
    }
}
