import ClusterMap
import CommandSupport
import Commands
import Glibc
import Logging
import Reports
import Wire

/// `nacre up --only`: one daemon of the directory, as a process of its own. It never creates an OSD.
extension Up {
    /// Starts the daemon, unless this host does not need it.
    package func start(only part: HostPart, _ serving: @escaping @Sendable (RunningDaemon) -> Void)
        async throws(CommandError)
    {
        try lockDirectory(isShared: true)
        let member = try requireMembership()
        let stores = member.known.stores, names = stores.filter { !$0.value.isRemoved }.keys.sorted()
        var plan = Plan(
            names: names, osds: member.osds ?? names.count, disks: try OSDDisks(in: directory),
            monitor: try monitorName(),
            isNew: false, known: member.known, removed: [])
        switch part {
        case .monitor:
            plan.isOfMonitor = true
            try checkAddress(for: member)
            _ = try await startMonitorAndFindCluster(plan, serving)
        case .osd(let id):
            try checkNetworks()
            try rememberNetworks()
            try await startOnly(id, plan, try await existingCluster(member), serving)
        case .nbd:
            let clusterContext = try await existingCluster(member)
            let (server, cluster) = try await startNBD(clusterContext)
            serving(server)
            guard let cluster else { return }
            serving(startMaintenanceJobs(through: cluster, clusterContext))
        case .service(let service):
            let clusterContext = try await existingCluster(member)
            serving(
                .startBackgroundTask(ready: "\(service.rawValue) \(Self.machine)") {
                    await run(service, clusterContext)
                })
        case .s3:
            guard let s3 else { throw CommandError(errno: EINVAL, "--only s3 needs --s3-listen") }
            if let failure = await tryS3(s3, try await existingCluster(member), serving) { throw failure }
        }
    }

    func requireMembership() throws(CommandError) -> Membership {
        guard let member = try Membership(in: directory) else {
            throw CommandError(errno: ENOENT, "\(directory) has no cluster: mount its disk, or run `nacre up --setup`")
        }
        return member
    }

    private func startOnly(
        _ id: OSDID, _ plan: Plan, _ clusterContext: ClusterContext, _ serving: @Sendable (RunningDaemon) -> Void
    ) async throws(CommandError) {
        guard let name = plan.known.name(of: id), let store = plan.known.stores[name] else {
            return DaemonLog.logger("up").error("\(id) is not on this host: `nacre disk add` creates OSDs")
        }
        // An OSD that is recorded as removed can reappear in the map, if the monitors have temporarily used an older
        // copy of the maps.
        if store.isRemoved, await fetchMap(clusterContext)?.osds[id]?.uuid != store.id { return }
        // Only root can mount a disk, and find out why that fails.
        let disk = plan.disks.sharedDisk(of: name) ?? name
        let isUnmounted = plan.disks.disks[disk]?.kind.id != nil && !DiskMount.isMounted("\(directory)/\(disk)")
        do throws(CommandError) {
            guard !isUnmounted || geteuid() == 0 else {
                throw CommandError(
                    errno: ENODEV,
                    "the disk of \(id) is not mounted: `journalctl -u nacre-disk@\(id.rawValue)` says why")
            }
            serving(try await launchOSDDaemon(name, plan, clusterContext).0)
        } catch {
            guard await recordIfRemoved(removed: "\(directory)/\(name)", clusterContext) else { throw error }
        }
    }

    /// Where a daemon that runs alone serves metrics. The NBD gateway takes the next port if the host has a monitor,
    /// and the S3 gateway the one after it.
    package func metricsAddress(of part: HostPart, given: MetricsServer.ListenAddress) -> MetricsServer.ListenAddress {
        guard part != .monitor else { return given }
        guard part == .nbd || part == .s3 else { return .nowhere }
        guard part == .s3 || (try? monitorName()) != nil else { return given }
        let port = part == .s3 ? MetricsServer.s3Port : MetricsServer.gatewayPort
        return switch given {
        case .asSet: .asSet(port: port)
        case .at(let endpoint): .at(Endpoint(host: endpoint.host, port: endpoint.port &+ (port - MetricsServer.port)))
        case .nowhere: .nowhere
        }
    }
}
