import FileFormat
import FileStore
import FileWire
import Reports
import Wire

extension MetadataCore {
    /// The next beacon. Call `confirm` when the monitors have answered it.
    package func beacon(of server: FileSystemRecord.Server) -> MetadataBeacon {
        var beacon = MetadataBeacon(server: server)
        (beacon.state, beacon.knownEpoch) = (state, fileSystem?.epoch ?? 0)
        (beacon.running, beacon.results) = (commands.running.sorted(), commands.results)
        guard let name = fileSystem?.name, isOpen else { return beacon }
        (beacon.statistics, beacon.usedRanks) = (statistics, balancer.usedRanks)
        beacon.problems = damage.map { .init(.damage, "\(name): \($0)") }
        beacon.problems += describeRevocations(longerThan: sessionTimeout).map { .init(.lateRelease, "\(name): \($0)") }
        for session in sessions.sortedByID where !capabilities.mayGetCapability(session) {
            beacon.problems.append(
                .init(.recall, "\(name): \(session.name) keeps \(session.inodes.count) inodes, and can open no more"))
        }
        if store.stallMilliseconds >= 30_000 {
            beacon.problems.append(
                .init(.slowMetadata, "\(name): the log has waited for \(store.stallMilliseconds / 1000) s"))
        }
        return beacon
    }

    /// Drops the command results that this beacon has delivered to the monitors.
    package func confirm(_ beacon: MetadataBeacon) {
        let ids = Set(beacon.results.map(\.id))
        commands.results.removeAll { ids.contains($0.id) }
    }

    private var statistics: MetadataBeacon.Statistics {
        var metrics = MetadataBeacon.Statistics()
        (metrics.clients, metrics.capabilities, metrics.cacheBytes) = (
            sessions.count, capabilities.count, store.cachedBytes
        )
        (metrics.requests, metrics.waitingRequests) = (
            completedRequests, sessions.all.reduce(0) { $0 + $1.requests.count }
        )
        for subvolume in tree.subvolumes.values where subvolume.state != .removing {
            guard let usage = try? tree.usage(of: subvolume.id) else { continue }
            (metrics.files, metrics.bytes) = (metrics.files &+ usage.files, metrics.bytes &+ usage.bytes)
        }
        metrics.removals = tree.subvolumes.values.count { $0.state == .removing }
        metrics.waits =
            describeRevocations(longerThan: 1000)
            + (balancer.stalledMigrations + subvolumeWorker.delayedRemovals.values.sorted()).prefix(20)
            + awaitedClients.sorted().prefix(20).compactMap {
                sessions[$0].map { "all wait for \($0.name) to reconnect" }
            }
        return metrics
    }

    /// The oldest pending request, and what it waits for. Requests for file locks are left out, because they may wait
    /// indefinitely.
    package var oldestWait: DaemonReport.Wait? {
        let requests = sessions.all.lazy.flatMap(\.requests.values).filter { !$0.hasWaitedForLock }
        guard let oldest = requests.min(by: { $0.arrival < $1.arrival }) else { return nil }
        let reason = "\(oldest.session?.name ?? "") waits for \(waitReason(of: oldest))"
        return .init(seconds: (now - oldest.arrival) / 1000, reason: reason)
    }

    private func waitReason(of operation: Operation) -> String {
        for requirement in operation.requirements {
            if let holder = capabilities[requirement.inode].first(where: { $0.held != $0.granted }) {
                return "\(holder.session.name) to release \(shortPath(of: requirement.inode))"
            }
            if fileData.busyInodes.contains(requirement.inode) {
                return "the objects of \(shortPath(of: requirement.inode))"
            }
        }
        return "the server: see `nacre fs status`"
    }

    private func shortPath(of inode: InodeNumber) -> String {
        String(((try? displayPath(inode)) ?? "inode \(inode)").suffix(400))
    }

    /// Describes the oldest unconfirmed revocations. Each line gives the holder, the file's path, and the blocked
    /// clients.
    private func describeRevocations(longerThan milliseconds: UInt64) -> [String] {
        let late = capabilities.revoking.filter { now - $0.revokedSince >= milliseconds }
        return late.sorted { ($0.revokedSince, $0.inode) < ($1.revokedSince, $1.inode) }.prefix(20).map { capability in
            let wanting = capabilities[capability.inode].filter {
                !$0.granted.isSuperset(of: $0.wanted.intersection([.read, .write]))
            }
            let others =
                (capabilities.operations(waitingFor: capability.inode).compactMap(\.session) + wanting.map(\.session))
                .filter {
                    $0 !== capability.session
                }
            let names = Set(others.map(\.name)).sorted().prefix(5).joined(separator: ", ")
            let path = shortPath(of: capability.inode)
            return "\(capability.session.name) has not released \(path) for \((now - capability.revokedSince) / 1000) s"
                + (names.isEmpty ? "" : "; waiting: \(names)")
        }
    }
}
