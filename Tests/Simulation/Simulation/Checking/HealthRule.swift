import Messenger
import Reports

/// Checks in every run that health is not OK while requests of a gateway wait or fail. The native clients are the
/// gateways. No reply from the monitors does not count as a violation. Times are microseconds.
final class HealthRule {
    /// How long a request may wait under HEALTH_OK, at a gateway that reaches the monitors and at one that does not.
    private static let waitLimits: (reporting: UInt64, silent: UInt64) = (40_000_000, 90_000_000)
    /// The time in which a failed write must appear.
    private static let failureLimit: UInt64 = 15_000_000
    /// The time in which a client that was cut off must reconnect and report. Until then, the monitors know only of
    /// registered gateways.
    private static let reconnectLimit: UInt64 = 15_000_000
    private static let period: UInt64 = 1_000_000

    private unowned let cluster: SimulatedCluster
    /// The unanswered `health`, and when it was sent.
    private var query: (number: UInt64, time: UInt64)?
    /// The first failed write of each client for which health has not warned yet.
    private var failures: [(client: SimulatedClient, time: UInt64)] = []
    /// When each client was last seen without a way to the monitors.
    private var lastCutOff: [Entity: UInt64] = [:]
    /// The check stops at the first violation.
    private(set) var violations: [String] = []

    init(_ cluster: SimulatedCluster) {
        self.cluster = cluster
        schedule()
    }

    func writeFailed(at client: SimulatedClient) {
        if !failures.contains(where: { $0.client === client }) { failures.append((client, cluster.events.now)) }
    }

    private func schedule() {
        cluster.events.after(Self.period) { [weak self] in
            self?.check()
            self?.schedule()
        }
    }

    private func check() {
        for client in cluster.gateways where !cluster.reachesMonitors(client) {
            lastCutOff[client.identity.entity] = cluster.events.now
        }
        // Only the gateway knows of a failure, so ignore gateways that cannot reach the monitors.
        failures.removeAll { !$0.client.isAlive || !cluster.reachesMonitors($0.client) }
        if let query {
            guard let reply = cluster.administrator.takeReply(query.number) else { return failures = [] }
            self.query = nil
            guard (try? HealthReport(json: reply.output))?.isSilent == true else { return failures = [] }
            if let reason = overdue(at: query.time) {
                violations.append("health is OK, although \(reason), when asked at \(query.time / 1000) ms")
            }
        }
        if violations.isEmpty, !failures.isEmpty || overdue(at: cluster.events.now) != nil {
            query = (cluster.administrator.command("health"), cluster.events.now)
        }
    }

    /// What health had to show at a past time, and still has to.
    private func overdue(at time: UInt64) -> String? {
        if let failure = failures.first(where: { $0.time + Self.failureLimit < time }) {
            return "a write of \(failure.client.identity.entity) has failed"
        }
        for client in cluster.gateways where client.isRegistered || !isReconnecting(client, at: time) {
            let limit = cluster.reachesMonitors(client) ? Self.waitLimits.reporting : Self.waitLimits.silent
            guard let start = client.oldestRequestTime, start + limit < time else { continue }
            return "a request of \(client.identity.entity) has waited for \((time - start) / 1_000_000) s"
        }
        return nil
    }

    private func isReconnecting(_ client: SimulatedClient, at time: UInt64) -> Bool {
        guard cluster.reachesMonitors(client), let last = lastCutOff[client.identity.entity] else { return false }
        return time < last + Self.reconnectLimit
    }
}

extension HealthReport {
    /// True if it is OK, and not because somebody has muted a check. A warning of a risk explains no fault.
    package var isSilent: Bool {
        (status == .ok || checks.keys.allSatisfy(["MON_NO_REDUNDANCY", "POOL_MIN_SIZE_ONE"].contains))
            && mutes?.isEmpty != false
    }
}
