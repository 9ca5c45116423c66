import DashboardServer
import Dispatch
import MonitorModel
import Reports
import Wire

/// What users may change about themselves. These are no jobs, because their secrets must not be stored.
extension Route {
    private struct TokenList: Report {
        let tokens: [DashboardToken]
    }

    private struct TokenReport: Report {
        let name: String
        /// Only for a new token.
        var token: String?
    }

    private static let password = Parameter("password", "Password", .text(.any))
    private static let tokenName = Parameter("name", "Name", .text(.name))

    static let account: [Route] = [
        Route(
            method: "POST", path: "/api/password", summary: "Change one's own password",
            description: "This ends the user's sessions, and opens a new one.",
            parameters: [password, Parameter("new_password", "New password", .text(.any))], reply: SessionReport.self,
            handler: .loggedIn(changePassword)),
        .get("/api/tokens", "List one's own API tokens") { call in
            TokenList(tokens: await call.site.cluster.tokens(of: try call.person()))
        },
        Route(
            method: "POST", path: "/api/token/create", summary: "Create an API token",
            description: "It has the user's rights, and ends with the user, or with the user's key.",
            parameters: [
                tokenName, password,
                Parameter("expires", "Expires after", .text(.duration), help: "Default: never.").optional,
            ], reply: TokenReport.self,
            handler: .loggedIn { call in
                // Otherwise a stolen session could outlast its end.
                _ = try await call.confirmedAccount()
                let (name, secret) = (try call.tokenName(), TokenSecret())
                try await call.site.cluster.changeAccount(
                    "dashboard token create",
                    ["name": name, "expires": call.arguments["expires"]].compactMapValues(\.self),
                    input: Bytes(secret.hash), for: call
                ) { $0.token(withHash: secret.hash, now: 0) != nil }
                return WebResponse(body: TokenReport(name: name, token: secret.text).json())
            }),
        Route(
            method: "POST", path: "/api/token/remove", summary: "Remove one's own API token", parameters: [tokenName],
            reply: TokenReport.self,
            handler: .loggedIn { call in
                let name = try call.tokenName()
                try await call.site.cluster.changeAccount("dashboard token rm", ["name": name], for: call) {
                    !$0.tokens(of: call.session.user, now: 0).contains { $0.name == name }
                }
                return WebResponse(body: TokenReport(name: name).json())
            }),
    ]

    @Sendable private static func changePassword(_ call: Call) async throws -> WebResponse {
        let (user, new) = (try call.person(), call.arguments.required("new_password"))
        if let refusal = PasswordHash.refusal(of: new) { throw WebError(409, refusal) }
        let account = try await call.confirmedAccount()
        let hash = await withCheckedContinuation { continuation in
            DispatchQueue.global().async { continuation.resume(returning: PasswordHash(of: new)) }
        }
        guard let hash else { throw WebError(503, "there is too little memory to hash the password") }
        try await call.site.cluster.changeAccount(
            "dashboard user password", ["name": user], input: Bytes("\(account.passwordHash)\n\(hash.text)"), for: call
        ) { $0.login(user)?.user.passwordHash != account.passwordHash }
        let session = await call.site.logins.open(user, Account(passwordHash: hash.text, key: call.session.key))
        return WebResponse(
            body: SessionReport(session, token: session.token).json(), headers: [session.cookie(for: call.request)])
    }
}

extension Call {
    /// The name of the user, who must have logged in.
    fileprivate func person() throws(WebError) -> String {
        guard !session.isOfToken else { throw WebError(403, "an API token has no account: log in with a password") }
        return session.user
    }

    fileprivate func tokenName() throws(WebError) -> String { "\(try person())/\(arguments.required("name"))" }

    /// A wrong password does not end the session, so it is not answered with 401.
    fileprivate func confirmedAccount() async throws(WebError) -> Account {
        let user = try person()
        do {
            return try await site.logins.check(name: user, password: arguments.required("password"), for: request)
        } catch {
            throw error.status == 401 ? WebError(403, "the password is wrong") : error
        }
    }
}
