import SecureTransport
import Wire

/// The open sessions. One ends after a fixed time, or when its user's password or key changes.
package struct LoginSessions {
    private struct Entry {
        let user: String
        let account: Account
        let end: ContinuousClock.Instant
        var lastUse: ContinuousClock.Instant
    }

    package static let lifetime: Duration = .seconds(8 * 3600)
    /// A login beyond this limit ends the user's least recently used session.
    package static let limitPerUser = 32

    /// By the token's hash, so that the duration of a lookup reveals nothing about tokens.
    private var entries: [Bytes: Entry] = [:]

    package init() {}

    package mutating func open(
        _ token: String, user: String, account: Account, at now: ContinuousClock.Instant
    ) -> Session {
        entries = entries.filter { $0.value.end > now }
        let own = entries.filter { $0.value.user == user }.sorted { $0.value.lastUse > $1.value.lastUse }
        for (hash, _) in own.dropFirst(Self.limitPerUser - 1) { entries[hash] = nil }
        entries[Bytes(token).sha256] = Entry(user: user, account: account, end: now + Self.lifetime, lastUse: now)
        return Session(user: user, key: account.key, token: token, secondsLeft: Self.lifetime.wholeSeconds)
    }

    package func user(of token: String) -> String? { entries[Bytes(token).sha256]?.user }

    /// Nil if the session has ended. `account` is its user's current one.
    package mutating func use(_ token: String, account: Account?, at now: ContinuousClock.Instant) -> Session? {
        let hash = Bytes(token).sha256
        guard let entry = entries[hash], entry.end > now, let account, account.hasCredentials(of: entry.account) else {
            entries[hash] = nil
            return nil
        }
        entries[hash]?.lastUse = now
        return Session(user: entry.user, key: account.key, token: token, secondsLeft: (entry.end - now).wholeSeconds)
    }

    package mutating func close(_ token: String) { entries[Bytes(token).sha256] = nil }
}

extension Duration {
    /// Rounded up.
    var wholeSeconds: Int { Int(components.seconds) + (components.attoseconds > 0 ? 1 : 0) }
}
