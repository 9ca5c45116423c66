import Authentication
import ClusterMap
import CommandSupport
import Commands
import Glibc
import Logging
import Monitor
import RADOS
import Tasks
import Wire

/// What the daemons of this host need to know about their cluster.
struct ClusterContext: Sendable {
    /// The addresses of the monitors.
    var monitors: [Endpoint]
    /// The key with which new OSDs authenticate to the monitors.
    var key: KeySource
    /// The address of this host where its OSDs listen.
    var host: String
    /// True if other hosts may have monitors, which start independently.
    var isOfSeveral = false
    /// True if this process runs the only monitor that the cluster can have.
    var hasOnlyMonitor = false
    /// Called once this host is ready.
    var settled: @Sendable () async throws(CommandError) -> Void = {}
}

extension Up {
    /// The name of the first monitor of a cluster.
    static let firstMonitor = "a"
    /// The address of the monitor if the cluster is only for one host.
    private static let standardListen = Endpoint(host: "127.0.0.1", port: MonitorAddresses.port)

    /// Starts this host's monitor, if it has one, and finds the others.
    func startMonitorAndFindCluster(_ plan: Plan, _ serving: @Sendable (RunningDaemon) -> Void)
        async throws(CommandError)
        -> ClusterContext
    {
        var member = try Membership(in: directory)
        var joiningHost: JoiningHost?
        if let token {
            guard plan.monitor == nil || member?.invitee != nil else {
                throw CommandError(
                    errno: EEXIST, "the directory \(directory) has a cluster of its own: join with another directory")
            }
            joiningHost = try await JoiningHost(token: token, in: directory)
            member = try Membership(in: directory)
        }
        guard let member, !member.isSingleHost else { return try await startFirstMonitor(plan, serving) }
        var clusterContext = try await rejoin(as: member, plan, serving)
        if joiningHost == nil { joiningHost = try JoiningHost(unfinishedIn: directory) }
        if let joiningHost {
            clusterContext.settled = { [clusterContext] () async throws(CommandError) in
                do throws(CommandError) {
                    try await joiningHost.end(monitors: clusterContext.monitors, key: clusterContext.key)
                } catch {
                    DaemonLog.logger("up").warning("the token stays valid for the rest of its hour: \(error)")
                }
                printClientSetup()
            }
        }
        return clusterContext
    }

    /// Finds the monitors without starting one, for a daemon that has a process of its own.
    func existingCluster(_ found: Membership) async throws(CommandError) -> ClusterContext {
        var member = found
        guard !member.isSingleHost else {
            let listen = monitorListen.flatMap { $0.port == 0 ? nil : $0 } ?? member.monitors[0]
            return ClusterContext(monitors: [listen], key: ownKey, host: listen.isLoopback ? "127.0.0.1" : listen.host)
        }
        member.monitors = others + member.monitors.filter { !others.contains($0) }
        if let monitorListen { member.move(to: monitorListen) }
        return ClusterContext(
            monitors: member.monitors, key: ownKey, host: try await waitForAddress(of: member), isOfSeveral: true)
    }

    /// Refuses an address that does not belong to this host, before anything is created. A previously used address is
    /// accepted, because the network may come up after this process starts.
    func checkAddress(for member: Membership?) throws(CommandError) {
        guard others.isEmpty || token != nil || member?.isSingleHost == false else {
            throw CommandError(
                errno: EINVAL, "--mon is for a host that has joined others: for the first time, give --join TOKEN")
        }
        guard let monitorListen, member?.monitor != .at(monitorListen) else { return }
        if monitorListen.isName, !LocalAddress.isResolvable(monitorListen.host) {
            throw CommandError(errno: EADDRNOTAVAIL, "--mon-listen \(monitorListen): the host name is not known")
        }
        if let address = LocalAddress.loopback(of: monitorListen) {
            throw CommandError(
                errno: EADDRNOTAVAIL,
                "--mon-listen \(monitorListen): here \(monitorListen.host) is \(address), as /etc/hosts says, which no other host "
                    + "reaches. Give one of this host's addresses: \(HostAddresses.reachable)")
        }
        guard monitorListen.isEverywhere || !LocalAddress.isBindable(monitorListen.host) else { return }
        throw CommandError(
            errno: EADDRNOTAVAIL,
            "--mon-listen \(monitorListen) is no address of this host: it has "
                + HostAddresses.all().joined(separator: ", "))
    }

    /// A monitor that runs alone saves only its own entries: other processes may have changed the OSDs since it has read them.
    private func save(_ member: Membership, _ plan: Plan) throws(CommandError) {
        guard plan.isOfMonitor else { return try member.save(in: directory) }
        try Membership.change(in: directory) { stored in
            (stored.cluster, stored.monitors, stored.monitor) = (member.cluster, member.monitors, member.monitor)
            (stored.known.monitor, stored.osds) = (member.known.monitor, stored.osds ?? member.osds)
        }
    }

