import Dispatch
import Logging
import S3Wire
import SecureTransport
import Wire

/// Checks passwords, and keeps the sessions of one server in memory.
package actor Logins {
    private static let maxWaiting = 16

    private let accounts: @Sendable (_ name: String) async -> Account?
    private let tokens: @Sendable (TokenSecret) async -> Session?
    private let logger: Logger?
    private var sessions = LoginSessions()
    private var throttle = LoginThrottle()
    /// Passwords are checked one at a time. That bounds their cost, and parallel attempts cannot outrun the throttle.
    private var queue: [Task<Result<Account, WebError>, Never>] = []

    /// `accounts` or `tokens` is asked for every request, so that changes apply at once.
    package init(
        logger: Logger? = nil, accounts: @escaping @Sendable (_ name: String) async -> Account?,
        tokens: @escaping @Sendable (TokenSecret) async -> Session? = { _ in nil }
    ) {
        (self.accounts, self.tokens, self.logger) = (accounts, tokens, logger)
    }

    package func logIn(name: String, password: String, for request: WebRequest) async throws(WebError) -> Session {
        open(name, try await check(name: name, password: password, for: request))
    }

    /// For a user whose password has been checked.
    package func open(_ name: String, _ account: Account) -> Session {
        sessions.open(Bytes.unguessable(32).hexadecimal, user: name, account: account, at: .now)
    }

    /// Throws 401 for a wrong password, which counts as a failed login.
    package func check(name: String, password: String, for request: WebRequest) async throws(WebError) -> Account {
        let attempt = LoginThrottle.Attempt(name: name, peer: request.peer)
        if let error = throttling(of: attempt) { throw error }
        guard queue.count < Self.maxWaiting else { throw Self.tooMany("logins at once", wait: .seconds(5)) }
        let check = Task { [previous = queue.last] in
            _ = await previous?.value
            defer { queue.removeFirst() }
            return await verify(password, of: attempt)
        }
        queue.append(check)
        return try await check.value.get()
    }

    package func session(of request: WebRequest) async throws(WebError) -> Session {
        guard let token = try request.sessionToken() else { throw Self.unauthorized("you are not logged in") }
        if let secret = TokenSecret(token) {
            guard let session = await tokens(secret) else {
                throw Self.unauthorized("the token has expired, or it or its key was removed: create another one")
            }
            return session
        }
        let account: Account? = if let user = sessions.user(of: token) { await accounts(user) } else { nil }
        guard let session = sessions.use(token, account: account, at: .now) else {
            throw Self.unauthorized("the session has ended: log in again")
        }
        return session
    }

    package func logOut(_ session: Session) { sessions.close(session.token) }

    /// An unknown name fails like a wrong password, and takes as long.
    private func verify(_ password: String, of attempt: LoginThrottle.Attempt) async -> Result<Account, WebError> {
        if let error = throttling(of: attempt) { return .failure(error) }
        let account = await accounts(attempt.name)
        let hash = account.flatMap { PasswordHash(text: $0.passwordHash) } ?? .decoy
        let matches = await withCheckedContinuation { continuation in
            DispatchQueue.global().async { continuation.resume(returning: hash.matches(password)) }
        }
        guard matches, let account else {
            throttle.failed(attempt, at: .now)
            // An unknown name may be a password in the wrong field.
            logger?.warning("failed login of \(account == nil ? "an unknown user" : attempt.name) from \(attempt.peer)")
            return .failure(Self.unauthorized("the name or the password is wrong"))
        }
        throttle.succeeded(attempt)
        logger?.notice("login of \(attempt.name) from \(attempt.peer)")
        return .success(account)
    }

    private func throttling(of attempt: LoginThrottle.Attempt) -> WebError? {
        throttle.wait(for: attempt, at: .now).map { Self.tooMany("failed logins", wait: $0) }
    }

    private static func tooMany(_ what: String, wait: Duration) -> WebError {
        let seconds = wait.wholeSeconds
        return WebError(429, "too many \(what): try again in \(seconds) s", headers: [("Retry-After", "\(seconds)")])
    }

    private static func unauthorized(_ message: String) -> WebError {
        WebError(401, message, headers: [("WWW-Authenticate", "Bearer")])
    }
}
