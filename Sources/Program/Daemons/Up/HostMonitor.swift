import Authentication
import ClusterMap
import CommandSupport
import Commands
import Glibc
import Logging
import Monitor
import RADOS

/// The monitor of a host in a multi-host cluster. It follows the other monitors, and becomes a voter once the cluster
/// has enough monitors.
struct HostMonitor {
    /// The directory of `nacre up`.
    let directory: String
    /// The monitor's name; nil if there is none yet.
    let name: String?
    /// This host's address.
    let host: String
    /// True if the user has asked for a monitor, regardless of how many others exist.
    let isWanted: Bool
    /// True if the process has no other daemon, so that it ends with the monitor.
    let isAlone: Bool
    /// True if the host was given a token.
    let isJoining: Bool
    /// The host's location, as words such as `datacenter=a`.
    let location: [String]

    /// Starts the monitor, and creates it first if the cluster needs one. Returns its name and its address; nil for a
    /// host without a monitor. If there are other monitors, and this one cannot start, the reason is logged, and the
    /// host continues without it. A join fails instead, because an administrator is present to correct it.
    func start(
        _ member: Membership, _ key: KeySource, _ serving: @Sendable (RunningDaemon) -> Void
    ) async throws(CommandError) -> (name: String, place: Endpoint)? {
        // The port of the first monitor may have been chosen because the standard one is taken on all hosts.
        let first = member.monitors.first { $0.host != host }
        var listen = Endpoint(host: host, port: first?.port ?? MonitorAddresses.port)
        switch member.monitor {
        case .none: return nil
        case .at(let endpoint): listen = endpoint
        case .wanted: break
        }
        let others = member.monitors.filter { $0 != listen }
        do throws(CommandError) {
            if name == nil, let known = member.known.monitor { try await requireRemovedFromMap(known, others, key) }
            guard var configuration = try await configuration(listen, others, key) else { return nil }
            configuration.join = others
            let (daemon, place) = try await RunningDaemon.startMonitorWithInfo(configuration)
            serving(isAlone ? daemon : toleratingFailure(daemon))
            return (configuration.name, place.endpoint)
        } catch {
            guard !others.isEmpty, !isAlone else { throw error }
            if isJoining, member.known.monitor == nil {
                throw CommandError(
                    errno: error.errno,
                    "this host's monitor cannot start: \(error.description). Repeat the command when that is "
                        + "corrected, or with another --mon-listen ADDRESS:PORT")
            }
            DaemonLog.logger("up").error(
                "this host goes on without a monitor of its own until its next start: \(error.description)")
            return nil
        }
    }

    /// Refuses to replace a monitor that is still in the map. If its disk were mounted again, the old monitor would
    /// rejoin with its outdated voting state.
    private func requireRemovedFromMap(_ known: String, _ others: [Endpoint], _ key: KeySource)
        async throws(CommandError)
    {
        guard !others.isEmpty else { return }
        let connection = try await ClusterConnection.open(monitors: others, key: key, timeoutSeconds: 10)
        let map = try? await connection.map()
        await connection.close()
        guard map?.monitors.contains(where: { $0.name == known }) != false else { return }
        throw CommandError(
            errno: ENODEV,
            "its directory \(directory)/\(Up.monitorPrefix)\(known) is missing. Mount its disk, and start again. If it is gone for good, "
                + "`nacre mon rm \(known)`, and the next start makes another")
    }

    /// The configuration for a new monitor, or for the existing one. Nil if the other monitors are enough.
    private func configuration(
        _ listen: Endpoint, _ others: [Endpoint], _ key: KeySource
    ) async throws(CommandError) -> MonitorConfiguration? {
        if let name {
            var configuration = configuration(name, listen)
            // This is used until the monitor has learnt all keys.
            if let entity = EntityName.monitor(name) {
                configuration.key = try Membership.entry(of: entity, in: directory)
            }
            return configuration
        }
        guard !others.isEmpty else {
            throw CommandError(
                errno: ENOENT,
                "the only monitor's directory is gone from \(directory), and with it the cluster's maps: see `nacre mon rebuild`"
            )
        }
        guard
            let bootstrapState = try await ClusterConnection.fetchBootstrapState(
                forCandidate: Self.ownName, at: listen, always: isWanted, location: location, of: others, key: key)
        else { return nil }
        guard let entry = bootstrapState.key else {
            throw CommandError(errno: EPROTO, "the monitors gave no key for another one")
        }
        try Membership.keep(entry, in: directory)
        var configuration = configuration(String(entry.name.text.dropFirst(Up.monitorPrefix.count)), listen)
        (configuration.firstMap, configuration.key) = (bootstrapState.firstMap, entry)
        return configuration
    }

    private func configuration(_ name: String, _ listen: Endpoint) -> MonitorConfiguration {
        MonitorConfiguration(directory: "\(directory)/\(Up.monitorPrefix)\(name)", name: name, listen: listen)
    }

    /// The monitor's name, derived from the host name. It is short enough for a numeric suffix.
    static var ownName: String {
        let full = HostName.current, short = full.prefix { $0 != "." }
        return String((short.allSatisfy(\.isNumber) ? full[...] : short).prefix(MonitorBounds.name - 4))
    }

    /// If the monitor fails, the host's OSDs continue, as long as other monitors can vote.
    private func toleratingFailure(_ monitor: RunningDaemon) -> RunningDaemon {
        RunningDaemon(
            ready: monitor.ready,
            failed: { [directory] in
                guard let error = await monitor.failed() else { return nil }
                guard let member = try? Membership(in: directory),
                    member.monitors.contains(where: { Membership.Monitor.at($0) != member.monitor })
                else { return error }
                DaemonLog.logger("up").error("this host's monitor has ended, the others continue: \(error.description)")
                return nil
            }, metrics: monitor.metrics, stop: monitor.stop)
    }
}