    // MARK: A single-host cluster

    /// Starts the only monitor of a cluster that is new, or that was only for this host until now.
    private func startFirstMonitor(
        _ plan: Plan, _ serving: @Sendable (RunningDaemon) -> Void
    ) async throws(CommandError) -> ClusterContext {
        guard hasMonitor else {
            throw CommandError(
                errno: EINVAL, "a cluster begins with a monitor: leave --no-mon out, or add --join TOKEN")
        }
        let monitorDirectory = "\(directory)/\(Self.monitorPrefix)\(Self.firstMonitor)"
        guard plan.monitor != nil || !plan.hasStores(in: directory) else {
            throw CommandError(
                errno: ENODEV,
                "the monitor's directory \(monitorDirectory) is missing, and without it the OSDs are of no "
                    + "use. Mount its disk, or see `nacre mon rebuild`")
        }
        let listen = monitorListen ?? Self.standardListen
        let isOpen = !listen.isLoopback
        if !isOpen, Membership.key(in: directory).entry != nil { warnOfLoopback(listen) }
        let makesKeys = isOpen && plan.isNew
        if makesKeys { try await enableAuthentication(monitorDirectory) }
        let (monitor, address) = try await RunningDaemon.startMonitorWithInfo(
            MonitorConfiguration(directory: monitorDirectory, listen: listen))
        serving(monitor)
        var clusterContext = ClusterContext(
            monitors: [address.endpoint], key: ownKey, host: isOpen ? listen.host : "127.0.0.1")
        var member = Membership(monitors: clusterContext.monitors, cluster: address.cluster)
        let previous = try Membership(in: directory)
        (member.clusterNetwork, member.ports) = (previous?.clusterNetwork, previous?.ports)
        member.location = previous?.location
        member.known = plan.known
        member.known.monitor = Self.firstMonitor
        guard isOpen else {
            clusterContext.hasOnlyMonitor = true
            member.osds = plan.osds
            try save(member, plan)
            return clusterContext
        }
        clusterContext.isOfSeveral = true
        (member.monitor, member.osds) = (.at(address.endpoint), plan.osds)
        try save(member, plan)
        if makesKeys {
            clusterContext.settled = { [clusterContext] () async throws(CommandError) in
                printClientSetup()
                printMessage(
                    try await Self.withAdministration(clusterContext) { asked throws(CommandError) in
                        try await asked.createInvitation()
                    })
            }
        }
        return clusterContext
    }

    /// The key in the directory, otherwise the one that was given.
    private var ownKey: KeySource {
        let own = Membership.key(in: directory)
        return own.entry == nil ? key : own
    }

    /// The key of the NBD server. It has its own key, so that the administrator's can be changed. If the directory has
    /// none, as with an earlier release, or if `isRefused` is true, the administrator's key is used to get one.
    func serverKey(_ clusterContext: ClusterContext, isRefused: Bool = false) async throws(CommandError) -> KeySource {
        try await getOrCreateKey(of: Self.serverEntity, serverCapabilities, clusterContext, isRefused: isRefused)
    }

    /// The key of one of this host's clients, which is created with these capabilities if necessary.
    func getOrCreateKey(
        of name: EntityName, _ capabilities: [String: String], _ clusterContext: ClusterContext, isRefused: Bool
    ) async throws(CommandError) -> KeySource {
        let own = Membership.key(of: name, in: directory), administrator = Membership.key(in: directory)
        if own.entry != nil, !isRefused { return own }
        // Either no key is needed here, or another one was given.
        guard administrator.entry != nil else { return clusterContext.key }
        let asked = ClusterContext(monitors: clusterContext.monitors, key: administrator, host: clusterContext.host)
        let entry: Keyring.Entry
        do throws(CommandError) {
            entry = try await Self.withAdministration(asked) { asked throws(CommandError) in
                try await asked.key(of: name, capabilities)
            }
        } catch {
            // A key without permission to create keys can still be allowed to open images.
            guard error.errno == EACCES else { throw error }
            return administrator
        }
        try Membership.keep(entry, in: directory)
        return Membership.key(of: name, in: directory)
    }

    private func warnOfLoopback(_ listen: Endpoint) {
        DaemonLog.logger("up").warning(
            "no other host reaches the monitor at \(listen): if there are any, give --mon-listen ADDRESS")
    }

