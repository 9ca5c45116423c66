import CommandSupport
import Glibc
import Reports
import Wire

/// A process that `nacre upgrade` restarts.
struct PlannedRestart: Report, Hashable, Sendable {
    var service: String
    /// The daemons in the process, such as `osd.1`.
    var daemons: [String]
    /// For the first process with a gateway: the clients that will lose their connection.
    var warnings: [String]?
}

/// `nacre upgrade`: restarts the processes of this host that run an older program, one at a time, while the others
/// serve. Finished steps are not repeated, so the same command resumes after an interruption.
package struct HostUpgrade: Sendable {
    private let services: any HostServices
    private let lock: OwnMaintenanceLock
    private let output: Output

    /// How many seconds the daemons of a restarted process may take to serve again.
    private static let timeoutSeconds = 600
    /// How many seconds the process may be missing while it restarts.
    private static let allowedDownSeconds = 10

    package init(_ services: any HostServices, _ lock: OwnMaintenanceLock, output: Output) {
        (self.services, self.lock, self.output) = (services, lock, output)
    }

    /// The processes that still need a restart, in order.
    private func servicesToRestart() throws(CommandError) -> [HostService] {
        try services.running().filter(\.isOld).sorted(by: HostService.isBefore)
    }

    /// The clients that the restart of these processes disconnects.
    private func warnings(for restarts: [HostService]) async -> [String] {
        guard restarts.contains(where: \.hasGateway) else { return [] }
        return await RestartWarnings(host: lock.host, administration: lock.administration).lines()
    }

    /// Shows what `run` would do.
    package func show() async throws(CommandError) {
        let old = try servicesToRestart()
        let (warnings, gateway) = (await warnings(for: old), old.first(where: \.hasGateway))
        let restarts = old.map { service in
            let monitors = service.daemons.monitors.sorted().map { "mon.\($0)" }
            return PlannedRestart(
                service: service.name, daemons: monitors + service.daemons.osds.sorted().map { "osd.\($0)" },
                warnings: service == gateway && !warnings.isEmpty ? warnings : nil)
        }
        output.show(restarts) { restarts in
            guard !restarts.isEmpty else { return Self.upToDateMessage }
            return restarts.map { restart in
                "restart \(restart.service)"
                    + (restart.daemons.isEmpty ? "" : ", which has \(restart.daemons.joined(separator: ", "))")
                    + (restart.warnings ?? []).map { "\n  \($0)" }.joined()
            }.joined(separator: "\n")
        }
    }

    private static var upToDateMessage: String { "all daemons of this host run \(Release.name)" }

    /// Restarts the processes. Throws if one does not start, and leaves the remaining ones as they are.
    package func run() async throws(CommandError) {
        for warning in await warnings(for: try servicesToRestart()) { output.printMessage(warning) }
        var done: Set<String> = []
        while let next = try servicesToRestart().first {
            guard done.insert(next.name).inserted else {
                throw CommandError(
                    errno: EINVAL, "\(next.name) still runs another program than this one: install this one there")
            }
            let all = try services.daemons()
            if !all.isEmpty { try await lock.wait(toStop: next.daemons, of: all, called: next.name) }
            output.printMessage("restarts \(next.name)")
            do throws(CommandError) { try await restart(next, all) } catch {
                throw CommandError(
                    errno: error.errno, "\(error.description). All other daemons of this host are as they were")
            }
        }
        if !done.isEmpty { try await lock.releaseWhenHealthy(try services.daemons()) }
        output.printMessage(Self.upToDateMessage)
    }

    private func restart(_ service: HostService, _ all: HostDaemons) async throws(CommandError) {
        let before = service.daemons.isEmpty ? [:] : try await lock.fetchUpEpochs()
        try await lock.withLockHeld(all) { [services] () throws(CommandError) in try await services.restart(service) }
        var missing: [String] = [], absences = 0
        for _ in 0..<Self.timeoutSeconds {
            let isThere = try services.running().contains { $0.name == service.name }
            // The process's supervisor may be restarting it.
            absences = isThere ? 0 : absences + 1
            guard absences < Self.allowedDownSeconds else {
                throw CommandError(errno: EIO, "\(service.name) has ended after its restart: see its log")
            }
            if service.daemons.isEmpty, isThere { return }
            missing = try await lock.missing(service.daemons, since: before)
            if missing.isEmpty, isThere { return }
            try await lock.renewAndPause(all)
        }
        throw CommandError(
            errno: ETIMEDOUT,
            "\(service.name) was restarted, and \(missing.joined(separator: ", ")) does not serve yet: see its log")
    }
}
