import Authentication
import ClusterMap
import NIOHTTP1

/// What the monitors keep for a user.
package struct Account: Sendable {
    package let passwordHash: String
    let key: Keyring.Entry

    package init(passwordHash: String, key: Keyring.Entry) { (self.passwordHash, self.key) = (passwordHash, key) }

    /// Capabilities may differ.
    func hasCredentials(of other: Account) -> Bool {
        passwordHash == other.passwordHash && key.name == other.key.name && key.secret == other.key.secret
    }
}

/// A user who is logged in, at the time of one request.
package struct Session: Sendable {
    package let user: String
    /// With its current capabilities.
    package let key: Keyring.Entry
    package let token: String
    /// Nil for an API token that does not expire.
    package let secondsLeft: Int?

    /// True for a script with an API token, which has not logged in.
    package var isOfToken: Bool { TokenSecret(token) != nil }

    package init(user: String, key: Keyring.Entry, token: String, secondsLeft: Int?) {
        (self.user, self.key, self.token, self.secondsLeft) = (user, key, token, secondsLeft)
    }

    /// The header that gives the token to a browser.
    package func cookie(for request: WebRequest) -> (name: String, value: String) {
        request.settingCookie(to: token, seconds: secondsLeft ?? 0)
    }

    /// The header that makes a browser forget its token.
    package static func expiredCookie(for request: WebRequest) -> (name: String, value: String) {
        request.settingCookie(to: "", seconds: 0)
    }
}

extension WebRequest {
    /// The token from the header `Authorization`, or else from the cookie.
    func sessionToken() throws(WebError) -> String? {
        if let words = headers.first(name: "Authorization")?.split(separator: " "), words.count == 2,
            words[0].lowercased() == "bearer"
        {
            return String(words[1])
        }
        let cookies = headers["Cookie"].flatMap { $0.split { $0 == ";" || $0 == " " } }, prefix = cookiePrefix
        guard let cookie = cookies.first(where: { $0.hasPrefix(prefix) }) else { return nil }
        // Browsers add the cookie by themselves, so a change needs an origin that `RequestGuard` has checked.
        guard method == "GET" || headers.contains(name: "Origin") else {
            throw WebError(403, "the cookie is for browsers: send the header 'Authorization: Bearer TOKEN'")
        }
        return String(cookie.dropFirst(prefix.count))
    }

    fileprivate func settingCookie(to token: String, seconds: Int) -> (name: String, value: String) {
        ("Set-Cookie", "\(cookiePrefix)\(token); Max-Age=\(seconds); Path=/; Secure; HttpOnly; SameSite=Strict")
    }

    /// All ports of a host share their cookies. With the port in the name, tunnels to two clusters work side by side.
    private var cookiePrefix: String { "__Host-nacre-\(Endpoint(authority)?.port ?? 443)=" }
}