    /// Enables authentication in a new cluster before any other host can reach it. This is idempotent.
    private func enableAuthentication(_ monitorDirectory: String) async throws(CommandError) {
        let (monitor, address) = try await RunningDaemon.startMonitorWithInfo(
            MonitorConfiguration(directory: monitorDirectory, listen: Endpoint(host: "127.0.0.1", port: 0)))
        let result: Result<Void, CommandError>
        do throws(CommandError) {
            let path = "\(directory)/\(Membership.keyring)"
            // The key exists already if an earlier attempt was interrupted here.
            let clusterContext = ClusterContext(monitors: [address.endpoint], key: ownKey, host: address.endpoint.host)
            try await Self.withAdministration(clusterContext) { administration throws(CommandError) in
                try await administration.enableAuthentication(keyring: path, cluster: nil)
            }
            result = .success(())
        } catch {
            result = .failure(error)
        }
        await monitor.stop()
        try result.get()
    }

    static func withAdministration<Reply: Sendable>(
        _ clusterContext: ClusterContext, _ body: (Administration) async throws(CommandError) -> Reply
    ) async throws(CommandError) -> Reply {
        try await ClusterConnection.with(monitors: clusterContext.monitors, key: clusterContext.key) {
            connection throws(CommandError) in
            try await body(connection.silent)
        }
    }

    // MARK: A multi-host cluster

    /// Starts with the existing membership, or with the one that the host has just got by joining.
    private func rejoin(
        as found: Membership, _ plan: Plan, _ serving: @Sendable (RunningDaemon) -> Void
    ) async throws(CommandError) -> ClusterContext {
        var member = found
        (member.osds, member.known) = (plan.osds, plan.known)
        member.monitors = others + member.monitors.filter { !others.contains($0) }
        if let monitorListen {
            // This address is used only for this start, because the others could never find the monitor there again.
            if monitorListen.isLoopback { warnOfLoopback(monitorListen) }
            member.move(to: monitorListen)
        } else if !hasMonitor {
            guard plan.monitor == nil else {
                throw CommandError(
                    errno: EINVAL,
                    "this host has a monitor, which others may count on: `nacre mon rm \(plan.monitor ?? "")`, then remove "
                        + "its directory in \(directory), and start with --no-mon")
            }
            member.monitor = .none
            member.known.monitor = nil
        }
        let host = try await waitForAddress(of: member)
        if member != found, monitorListen?.isLoopback != true { try save(member, plan) }
        let monitor = HostMonitor(
            directory: directory, name: plan.monitor, host: host, isWanted: monitorListen != nil,
            isAlone: plan.isOfMonitor, isJoining: token != nil, location: location)
        let endpoint = try await monitor.start(member, ownKey, serving)
        var clusterContext = ClusterContext(monitors: member.monitors, key: ownKey, host: host, isOfSeveral: true)
        if let (name, endpoint) = endpoint {
            clusterContext.monitors.removeAll { $0 == endpoint }
            // A new monitor has to synchronise first, so it is listed last.
            clusterContext.monitors.insert(endpoint, at: plan.monitor == nil ? clusterContext.monitors.count : 0)
            member.known.monitor = name
            if monitorListen?.isLoopback != true { member.monitor = .at(endpoint) }
            try Membership.change(in: directory) { stored in
                stored.known.monitor = name
                if monitorListen?.isLoopback != true { stored.monitor = .at(endpoint) }
            }
        }
        return clusterContext
    }

    /// The address of this host, as soon as it has one: at boot, the network may start later than this process.
    private func waitForAddress(of member: Membership) async throws(CommandError) -> String {
        var isWaiting = false
        while true {
            let missing: String
            if case .at(let endpoint) = member.monitor {
                if LocalAddress.isBindable(endpoint.host) { return endpoint.host }
                missing = "its address \(endpoint.host): if that has changed, start it with --mon-listen ADDRESS"
            } else {
                if let host = member.monitors.lazy.compactMap(LocalAddress.sourceAddress).first { return host }
                missing =
                    "a route to a monitor: they are at \(member.monitors.map(\.description).joined(separator: ", "))"
            }
            if !isWaiting { DaemonLog.logger("up").warning("this host waits for \(missing)") }
            isWaiting = true
            try await Poller(every: .seconds(1)).wait()
        }
    }

    /// Updates the monitors' addresses in `cluster.conf` until the task is cancelled, because the next start may find
    /// only some of them.
    func trackMonitorAddresses(of cluster: Cluster) async {
        await cluster.jobs.run("addresses of monitors", every: Self.refreshPeriod) {
            let monitors = try await cluster.map().monitors
            try Membership.change(in: directory) { $0.updateMonitors(monitors) }
        }
    }

    /// The time between two checks of the voting monitors.
    private static let refreshPeriod: Duration = .seconds(5)
}
