import ClusterMap
import CommandSupport
import Commands
import Glibc
import Logging
import OSD
import RADOS
import Wire

extension Up {
    /// How long startup waits for the remaining OSDs after the last one made progress.
    private static let startupTimeout: Duration = .seconds(10)

    /// An event that startup waits for.
    private enum Progress: Sendable {
        case serves
        /// An OSD cannot start. The error is set if no other OSD is left.
        case ended(CommandError?)
        /// A timeout, which was armed while this many OSDs were still starting.
        case late(waiting: Int)
    }

    /// A mount point cannot be renamed later, so it gets the number that the cluster will give to its OSD.
    func nameNewDisks(_ plan: inout Plan, _ clusterContext: ClusterContext) async throws(CommandError) {
        guard clusterContext.isOfSeveral, let first = plan.names.firstIndex(where: plan.newDisks.contains),
            let map = await fetchMap(clusterContext)
        else { return }
        let names = try plan.disks.rename(new: Array(plan.names[first...]), in: map)
        plan.names.replaceSubrange(first..., with: names)
        plan.newDisks = Set(names.prefix(plan.newDisks.count))
    }

    func startOSDs(
        _ plan: Plan, _ clusterContext: ClusterContext, _ serving: @escaping @Sendable (RunningDaemon) -> Void
    ) async throws(CommandError) {
        let supervisor = OSDSupervisor(plan.names.map { directory + "/" + $0 }) {
            await canSpare($0, clusterContext)
        } isNeeded: {
            await isUsefulWithoutOSDs(clusterContext)
        } isRemoved: {
            await recordIfRemoved(removed: $0, clusterContext)
        }
        for name in plan.removed { Task { await startIfBackInMap(name, plan, clusterContext, supervisor, serving) } }
        if plan.names.isEmpty { return }
        let (progress, sink) = AsyncStream.makeStream(of: Progress.self)
        // New OSDs start in sequence, so that they get the same numbers as their directories.
        let new = plan.names.filter { plan.isNew($0, in: directory) }
        for row in plan.names.filter({ !new.contains($0) }).map({ [$0] }) + [new] {
            Task {
                for name in row { sink.yield(await startOSD(name, plan, clusterContext, supervisor, serving)) }
            }
        }
        var waiting = plan.names.count
        for await event in progress {
            switch event {
            case .serves: waiting -= 1
            case .ended(let last):
                if let last {
                    guard !plan.isNew, await isUsefulWithoutOSDs(clusterContext) else { throw last }
                    DaemonLog.logger("up").error("this host goes on without an OSD: \(last.description)")
                }
                waiting -= 1
            case .late(let before):
                // During setup, keep waiting for new disks. The process exits once it is ready, which would leave them
                // half initialised.
                guard !isSetup || plan.newDisks.isEmpty else { continue }
                guard before == waiting, await supervisor.stopWaitingForOSDs() else { continue }
                waiting = 0
            }
            if waiting == 0 { break }
            Task { [waiting] in
                try? await Task.sleep(for: Self.startupTimeout)
                sink.yield(.late(waiting: waiting))
            }
        }
    }

    private func startOSD(
        _ name: String, _ plan: Plan, _ clusterContext: ClusterContext, _ supervisor: OSDSupervisor,
        _ serving: @Sendable (RunningDaemon) -> Void
    ) async -> Progress {
        let path = "\(directory)/\(name)"
        do throws(CommandError) {
            let (daemon, id) = try await launchOSDDaemon(name, plan, clusterContext)
            serving(await supervisor.add(daemon, id, in: path))
            return .serves
        } catch {
            return .ended(await supervisor.handleStartFailure(path, error))
        }
    }

