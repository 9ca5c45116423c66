import Glibc
import RADOS
import Wire

/// A file in the format of a `ceph.conf`, as one entity sees it.
///
/// Unlike Ceph, this also reads settings before the first section, hyphens in names, and comment signs in quotes.
package struct ClusterFile {
    /// The values by section and by name. Names are normalised to underscores.
    private var sections: [String: [String: String]] = [:]
    private let entity: String
    private let cluster: String

    /// Reads a cluster's configuration file. The cluster's name defaults to that of the file.
    package init(_ path: String, for entity: String, cluster: String? = nil) throws(CommandError) {
        let text = try LocalFile.text(path, atMost: 1 << 20, what: "the file of a cluster")
        let name = path.split(separator: "/").last ?? ""
        let cluster = cluster ?? (name.hasSuffix(".conf") ? String(name.dropLast(".conf".count)) : "ceph")
        do throws(CommandError) { try self.init(text: text, for: entity, cluster: cluster) } catch {
            throw CommandError(errno: EINVAL, "\(path), \(error.description)")
        }
    }

    /// Throws EINVAL with the number of a line that cannot be read.
    package init(text: String, for entity: String, cluster: String) throws(CommandError) {
        (self.entity, self.cluster) = (entity, cluster)
        var (scanner, section) = (Scanner(text), "global")
        while let first = scanner.beginLine() {
            if first == "[" {
                section = try scanner.readSectionName()
            } else {
                let name = try scanner.readName()
                sections[section, default: [:]][name] = try scanner.value()
            }
            try scanner.endLine()
        }
    }

    /// The value of a setting; `name` is spelled with underscores. The entity's section takes precedence, then that of
    /// its type, then `[global]`.
    package func value(of name: String) -> String? { value(of: name, within: []) }

    /// The addresses in per-monitor sections, which old files have.
    var monitorAddresses: [String] {
        sections.filter { $0.key.hasPrefix("mon.") }.sorted { $0.key < $1.key }.compactMap { $0.value["mon_addr"] }
    }

    // MARK: Variables

    private var type: String { String(entity.prefix { $0 != "." }) }

    /// `outer` lists the settings that are being expanded and refer to `name`. It prevents endless recursion.
    private func value(of name: String, within outer: [String]) -> String? {
        guard !outer.contains(name), outer.count < 4,
            let text = [entity, type, "global"].lazy.compactMap({ sections[$0]?[name] }).first
        else { return nil }
        var (expanded, rest) = ("", text[...])
        while let sign = rest.firstIndex(of: "$") {
            expanded += rest[..<sign]
            let isBraced = rest[sign...].hasPrefix("${")
            let word = rest[sign...].dropFirst(isBraced ? 2 : 1).prefix { $0.isLowercase || $0 == "_" }
            let end = isBraced && rest[word.endIndex...].first == "}" ? rest.index(after: word.endIndex) : word.endIndex
            expanded += variable(word) ?? value(of: String(word), within: outer + [name]) ?? String(rest[sign..<end])
            rest = rest[end...]
        }
        return expanded + rest
    }

    private func variable(_ name: Substring) -> String? {
        switch name {
        case "cluster": cluster
        case "name": entity
        case "type": type
        case "id", "num": String(entity.dropFirst(type.count + 1))
        case "host": String(HostName.current.prefix { $0 != "." })
        case "home": getenv("HOME").map { String(cString: $0) } ?? ""
        case "pid": "\(getpid())"
        default: nil
        }
    }
}

/// Tokenises a cluster's configuration file.
private struct Scanner {
    private var rest: Substring
    private var line = 1

    init(_ text: String) { rest = text[...] }

    private func syntaxError(_ reason: String) -> CommandError {
        CommandError(errno: EINVAL, "line \(line): \(reason)")
    }

    private mutating func skipBlanksAndComment() {
        rest = rest.drop { $0 != "\n" && $0.isWhitespace }
        if rest.first == "#" || rest.first == ";" { rest = rest.drop { $0 != "\n" } }
    }

    /// Skips empty lines, and returns the first character of the next one; nil at the end.
    mutating func beginLine() -> Character? {
        skipBlanksAndComment()
        while rest.first == "\n" {
            (rest, line) = (rest.dropFirst(), line + 1)
            skipBlanksAndComment()
        }
        return rest.first
    }

    mutating func endLine() throws(CommandError) {
        skipBlanksAndComment()
        guard rest.isEmpty || rest.first == "\n" else { throw syntaxError("unexpected text after the ] or the quotes") }
    }

    /// Reads up to the end of the line, or to one of these characters. A backslash escapes the next character, or joins
    /// two lines.
    private mutating func readText(until ends: String) -> String {
        var text = ""
        while let character = rest.first, character != "\n", !ends.contains(character) {
            rest.removeFirst()
            if character != "\\" {
                text.append(character)
            } else if let next = rest.popFirst() {
                if next == "\n" { line += 1 } else { text.append(next) }
            }
        }
        return text
    }

    mutating func readSectionName() throws(CommandError) -> String {
        rest.removeFirst()
        let name = readText(until: "]")
        guard !name.isEmpty, rest.popFirst() == "]" else { throw syntaxError("a section has the form [NAME]") }
        return name
    }

    /// The words of a name may be separated by blanks, hyphens or underscores.
    mutating func readName() throws(CommandError) -> String {
        let fields = readText(until: "=#;").split { $0.isWhitespace || $0 == "-" }
        guard !fields.isEmpty, rest.popFirst() == "=" else { throw syntaxError("a setting has the form NAME = VALUE") }
        return fields.joined(separator: "_")
    }

    mutating func value() throws(CommandError) -> String {
        rest = rest.drop { $0 != "\n" && $0.isWhitespace }
        var value: Substring
        if let quote = rest.first, quote == "\"" || quote == "'" {
            rest.removeFirst()
            value = readText(until: String(quote))[...]
            guard rest.popFirst() == quote else { throw syntaxError("the closing \(quote) is missing") }
        } else {
            guard rest.first.map("“”„‘’".contains) != true else {
                throw syntaxError("write plain quotes, as in \"VALUE\"")
            }
            value = readText(until: "#;")[...]
        }
        while value.last?.isWhitespace == true { value.removeLast() }
        return String(value.drop(while: \.isWhitespace))
    }
}
