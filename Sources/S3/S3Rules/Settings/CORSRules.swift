import S3Wire

/// Which web pages may use a bucket from a browser.
package struct CORSRules: Sendable {
    private struct Rule {
        var origins: [String]
        var methods: [String]
        var headers: [Wildcard]
        var exposed: [String]
        var maxAge: Int64?
    }

    private static let maxRules = 100
    private static let methods = ["GET", "PUT", "POST", "DELETE", "HEAD"]

    private let rules: [Rule]

    init(_ document: XMLElement) throws(S3Error) {
        try document.expect("CORSConfiguration", [], repeated: ["CORSRule"])
        guard (1...Self.maxRules).contains(document.children.count) else {
            throw S3Error(.malformedXML, "A CORS configuration has 1 to \(Self.maxRules) rules")
        }
        rules = try document.children.map(Self.parseRule)
    }

    private static func parseRule(_ element: XMLElement) throws(S3Error) -> Rule {
        try element.expect(
            nil, ["ID", "MaxAgeSeconds"], repeated: ["AllowedOrigin", "AllowedMethod", "AllowedHeader", "ExposeHeader"])
        func values(_ name: String) -> [String] { element.all(name).map { $0.text.filter { !$0.isWhitespace } } }
        let (origins, allowed, headers) = (values("AllowedOrigin"), values("AllowedMethod"), values("AllowedHeader"))
        guard !origins.isEmpty, !allowed.isEmpty else {
            throw S3Error(.malformedXML, "A CORS rule needs an AllowedOrigin and an AllowedMethod")
        }
        for method in allowed where !methods.contains(method) {
            throw S3Error(.invalidRequest, "CORS has no method \(method): use \(methods.joined(separator: ", "))")
        }
        for pattern in origins + headers where pattern.count(where: { $0 == "*" }) > 1 || pattern.contains("?") {
            throw S3Error(.invalidRequest, "'\(pattern)' can have one * as its only wildcard")
        }
        return Rule(
            origins: origins, methods: allowed, headers: headers.map { Wildcard($0.lowercased()) },
            exposed: values("ExposeHeader"), maxAge: try element.number("MaxAgeSeconds"))
    }

    /// The response headers from the first rule that allows the request; nil if none does. `headers` is the value of
    /// `Access-Control-Request-Headers`.
    package func fields(origin: String, method: String, headers: String?) -> [(name: String, value: String)]? {
        let names = (headers ?? "").lowercased().split { $0 == "," || $0.isWhitespace }.map(String.init)
        for rule in rules where rule.methods.contains(method) {
            guard let pattern = rule.origins.first(where: { Wildcard($0.lowercased()).matches(origin.lowercased()) }),
                names.allSatisfy({ name in rule.headers.contains { $0.matches(name) } })
            else { continue }
            return [
                ("Access-Control-Allow-Origin", pattern == "*" ? "*" : origin),
                ("Access-Control-Allow-Credentials", pattern == "*" ? "" : "true"),
                ("Access-Control-Allow-Methods", rule.methods.joined(separator: ", ")),
                ("Access-Control-Allow-Headers", names.joined(separator: ", ")),
                ("Access-Control-Expose-Headers", rule.exposed.joined(separator: ", ")),
                ("Access-Control-Max-Age", rule.maxAge.map { "\($0)" } ?? ""),
            ].filter { !$0.1.isEmpty }
        }
        return nil
    }
}