    /// Starts the OSD in the directory `name`.
    func launchOSDDaemon(_ name: String, _ plan: Plan, _ clusterContext: ClusterContext) async throws(CommandError) -> (
        RunningDaemon, OSDID
    ) {
        let path = "\(directory)/\(name)"
        var configuration = OSDConfiguration(
            directory: path, monitors: clusterContext.monitors, listen: Endpoint(host: clusterContext.host, port: 0),
            machine: HostName.current)
        configuration.capacity = capacity
        configuration.journalSize = journalSize
        configuration.key = clusterContext.key.entry
        configuration.waivesEncryption = encrypts == false
        if !clusterContext.hasOnlyMonitor { configuration.witnessCommand = OSDWitness.command }
        try await applyNetworks(to: &configuration)
        try await attach(name, plan, clusterContext)
        if let known = plan.known.stores[name], access(path + "/block", F_OK) != 0 {
            throw CommandError(errno: ENODEV, "the store of \(known.osd) is missing in \(path): mount its disk")
        }
        plan.disks.assignCapacityShare(&configuration, of: name, among: plan.names)
        let osd = try await RunningDaemon.startOSDWithInfo(configuration, classes: classes, polling: polling)
        updateMembership { $0.known.add(KnownDaemons.Store(id: osd.store, osd: osd.id), in: name) }
        return (osd.daemon, osd.id)
    }

    private func updateMembership(_ change: (inout Membership) -> Void) {
        do throws(CommandError) { try Membership.change(in: directory, change) } catch {
            DaemonLog.logger("up").warning("cannot save the list of this host's OSDs: \(error)")
        }
    }

    // MARK: OSDs that were removed from the cluster

    /// Starts an OSD that is recorded as removed, if it is in the OSD map again. This can happen after the monitors
    /// have temporarily used an older copy of the maps.
    private func startIfBackInMap(
        _ name: String, _ plan: Plan, _ clusterContext: ClusterContext, _ supervisor: OSDSupervisor,
        _ serving: @Sendable (RunningDaemon) -> Void
    ) async {
        guard let store = plan.known.stores[name], let map = await fetchMap(clusterContext),
            map.osds[store.osd]?.uuid == store.id
        else { return }
        _ = await startOSD(name, plan, clusterContext, supervisor, serving)
    }

    /// Returns true if the cluster has removed the OSD of a directory, and records that. Later starts then neither
    /// start nor replace the OSD.
    func recordIfRemoved(removed path: String, _ clusterContext: ClusterContext) async -> Bool {
        let name = String(path.dropFirst(directory.count + 1))
        guard let store = try? Membership(in: directory)?.known.stores[name], let map = await fetchMap(clusterContext),
            map.osds[store.osd]?.uuid != store.id
        else { return false }
        updateMembership { $0.updateKnownDaemons { $0.stores[name]?.isRemoved = true } }
        DaemonLog.logger("up").notice(
            "\(store.osd) was removed from the cluster, which does not need \(path) any more")
        return true
    }

    // MARK: Checks of the newest map

    /// The newest map; nil when there is none.
    func fetchMap(_ clusterContext: ClusterContext) async -> OSDMap? {
        guard let key = try? await serverKey(clusterContext),
            let connection = try? await ClusterConnection.open(
                monitors: clusterContext.monitors, key: key, timeoutSeconds: 10)
        else { return nil }
        let map = try? await connection.map()
        await connection.close()
        return map
    }

    /// Whether all PGs can serve without these OSDs. Returns true if no map is available.
    private func canSpare(_ osds: Set<OSDID>, _ clusterContext: ClusterContext) async -> Bool {
        await fetchMap(clusterContext)?.canSpare(osds) ?? true
    }

    /// Whether this host is useful without any OSD: other hosts have OSDs and depend on its monitor, and its virtual
    /// machines get their disks from its gateway.
    private func isUsefulWithoutOSDs(_ clusterContext: ClusterContext) async -> Bool {
        guard clusterContext.isOfSeveral else { return false }
        if clusterContext.monitors.count > 1 { return true }
        let own = Set((try? Membership(in: directory))?.known.stores.values.map(\.id) ?? [])
        return await fetchMap(clusterContext)?.osds.contains { !own.contains($0.value.uuid) } ?? false
    }

    /// Whether there are too few OSDs for any pool to serve. This is logged: otherwise, a user who creates an image would
    /// wait without an explanation.
    func hasTooFewOSDs(_ map: OSDMap, _ clusterContext: ClusterContext) -> Bool {
        let needed = map.pools.values.map { Int($0.minSize) }.min() ?? 0, count = map.osds.count
        guard count < needed else { return false }
        DaemonLog.logger("up").warning(
            """
            images cannot be used yet: the cluster has \(count == 1 ? "1 OSD" : "\(count) OSDs"), and pools need \(needed) for the copies of an object. \
            \(clusterContext.isOfSeveral ? "Let other hosts join" : "Start again with --osds \(Self.defaultOSDCount)")
            """)
        return true
    }
}
