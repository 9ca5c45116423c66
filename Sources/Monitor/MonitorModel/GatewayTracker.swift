import Protocol
import Wire

/// Tracks the live reports of gateways. The records contain the list of known gateways: see `GatewayRecord`.
///
/// A gateway is silent when its session is gone, or when it has missed several reports: the host at the other end of a
/// session may fail without closing it.
package struct GatewayTracker {
    /// The latest report of a gateway.
    package struct LatestReport {
        package var report: GatewayReport
        /// The entity that the gateway has authenticated as, and a checksum that identifies its key.
        package var entity: String
        package var keyMark: UInt32
        fileprivate var session: SessionID
        fileprivate var isConnected = true
        /// When the gateway last reported.
        fileprivate var lastHeard: UInt64
    }

    package private(set) var seen: [String: LatestReport] = [:]
    /// The names of gateways, by the sessions in which they reported.
    private var namesBySession: [SessionID: String] = [:]
    private var now: UInt64
    private var lastCheck: UInt64
    /// A gateway that has not reported yet counts as silent since this time, so that it can reconnect to a new leader.
    private let leaderSince: UInt64

    /// Gateways report every 5 s, those of earlier releases every 15 s.
    private static let longestPeriodMilliseconds: UInt64 = 15_000
    private static let silenceTimeoutMilliseconds: UInt64 = 50_000
    private static let checkIntervalMilliseconds: UInt64 = 1000

    package init(now: UInt64) { (self.now, lastCheck, leaderSince) = (now, now, now) }

    /// Advances the time. True when it is time to check for silent gateways.
    package mutating func tick(now: UInt64) -> Bool {
        self.now = now
        guard now - lastCheck >= Self.checkIntervalMilliseconds else { return false }
        lastCheck = now
        return true
    }

    /// Records a report. `keyMark` is the checksum of the entity's current key, with which a new session has just
    /// authenticated.
    package mutating func record(
        _ report: GatewayReport, from session: SessionID, by entity: String, _ keyMark: @autoclosure () -> UInt32
    ) {
        let before = seen[report.name]
        // While a gateway serves, no other entity may report under its name.
        if let before, before.entity != entity, timeSinceReport(of: report.name) == nil { return }
        guard before != nil || seen.count < MonitorBounds.gateways else { return }
        let isGoingOn = before.map { $0.session == session && $0.isConnected } ?? false
        if let before { namesBySession[before.session] = nil }
        namesBySession[session] = report.name
        seen[report.name] = LatestReport(
            report: report, entity: entity, keyMark: isGoingOn ? before?.keyMark ?? 0 : keyMark(), session: session,
            lastHeard: now)
    }

    /// Records that a session's connection has broken, or that the session has ended.
    package mutating func lost(_ session: SessionID) {
        guard let name = namesBySession[session], let one = seen[name], one.isConnected else { return }
        seen[name]?.isConnected = false
        // A stalled gateway loses its session long after its last report. That must not restart its grace period.
        if now - one.lastHeard <= Self.longestPeriodMilliseconds { seen[name]?.lastHeard = now }
    }

    /// Records that a gateway has received a new key in its session.
    package mutating func renew(_ name: String, _ keyMark: UInt32) { seen[name]?.keyMark = keyMark }

    /// Forgets a gateway whose record was removed.
    package mutating func forget(_ name: String) {
        if let one = seen.removeValue(forKey: name) { namesBySession[one.session] = nil }
    }

    /// For how many milliseconds a gateway has been silent; nil while it serves.
    package func timeSinceReport(of name: String) -> UInt64? {
        guard let one = seen[name] else { return now - leaderSince }
        let time = now - one.lastHeard
        return one.isConnected && time < Self.silenceTimeoutMilliseconds ? nil : time
    }

    /// Whether a gateway has reported in the last milliseconds, and is still connected.
    func wasHeard(_ name: String, within milliseconds: UInt64) -> Bool {
        seen[name].map { $0.isConnected && now - $0.lastHeard < milliseconds } ?? false
    }

    /// The gateway that exports the image metrics of Ceph's clients to Prometheus: the first by name of those that
    /// serve and ask for them.
    package var cephClientTracker: String? {
        seen.filter { $0.value.report.tracksCephClients && timeSinceReport(of: $0.key) == nil }.keys.min()
    }
}
