import Glibc
import Wire

/// The keys for an S3 server, from a file that another program has written: an AWS credentials file, a shell's
/// assignments, the CSV file of AWS's console, the configuration of s3cmd, rclone or mc, the passwords of s3fs, or what
/// `nacre s3 user create` and `radosgw-admin` print. No error shows a part of the file.
package struct CredentialsFile: Hashable, Sendable {
    package let accessKey: String
    package let secretKey: String
    package let region: String?
    /// The server's URL.
    package let endpoint: String?

    /// Reads a file; `-` is standard input. Throws EINVAL unless exactly one pair of keys applies. If `profile` is
    /// given, it must exist in the file. Otherwise AWS_PROFILE selects among several profiles, and the bucket of
    /// `location` among the lines of s3fs.
    package init(path: String, profile: String? = nil, for location: String) throws(CommandError) {
        try self.init(
            text: try LocalFile.text(path, atMost: 1 << 20, what: "a file of credentials"), of: path,
            profile: profile ?? getenv("AWS_PROFILE").map { String(cString: $0) }, requiresProfile: profile != nil,
            bucket: location.split(separator: "/").dropFirst().first.map(String.init))
    }

    package init(
        text: String, of path: String, profile: String? = nil, requiresProfile: Bool = false, bucket: String? = nil
    ) throws(CommandError) {
        let isJSON = ["{", "[{", "[\""].contains(where: String(text.filter { !$0.isWhitespace }.prefix(2)).hasPrefix)
        let passwords = Self.sections(ofPasswords: text)
        let sections = isJSON ? Self.sections(ofJSON: text) : passwords ?? Self.sections(of: text)
        let complete = sections.filter { $0.value[.accessKey] != nil && $0.value[.secretKey] != nil }
        var profile = profile.flatMap { $0.isEmpty ? nil : $0 } ?? "default"
        if let passwords, !requiresProfile { profile = bucket.flatMap { passwords[$0] == nil ? nil : $0 } ?? "default" }
        guard
            let fields = complete[profile] ?? complete["profile \(profile)"]
                ?? (complete.count == 1 && !requiresProfile ? complete.first?.value : nil),
            let accessKey = fields[.accessKey], let secretKey = fields[.secretKey]
        else {
            throw CommandError(
                errno: EINVAL,
                complete.isEmpty
                    ? "\(path) has no S3 keys: give a file with the lines access_key = KEY and secret_key = KEY"
                    : "\(path) has \(complete.count) profile(s), and none is [\(profile)]: choose one with --profile")
        }
        guard fields[.token] == nil else {
            throw CommandError(errno: EINVAL, "\(path) has a session token, which expires: give permanent keys")
        }
        guard (accessKey + secretKey).utf8.allSatisfy({ (0x21...0x7e).contains($0) }) else {
            throw CommandError(errno: EINVAL, "a key in \(path) has a blank or a character that is not ASCII")
        }
        (self.accessKey, self.secretKey) = (accessKey, secretKey)
        region = fields[.region] ?? fields[.location].map { Self.formerRegionNames[$0.uppercased()] ?? $0 }
        let scheme = ["false", "no", "0"].contains(fields[.usesHTTPS]?.lowercased()) ? "http" : "https"
        endpoint = fields[.endpoint].map { $0.contains("://") ? $0 : "\(scheme)://\($0)" }
    }

    /// The default of s3cmd's `bucket_location` is US.
    private static let formerRegionNames = ["US": "us-east-1", "EU": "eu-west-1"]

    private typealias Sections = [String: [Field: String]]

    private enum Field {
        case accessKey, secretKey, token, region, location, endpoint, usesHTTPS

        init?(_ name: some StringProtocol) {
            let letters = name.lowercased().trimmingPrefix("$env:").filter(\.isLetter)
            switch letters.trimmingPrefix("aws") {
            case "accesskey", "accesskeyid": self = .accessKey
            case "secretkey", "secretaccesskey": self = .secretKey
            case "sessiontoken", "accesstoken", "securitytoken": self = .token
            case "region", "defaultregion": self = .region
            case "bucketlocation": self = .location
            case "endpoint", "endpointurl", "endpointurls", "hostbase", "url": self = .endpoint
            case "usehttps": self = .usesHTTPS
            default: return nil
            }
        }
    }

    /// A section for each name whose object has keys, such as an alias of mc. Of a list, the first such object counts.
    /// Other fields may be in the objects around it.
    private static func sections(ofJSON text: String) -> Sections {
        var open: [(name: String, fields: [Field: String], sections: Sections)] = [("", [:], [:])]
        var (name, isValue, rest) = ("", false, text[...])
        while let character = rest.popFirst() {
            switch character {
            case "{", "[": open.append((isValue ? name : open[open.count - 1].name, [:], [:]))
            case "}", "]":
                guard open.count > 1, var closed = open.popLast() else { return [:] }
                if closed.fields[.accessKey] != nil, closed.fields[.secretKey] != nil {
                    closed.sections = [closed.name: closed.fields]
                }
                let inner = closed.sections.mapValues { $0.merging(closed.fields) { own, _ in own } }
                open[open.count - 1].sections.merge(inner) { first, _ in first }
            case "\"":
                var string = ""
                while let next = rest.popFirst(), next != "\"" {
                    string.append(next == "\\" ? rest.popFirst() ?? next : next)
                }
                if isValue, !string.isEmpty, let field = Field(name) { open[open.count - 1].fields[field] = string }
                name = string
            default: break
            }
            if !character.isWhitespace { isValue = character == ":" }
        }
        return open[0].sections
    }

    /// The words of each line that is neither empty nor a comment.
    private static func lines(of text: String) -> [[Substring]] {
        text.split(whereSeparator: \.isNewline).map { $0.split(whereSeparator: \.isWhitespace) }
            .filter { !($0.first?.first.map("#;".contains) ?? true) }
    }

    /// The lines `ACCESS:SECRET` and `BUCKET:ACCESS:SECRET` of s3fs; nil if the text has any other.
    private static func sections(ofPasswords text: String) -> Sections? {
        var sections = Sections()
        for line in lines(of: text) {
            let parts = line[0].split(separator: ":").map(String.init)
            guard line.count == 1, (2...3).contains(parts.count), !parts.dropLast().joined().contains("="),
                Field(parts[0]) == nil
            else { return nil }
            let name = parts.count == 3 ? parts[0] : "default"
            sections[name] = sections[name] ?? [.accessKey: parts[parts.count - 2], .secretKey: parts[parts.count - 1]]
        }
        return sections
    }

    /// The first value of each field in each `[section]`.
    private static func sections(of text: String) -> Sections {
        let lines = lines(of: text)
        let rows = lines.map { $0.joined(separator: " ").split(separator: ",", omittingEmptySubsequences: false) }
        if rows.count == 2, rows[0].count > 1, rows[0].count == rows[1].count {
            let fields = zip(rows[0], rows[1]).compactMap { name, value in
                Field(name).map { ($0, String(value.filter { $0 != "\"" })) }
            }
            if fields.count > 1 { return ["": Dictionary(fields) { first, _ in first }] }
        }
        var (sections, section) = (Sections(), "")
        for tokens in lines {
            let line = tokens.joined(separator: " ")
            if line.hasPrefix("[") {
                section = String(line.dropFirst().prefix { $0 != "]" })
                continue
            }
            for (field, value) in assignments(in: tokens) where sections[section]?[field] == nil && !value.isEmpty {
                sections[section, default: [:]][field] = value
            }
        }
        return sections
    }

    /// `name = value`, `name: value`, `access key  value`, or a shell's commands.
    private static func assignments(in tokens: [Substring]) -> [(Field, String)] {
        let first = tokens[0].lowercased(), name = tokens[0].prefix { $0 != "=" }
        let isVariable = name != tokens[0] && name == name.uppercased() && name.last != ":" && tokens[0].last != "="
        if isVariable || first.hasPrefix("$env:") || ["export", "declare", "set", "setenv", "setx"].contains(first) {
            return commands(in: tokens.joined(separator: " ")).flatMap(assignments(ofCommand:))
        }
        if tokens.count == 3, tokens[1] == "key", let field = Field(tokens[0] + tokens[1]) {
            return [(field, String(tokens[2]))]
        }
        let line = tokens.prefix { $0 != "#" && $0 != ";" }.joined(separator: " ")
        guard let sign = line.firstIndex(where: "=:".contains), let field = Field(line[..<sign]) else { return [] }
        let value = line[sign...].dropFirst().drop { $0 == " " }
        let isQuoted = value.count > 1 && "\"'".contains(value.prefix(1)) && value.first == value.last
        return [(field, String(isQuoted ? value.dropFirst().dropLast() : value))]
    }

    /// The unquoted words of each command in a shell's line. A `;` or `&` inside a word ends the command only if
    /// another assignment follows, because files of variables do not quote their values.
    private static func commands(in line: String) -> [[String]] {
        var (commands, quote, rest): ([[String]], Character?, Substring) = ([[""]], nil, line[...])
        while let character = rest.popFirst() {
            let (command, word) = (commands.count - 1, commands[commands.count - 1].count - 1)
            let isAtStart = commands[command][word].isEmpty
            if character == quote || quote == nil && "\"'".contains(character) && rest.contains(character) {
                quote = quote == nil ? character : nil
            } else if quote == nil, character == " " {
                commands[command].append("")
            } else if quote == nil, character == "#", isAtStart {
                break
            } else if quote == nil, ";&".contains(character),
                isAtStart || character == ";" && (rest.first ?? " " == " " || rest.contains("="))
            {
                commands.append([""])
            } else {
                commands[command][word].append(character)
            }
        }
        return commands.map { $0.filter { !$0.isEmpty } }
    }

    /// `NAME=value`, PowerShell's `NAME = value`, or the `NAME value` of csh, fish and setx.
    private static func assignments(ofCommand words: [String]) -> [(Field, String)] {
        words.indices.compactMap { index in
            let parts = words[index].split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            guard let field = Field(parts[0]) else { return nil }
            if parts.count == 2 { return (field, String(parts[1])) }
            return words[(index + 1)...].first { $0 != "=" }.map { (field, $0) }
        }
    }
}
