import Authentication
import Wire

/// Lets a script use the dashboard's API with the rights of a key. It ends when that key is replaced or removed.
///
/// The record's key has the SHA-256 of the secret. The secret itself is not stored.
package struct DashboardToken: Report, Hashable, Sendable {
    /// That of a user's own token is `USER/NAME`. Such a token also ends with its user.
    package var name: String
    package var entity: String
    /// In seconds since 1970.
    package var created: UInt64
    package var expires: UInt64?
    /// Tells the entity's key from its later ones. Absent in listings.
    package var keyMark: UInt32?

    package init(name: String, entity: String, created: UInt64, expires: UInt64?, keyMark: UInt32) {
        (self.name, self.entity, self.created, self.expires, self.keyMark) = (name, entity, created, expires, keyMark)
    }

    package var user: String? { name.firstIndex(of: "/").map { String(name[..<$0]) } }
}

extension MonitorRecords {
    package static func dashboardTokenKey(_ hash: String) -> Bytes { Bytes("dashboard-token/\(hash)") }

    /// Also those that have ended, and have not been removed yet.
    package var dashboardTokens: [(hash: String, token: DashboardToken)] {
        withPrefix(Self.dashboardTokenKey("")).compactMap { entry in
            (try? DashboardToken(json: entry.value)).map { (String(entry.key), $0) }
        }
    }

    /// Nil if the token has ended.
    package func key(of token: DashboardToken, now: UInt64) -> Keyring.Entry? {
        guard now < token.expires ?? .max, token.keyMark == keyChecksum(of: token.entity) else { return nil }
        if let user = token.user, dashboardUser(user)?.entity != token.entity { return nil }
        return EntityName(token.entity).flatMap(entity)
    }

    package func validTokens(now: UInt64) -> [DashboardToken] {
        dashboardTokens.map(\.token).filter { key(of: $0, now: now) != nil }.sorted { $0.name < $1.name }.map {
            var token = $0
            token.keyMark = nil
            return token
        }
    }
}

extension MapDraft {
    package mutating func removeDashboardTokens(where isGone: (DashboardToken) -> Bool) {
        for (hash, token) in records.dashboardTokens where isGone(token) {
            setRecord(MonitorRecords.dashboardTokenKey(hash), to: nil)
        }
    }
}
