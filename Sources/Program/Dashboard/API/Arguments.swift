import DashboardServer
import JSONTree
import Reports
import S3Wire
import Wire

/// The checked values of a request's parameters. A POST has them in its body, and other requests in their query.
package struct Arguments: Sendable {
    private var values: [String: String] = [:]

    /// Throws 400 if a parameter is unknown, repeated, missing or not valid. No message shows a value, because it may
    /// be a password.
    package init(of request: WebRequest, _ parameters: [Parameter]) throws(WebError) {
        let isInBody = request.method == "POST"
        guard isInBody ? request.query.isEmpty : request.body.isEmpty else {
            throw WebError(400, "give the parameters of a \(request.method) only in its \(isInBody ? "body" : "query")")
        }
        let given = try isInBody ? Self.fields(ofBody: request.body) : Self.fields(ofQuery: request.query, parameters)
        let names = parameters.map(\.name)
        if let unknown = given.keys.filter({ !names.contains($0) }).min() {
            let known = names.isEmpty ? "none" : names.joined(separator: ", ")
            throw WebError(400, "there is no parameter '\(Text.short(unknown))': this route takes \(known)")
        }
        for parameter in parameters { values[parameter.name] = try Self.text(of: given[parameter.name], parameter) }
    }

    subscript(name: String) -> String? { values[name] }

    func required(_ name: String) -> String {
        guard let value = values[name] else { preconditionFailure("the route does not require '\(name)'") }
        return value
    }

    func integer(_ name: String) -> Int? { values[name].flatMap { Int($0) } }

    private static func text(of value: JSONValue?, _ parameter: Parameter) throws(WebError) -> String? {
        guard let value else {
            guard parameter.isRequired else { return nil }
            throw WebError(400, "'\(parameter.name)' is missing: give \(parameter.expectation)")
        }
        if case .text(let text) = value, text.unicodeScalars.count > TextPattern.lengthLimit {
            throw WebError(400, "'\(parameter.name)' is too long: give at most \(TextPattern.lengthLimit) characters")
        }
        guard let text = parameter.text(of: value) else {
            throw WebError(400, "'\(parameter.name)' is not valid: give \(parameter.expectation)")
        }
        return text
    }

    private static func fields(ofBody body: Bytes) throws(WebError) -> [String: JSONValue] {
        guard case .object(let fields) = JSONValue(parsing: body) else {
            throw WebError(400, "the body cannot be read: give a JSON object that has each parameter once")
        }
        return fields
    }

    private static func fields(ofQuery query: String, _ parameters: [Parameter]) throws(WebError) -> [String: JSONValue]
    {
        var fields: [String: JSONValue] = [:]
        for pair in query.split(atByte: "&") {
            let parts = pair.split(atByte: "=", maxSplits: 1, omittingEmptySubsequences: false)
                .compactMap { PercentCoding.decode($0, plusIsSpace: true) }
            guard parts.count == 2, fields[parts[0]] == nil else {
                throw WebError(400, "the query cannot be read: give each NAME=VALUE once, in percent-encoded UTF-8")
            }
            fields[parts[0]] = parameters.first { $0.name == parts[0] }?.value(inQuery: parts[1]) ?? .null
        }
        return fields
    }
}
