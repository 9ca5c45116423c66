import Wire

/// Parses caps strings: grants separated by commas or semicolons.
struct CapabilityParser {
    private let service: Service
    private let text: [Character]
    private var position = 0

    private init(_ text: String, _ service: Service) {
        self.service = service
        self.text = Array(text)
    }

    /// Parses the grants in a monitor caps string.
    static func parseMonitorGrants(_ text: String) throws(AuthenticationError) -> [MonitorGrant] {
        var parser = CapabilityParser(text, .monitor)
        return try parser.parseGrants { parser throws(AuthenticationError) in try parser.parseMonitorGrant() }
    }

    /// Parses the grants in an OSD caps string.
    static func parseOSDGrants(_ text: String) throws(AuthenticationError) -> [OSDGrant] {
        var parser = CapabilityParser(text, .osd)
        return try parser.parseGrants { parser throws(AuthenticationError) in try parser.parseOSDGrant() }
    }

    private mutating func parseGrants<Grant>(
        _ grant: (inout CapabilityParser) throws(AuthenticationError) -> [Grant]
    ) throws(AuthenticationError) -> [Grant] {
        var found: [Grant] = []
        while true {
            found += try grant(&self)
            skipSpaces()
            if position == text.count { return found }
            guard text[position] == "," || text[position] == ";" else { throw syntaxError(at: position) }
            position += 1
        }
    }

    // MARK: Grants

    private mutating func parseMonitorGrant() throws(AuthenticationError) -> [MonitorGrant] {
        let start = position
        let first = readToken()
        if first == "profile" || (first == "allow" && accept("profile")) {
            let name = try readValue(mayHaveSign: true)
            guard let grants = MonitorGrant.grantsOfProfile(name) else { throw unknownProfileError(name) }
            return grants
        }
        guard first == "allow" else { throw syntaxError(at: start) }
        if accept("command") {
            var grant = MonitorGrant(command: try readValue(mayHaveSign: true))
            if accept("with") {
                repeat {
                    guard let name = readArgumentName() else { throw syntaxError(at: position) }
                    grant.arguments[name] = try readValue(mayHaveSign: true)
                } while hasArgument
            }
            return [grant]
        }
        let mark = position
        let rights = readToken()
        let fileSystem = accept("fsname") ? Name(try readValue(mayHaveSign: true)) : nil
        if rights == "*" || rights == "all" { return [MonitorGrant(rights: .all, fileSystem: fileSystem)] }
        guard let rights = Self.rightsLetters(rights) else { throw syntaxError(at: mark) }
        let known: [(Character, MonitorRights)] = [("r", .read), ("w", .write), ("x", .execute)]
        let granted: MonitorRights = known.reduce(into: []) { if rights.contains($1.0) { $0.formUnion($1.1) } }
        return [MonitorGrant(rights: granted, fileSystem: fileSystem)]
    }

    private mutating func parseOSDGrant() throws(AuthenticationError) -> [OSDGrant] {
        let start = position
        let first = readToken()
        if first == "profile" {
            let name = try readValue(mayHaveSign: true)
            let (pool, namespace) = try parseScope()
            guard let grants = OSDGrant.grantsOfProfile(name, pool, namespace) else { throw unknownProfileError(name) }
            return grants
        }
        guard first == "allow" else { throw syntaxError(at: start) }
        var (pool, namespace) = try parseScope()
        var prefix = accept("object_prefix") ? Name(try readValue()) : nil
        let isScoped = pool != nil || namespace != nil || prefix != nil
        let rights = try parseOSDRights()
        if !isScoped {
            (pool, namespace) = try parseScope()
            if accept("object_prefix") { prefix = Name(try readValue()) }
        }
        var grant = OSDGrant(rights: rights, pool: pool, namespace: namespace, prefix: prefix ?? "")
        if pool == nil, accept("tag") { grant.tag = try parseTag() }
        return [grant]
    }

