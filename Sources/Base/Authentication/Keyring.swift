import Wire

/// Entities with their keys and capabilities, in the form of keyring files:
///
///     [client.admin]
///         key = AQ…==
///         caps mon = "allow *"
public struct Keyring: Hashable, Sendable {
    /// An entity's section.
    public struct Entry: Hashable, Sendable {
        public var name: EntityName
        /// Nil if the file contains only capabilities.
        public var secret: Secret?
        /// The caps strings by service name: `mon`, `osd`.
        public var capabilities: [String: String]

        public init(name: EntityName, secret: Secret?, capabilities: [String: String] = [:]) {
            self.name = name
            self.secret = secret
            self.capabilities = capabilities
        }
    }

    /// The entries, in file order.
    public private(set) var entries: [Entry]

    /// The maximum size in bytes of a keyring file.
    public static let sizeLimit = 16 << 20

    public init(_ entries: [Entry] = []) { self.entries = entries }

    /// The entry of an entity.
    public subscript(name: EntityName) -> Entry? { entries.first { $0.name == name } }

    /// Reads the text of a file. Comments begin with `#` or `;`, lines may end as on Windows, and values may be quoted.
    /// Throws an error with the number of the invalid line, but never with a key.
    public init(_ text: String) throws(AuthenticationError) {
        entries = []
        var isOfEntity = true
        // Some editors on Windows begin a file with a byte order mark.
        let text = text.unicodeScalars.first == "\u{feff}" ? Substring(text.unicodeScalars.dropFirst()) : text[...]
        for (index, line) in text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).enumerated() {
            do throws(AuthenticationError) { try parseLine(line, &isOfEntity) } catch {
                throw AuthenticationError("line \(index + 1) of the keyring: \(error)")
            }
        }
    }

    private mutating func parseLine(_ line: Substring, _ isOfEntity: inout Bool) throws(AuthenticationError) {
        let line = Self.withoutComment(line).trimmed
        if line.first == "[" {
            // Ceph's keyring files may have a `[global]` section with settings.
            isOfEntity = line.dropFirst().dropLast().trimmed != "global" || line.last != "]"
        }
        guard isOfEntity, !line.isEmpty else { return }
        if line.first == "[" {
            guard line.last == "]", let name = EntityName(String(line.dropFirst().dropLast().trimmed)) else {
                throw AuthenticationError("'\(line.prefix(80))' is not an entity: expected [client.NAME]")
            }
            // A later section of the same entity continues the earlier one.
            let entry = self[name] ?? Entry(name: name, secret: nil)
            entries.removeAll { $0.name == name }
            return entries.append(entry)
        }
        guard let sign = line.firstIndex(of: "="), !entries.isEmpty else {
            throw AuthenticationError(
                entries.isEmpty
                    ? "a [client.NAME] line must come before it" : "expected `key = …` or `caps mon = \"…\"`")
        }
        let fields = line[..<sign].split { $0.isWhitespace || $0 == "_" }
        let value = try Self.unquoted(line[line.index(after: sign)...].trimmed)
        switch fields.first {
        case "key" where fields.count == 1:
            guard let secret = Secret(text: value) else { throw AuthenticationError("the key is damaged") }
            entries[entries.count - 1].secret = secret
        case "caps" where fields.count == 2: entries[entries.count - 1].capabilities[String(fields[1])] = value
        // Old tools write this field.
        case "auid": break
        default: throw AuthenticationError("'\(line[..<sign].trimmed.prefix(80))' is neither `key` nor `caps SERVICE`")
        }
    }

    /// The line up to a comment sign outside quotes.
    private static func withoutComment(_ line: Substring) -> Substring {
        var (quote, isEscaped) = (Character?.none, false)
        for index in line.indices {
            let character = line[index]
            if isEscaped {
                isEscaped = false
            } else if character == "\\" {
                isEscaped = true
            } else if character == quote {
                quote = nil
            } else if quote == nil, character == "\"" || character == "'" {
                quote = character
            } else if quote == nil, character == "#" || character == ";" {
                return line[..<index]
            }
        }
        return line
    }

    private static func unquoted(_ value: Substring) throws(AuthenticationError) -> String {
        guard let quote = value.first, quote == "\"" || quote == "'" else { return String(value) }
        var (text, isEscaped, isOpen) = ("", false, true)
        for character in value.dropFirst() {
            guard isOpen else { throw AuthenticationError("unexpected text after the closing quote") }
            if !isEscaped, character == "\\" {
                isEscaped = true
            } else if !isEscaped, character == quote {
                isOpen = false
            } else {
                isEscaped = false
                text.append(character)
            }
        }
        guard !isOpen else { throw AuthenticationError("quotes are not closed") }
        return text
    }

    /// The text of a file, in the format of Ceph's tools.
    public var text: String {
        entries.map { entry in
            var text = "[\(entry.name)]\n"
            if let secret = entry.secret { text += "\tkey = \(secret.text)\n" }
            for (service, value) in entry.capabilities.sorted(by: { $0.key < $1.key }) {
                text += "\tcaps \(service) = \"\(Self.escaped(value))\"\n"
            }
            return text
        }.joined()
    }

    private static func escaped(_ value: String) -> String {
        String(value.flatMap { $0 == "\"" || $0 == "\\" ? ["\\", $0] : [$0] })
    }
}

/// An error in a key, a keyring or a capability, as one line that says what to do. It never contains a key.
public struct AuthenticationError: Error, Hashable, CustomStringConvertible {
    public let description: String

    public init(_ description: String) { self.description = description }
}

extension Substring {
    var trimmed: Substring {
        var text = drop(while: \.isWhitespace)
        while text.last?.isWhitespace == true { text.removeLast() }
        return text
    }
}
