import Authentication
import ClusterMap
import Wire

/// A certificate chain and its private key, both as PEM.
package struct DashboardCertificate: Report, Hashable, Sendable {
    package var chain: String
    package var privateKey: String
    /// In seconds since 1970.
    package var expires: UInt64
    /// The time from which health asks for a new certificate.
    package var renewal: UInt64

    package init(chain: String, privateKey: String, expires: UInt64, renewal: UInt64) {
        (self.chain, self.privateKey, self.expires, self.renewal) = (chain, privateKey, expires, renewal)
    }
}

/// How the monitors' hosts serve the dashboard.
package struct DashboardSettings: Report, Hashable, Sendable {
    package var port: UInt16
    /// False if each host listens only at the address of its monitor.
    package var listensEverywhere: Bool
    package var certificate: DashboardCertificate
    /// The addresses and networks whose `X-Forwarded-For` is believed. From level 12 on.
    package var trustedProxies: [String]?

    package init(port: UInt16, listensEverywhere: Bool, certificate: DashboardCertificate) {
        (self.port, self.listensEverywhere, self.certificate) = (port, listensEverywhere, certificate)
    }
}

/// A disabled dashboard keeps its settings.
package struct DashboardStatus: Report, Hashable, Sendable {
    package var isEnabled: Bool
    /// Nil if the dashboard has never been enabled.
    package var settings: DashboardSettings?

    package init(isEnabled: Bool, settings: DashboardSettings?) {
        (self.isEnabled, self.settings) = (isEnabled, settings)
    }

    var activeSettings: DashboardSettings? { isEnabled ? settings : nil }
}

/// A login. It has the rights of its entity's key, and is removed with that entity.
package struct DashboardUser: Report, Hashable, Sendable {
    package var name: String
    package var entity: String
    package var passwordHash: String

    package init(name: String, entity: String, passwordHash: String) {
        (self.name, self.entity, self.passwordHash) = (name, entity, passwordHash)
    }
}

/// A login without its secrets.
package struct DashboardUserReport: Report, Hashable, Sendable {
    package var name: String
    package var entity: String
    package var caps: [String: String]

    package init(name: String, entity: String, caps: [String: String]) {
        (self.name, self.entity, self.caps) = (name, entity, caps)
    }
}

/// What a monitor tells the dashboard beside it, also without a quorum. The reader decodes the records, on its own
/// thread.
package struct DashboardState: Sendable {
    /// This monitor's address comes first.
    package let monitors: [Endpoint]
    /// Why this monitor serves no client.
    package let outage: String?
    private let records: MonitorRecords
    package let monitorName: String

    package init(_ records: MonitorRecords, identity: MonitorIdentity, voters: [Endpoint], outage: String?) {
        (self.records, self.outage, monitorName) = (records, outage, identity.name)
        monitors = [identity.endpoint] + voters.filter { $0 != identity.endpoint }
    }

    /// Nil while the dashboard is disabled.
    package var settings: DashboardSettings? { records.dashboard.activeSettings }

    /// The key for sending an `AuditEntry`. Users' keys may not, so that they cannot forge lines.
    package var monitorKey: Keyring.Entry? { EntityName.monitor(monitorName).flatMap(records.entity) }

    /// The jobs of all hosts, as far as this monitor has learned them.
    package var jobs: [JobRecord] { records.jobs }

    package func tokens(of user: String, now: UInt64) -> [DashboardToken] {
        records.validTokens(now: now).filter { $0.user == user }
    }

    /// Nil if there is no such token, or if it has ended.
    package func token(withHash hash: String, now: UInt64) -> (token: DashboardToken, key: Keyring.Entry)? {
        records[MonitorRecords.dashboardTokenKey(hash)].flatMap { try? DashboardToken(json: $0) }
            .flatMap { token in records.key(of: token, now: now).map { (token, $0) } }
    }

    package func login(_ name: String) -> (user: DashboardUser, key: Keyring.Entry)? {
        records.dashboardUser(name).flatMap { user in records.key(of: user).map { (user, $0) } }
    }
}

extension MonitorRecords {
    package static let dashboardKey = Bytes("dashboard")
    package static func dashboardUserKey(_ name: String) -> Bytes { Bytes("dashboard-user/\(name)") }

    package var dashboard: DashboardStatus {
        self[Self.dashboardKey].flatMap { try? DashboardStatus(json: $0) }
            ?? DashboardStatus(isEnabled: false, settings: nil)
    }

    package var dashboardUsers: [DashboardUser] {
        withPrefix(Self.dashboardUserKey("")).compactMap { try? DashboardUser(json: $0.value) }
    }

    package func dashboardUser(_ name: String) -> DashboardUser? {
        self[Self.dashboardUserKey(name)].flatMap { try? DashboardUser(json: $0) }
    }

    package func key(of user: DashboardUser) -> Keyring.Entry? { EntityName(user.entity).flatMap(entity) }
}

extension MapDraft {
    /// Without this, old passwords would give access to a later entity of the same name.
    mutating func removeDashboardUsers(of entity: EntityName) {
        for user in records.dashboardUsers where user.entity == entity.text {
            setRecord(MonitorRecords.dashboardUserKey(user.name), to: nil)
        }
        removeDashboardTokens { $0.entity == entity.text }
    }
}
