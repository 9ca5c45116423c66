import DashboardServer
import JSONTree
import Reports
import Wire

/// The description of all routes, in OpenAPI 3.1. The page builds its forms from it.
package enum OpenAPI {
    private struct ErrorReport: Report {
        let error: String
    }

    private static let errors: KeyValuePairs = [
        "400": "The request does not match this description.",
        "401": "There is no session, or the password is wrong.",
        "403": "The user's key does not allow this, or the request comes from another site.",
        "404": "Something that the request names does not exist.",
        "409": "The command has refused the request, or has failed.",
        "429": "There are too many failed logins, or too many running jobs.",
        "503": "The cluster does not answer.",
        "default": "The server has refused the request.",
    ]

    package static let document: Bytes = {
        var paths: JSONFields = [:]
        for path in Route.all.map(\.path) {
            paths[path] = JSONFields(
                Route.all.filter { $0.path == path }.map { ($0.method.lowercased(), operation($0)) })
        }
        let components: JSONFields = [
            "securitySchemes": ["session": ["type": "http", "scheme": "bearer"] as JSONFields] as JSONFields,
            "responses": JSONFields(errors.map { ($0.key, response($0.value, ErrorReport.self)) }),
        ]
        let document: JSONFields = [
            "openapi": "3.1.0", "info": ["title": "Nacre", "version": "1"] as JSONFields,
            "security": [["session": [String]()] as JSONFields], "paths": paths, "components": components,
        ]
        return Bytes(document.json)
    }()

    private static func operation(_ route: Route) -> JSONFields {
        var operation: JSONFields = [
            "operationId": route.id, "summary": route.summary, "description": route.description,
        ]
        if case .anonymous = route.handler { operation["security"] = [JSONFields]() }
        if route.method == "POST" {
            let schema: JSONFields = [
                "type": "object", "properties": JSONFields(route.parameters.map { ($0.name, $0.schema) }),
                "required": route.parameters.filter(\.isRequired).map(\.name), "additionalProperties": false,
            ]
            operation["requestBody"] = ["required": true, "content": content(schema)] as JSONFields
        } else {
            operation["parameters"] = route.parameters.map { parameter -> JSONFields in
                ["name": parameter.name, "in": "query", "required": parameter.isRequired, "schema": parameter.schema]
            }
        }
        var responses: JSONFields = [:]
        for (status, meaning) in route.statuses.sorted(by: <) {
            responses["\(status)"] = response(meaning, route.reply)
        }
        for (status, _) in errors { responses[status] = ["$ref": "#/components/responses/\(status)"] as JSONFields }
        return operation.with(["responses": responses])
    }

    private static func response(_ meaning: String, _ reply: any Decodable.Type) -> JSONFields {
        ["description": meaning, "content": content(SchemaProbe.schema(of: reply))]
    }

    private static func content(_ schema: JSONFields) -> JSONFields {
        ["application/json": ["schema": schema] as JSONFields]
    }
}

extension Route {
    static let openAPI: Route = Route(
        method: "GET", path: "/api/openapi.json", summary: "Describe this API", reply: JSONValue.self,
        handler: .anonymous { _, _, _ in WebResponse(body: OpenAPI.document) })
}