    private mutating func parseTag() throws(AuthenticationError) -> FileSystemTag {
        let mark = position
        let roles: [String: FileSystemPool.Role] = ["data": .data, "metadata": .metadata]
        guard readToken() == FileSystemPool.application, let key = readArgumentName(), key == "*" || roles[key] != nil
        else {
            throw syntaxError(at: mark)
        }
        let name = try readValue(mayHaveSign: true)
        return FileSystemTag(role: roles[key], fileSystem: name == "*" || name == "all" ? nil : Name(name))
    }

    private mutating func parseOSDRights() throws(AuthenticationError) -> OSDRights {
        let mark = position
        let first = readToken()
        if first == "*" || first == "all" { return .all }
        var rights: OSDRights = []
        if let letters = Self.rightsLetters(first) {
            if letters.contains("r") { rights.insert(.read) }
            if letters.contains("w") { rights.formUnion([.write, .register]) }
            if letters.contains("x") { rights.formUnion([.classRead, .classWrite, .register]) }
        } else {
            position = mark
        }
        if accept("class-read") { rights.insert(.classRead) }
        if accept("class-write") { rights.formUnion([.classWrite, .register]) }
        guard !rights.isEmpty else { throw syntaxError(at: mark) }
        return rights
    }

    /// `rwx`, or some of these letters in this order.
    private static func rightsLetters(_ token: String) -> String? {
        !token.isEmpty && "rwx".filter(token.contains) == token ? token : nil
    }

    private mutating func parseScope() throws(AuthenticationError) -> (pool: Name?, namespace: Name?) {
        let pool = accept("pool") ? Name(try readValue(mayHaveSign: true)) : nil
        let namespace = accept("namespace") ? Name(try readValue(mayHaveSign: true, mayBeEmpty: true)) : nil
        return (pool, namespace)
    }

    // MARK: Words

    private mutating func skipSpaces() {
        while position < text.count, text[position].isWhitespace { position += 1 }
    }

    /// The next word, without quotes; empty when there is none.
    private mutating func readToken() -> String {
        skipSpaces()
        let start = position
        while position < text.count, !text[position].isWhitespace, !",;=\"'".contains(text[position]) { position += 1 }
        return String(text[start..<position])
    }

    /// Consumes the next word if it is the expected one.
    private mutating func accept(_ expected: String) -> Bool {
        let mark = position
        if readToken() == expected { return true }
        position = mark
        return false
    }

    /// The name before an equals sign.
    private mutating func readArgumentName() -> String? {
        let mark = position
        let name = readToken()
        if !name.isEmpty, position < text.count, text[position] == "=" { return name }
        position = mark
        return nil
    }

    private var hasArgument: Bool {
        var ahead = self
        return ahead.readArgumentName() != nil
    }

    /// The value after a word, with or without quotes; some words allow an equals sign in between.
    private mutating func readValue(
        mayHaveSign: Bool = false, mayBeEmpty: Bool = false
    ) throws(AuthenticationError) -> String {
        skipSpaces()
        let mark = position
        if mayHaveSign, position < text.count, text[position] == "=" { position += 1 }
        skipSpaces()
        guard position < text.count, text[position] == "\"" || text[position] == "'" else {
            let value = readToken()
            guard !value.isEmpty else { throw syntaxError(at: mark) }
            return value
        }
        guard let end = text[(position + 1)...].firstIndex(of: text[position]), mayBeEmpty || end > position + 1 else {
            throw syntaxError(at: mark)
        }
        defer { position = end + 1 }
        return String(text[(position + 1)..<end])
    }

    // MARK: Errors

    /// Uses the same wording as `ceph`.
    private func syntaxError(at mark: Int) -> AuthenticationError {
        let rest = String(text[mark...].drop(while: \.isWhitespace))
        let found = rest.isEmpty ? "the end" : "'\(rest.prefix(80))'"
        return AuthenticationError(
            "\(service.keyringName) capability parse failed, stopped at \(found) of '\(String(text).prefix(200))'")
    }

    private func unknownProfileError(_ name: String) -> AuthenticationError {
        AuthenticationError("\(service.keyringName) capability parse failed: there is no profile '\(name.prefix(80))'")
    }
}
