import Wire

/// A pattern in which `*` stands for any text, and `?` for one character.
package struct Wildcard: Sendable {
    private enum Token: Equatable {
        case scalar(Unicode.Scalar)
        case any, one
        /// The name of the user.
        case user
    }

    private var tokens: [Token] = []

    package init(_ pattern: some StringProtocol) { add(pattern) }

    /// Parses a policy's pattern, which may contain `${aws:username}`, `${*}`, `${?}` and `${$}`. Returns nil for any
    /// other variable. With `isLiteral`, `*` and `?` are not wildcards.
    init?(policy pattern: String, isLiteral: Bool = false) {
        var rest = pattern[...]
        while let start = rest.firstRange(of: "${") {
            add(rest[..<start.lowerBound], isLiteral: isLiteral)
            guard let end = rest[start.upperBound...].firstIndex(of: "}") else { return nil }
            let variable = rest[start.upperBound..<end]
            if variable.lowercased() == "aws:username" {
                tokens.append(.user)
            } else {
                guard ["*", "?", "$"].contains(variable) else { return nil }
                add(variable, isLiteral: true)
            }
            rest = rest[rest.index(after: end)...]
        }
        add(rest, isLiteral: isLiteral)
    }

    private mutating func add(_ text: some StringProtocol, isLiteral: Bool = false) {
        tokens += text.unicodeScalars.map {
            isLiteral ? .scalar($0) : $0 == "*" ? .any : $0 == "?" ? .one : .scalar($0)
        }
    }

    /// Whether the pattern can match an object resource, `BUCKET/KEY`. Assumes that the start of the pattern matches
    /// the bucket name.
    var canMatchKeys: Bool { tokens.contains(.any) || tokens.dropLast().contains(.scalar("/")) }

    /// Whether the text matches. A pattern that contains `${aws:username}` never matches for an anonymous request.
    package func matches(_ text: String, user: Name? = nil) -> Bool {
        var pattern = tokens
        if tokens.contains(.user) {
            guard let user else { return false }
            pattern = tokens.flatMap { $0 == .user ? user.text.unicodeScalars.map(Token.scalar) : [$0] }
        }
        let text = Array(text.unicodeScalars)
        var (inPattern, inText) = (0, 0)
        // The position to backtrack to. After a mismatch, the most recent `*` consumes one more character. Earlier `*`
        // tokens never need a retry.
        var retry: (inPattern: Int, inText: Int)?
        while inText < text.count {
            let token = inPattern < pattern.count ? pattern[inPattern] : nil
            if token == .any {
                inPattern += 1
                if inPattern == pattern.count { return true }
                retry = (inPattern, inText)
            } else if token == .one || token == .scalar(text[inText]) {
                (inPattern, inText) = (inPattern + 1, inText + 1)
            } else {
                guard let last = retry else { return false }
                (inPattern, inText) = (last.inPattern, last.inText + 1)
                retry = (inPattern, inText)
            }
        }
        return pattern[inPattern...].allSatisfy { $0 == .any }
    }
}
