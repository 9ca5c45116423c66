import DashboardServer
import Reports

extension Route {
    struct SessionReport: Report {
        let user: String
        let entity: String
        /// Absent for an API token that does not expire.
        let expiresIn: Int?
        /// Only in the answer to a login.
        let token: String?

        init(_ session: Session, token: String? = nil) {
            (user, entity, expiresIn, self.token) = (session.user, session.key.name.text, session.secondsLeft, token)
        }
    }

    private struct LogoutReport: Report {
        let user: String
    }

    static let sessions: [Route] = [
        Route(
            method: "POST", path: "/api/session", summary: "Log in",
            description: "Scripts send the token as `Authorization: Bearer TOKEN`. Browsers get a cookie.",
            parameters: [Parameter("name", "Name", .text(.any)), Parameter("password", "Password", .text(.any))],
            reply: SessionReport.self, idSuffix: "_create",
            handler: .anonymous { site, request, arguments in
                let session = try await site.logins.logIn(
                    name: arguments.required("name"), password: arguments.required("password"), for: request)
                return WebResponse(
                    body: SessionReport(session, token: session.token).json(), headers: [session.cookie(for: request)])
            }),
        .get("/api/session", "Show who is logged in") { SessionReport($0.session) },
        Route(
            method: "DELETE", path: "/api/session", summary: "Log out", reply: LogoutReport.self, idSuffix: "_remove",
            handler: .loggedIn { call in
                guard !call.session.isOfToken else {
                    throw WebError(409, "an API token has no session: remove the token")
                }
                await call.site.logins.logOut(call.session)
                return WebResponse(
                    body: LogoutReport(user: call.session.user).json(),
                    headers: [Session.expiredCookie(for: call.request)])
            }),
    ]
}
