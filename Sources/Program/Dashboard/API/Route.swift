import DashboardServer
import Reports
import Viewers

/// An operation of the API. `Route.all` is the only source of routing, of validation and of the OpenAPI description.
struct Route: Sendable {
    enum Handler {
        case anonymous(@Sendable (DashboardSite, WebRequest, Arguments) async throws -> WebResponse)
        case loggedIn(@Sendable (Call) async throws -> WebResponse)
    }

    let method: String
    let path: String
    let summary: String
    var description: String?
    var parameters: [Parameter] = []
    /// The meaning of each successful status.
    var statuses = [200: "Done."]
    let reply: any (Decodable & Sendable).Type
    /// Tells this operation from others on the same path.
    var idSuffix = ""
    let handler: Handler

    static let prefix = "/api/"
    static let all = [openAPI] + sessions + account + views + jobs + changes

    /// The operation's name in the description: `image_create` for `/api/image/create`.
    var id: String { String(path.dropFirst(Self.prefix.count)).replacing("/", with: "_") + idSuffix }

    /// A route that only reads.
    static func get<Reply: Report & Sendable>(
        _ path: String, _ summary: String, _ parameters: [Parameter] = [],
        read: @escaping @Sendable (Call) async throws -> Reply
    ) -> Route {
        Route(
            method: "GET", path: path, summary: summary, parameters: parameters, reply: Reply.self,
            handler: .loggedIn { WebResponse(body: try await read($0).json()) })
    }

    /// Throws 404 or 405.
    static func find(_ request: WebRequest) throws(WebError) -> Route {
        let routes = all.filter { $0.path == request.path }
        guard !routes.isEmpty else {
            throw WebError(404, "there is no route \(Text.short(request.path)): \(openAPI.path) lists them")
        }
        guard let route = routes.first(where: { $0.method == request.method }) else {
            let methods = routes.map(\.method).joined(separator: ", ")
            throw WebError(405, "\(request.path) takes only \(methods)", headers: [("Allow", methods)])
        }
        return route
    }
}

/// A valid request of a user who is logged in.
struct Call: Sendable {
    let site: DashboardSite
    let request: WebRequest
    let session: Session
    let arguments: Arguments

    /// The connection with the user's key.
    func viewer() async throws -> Viewer { try await site.cluster.viewer(as: session.key) }
}
