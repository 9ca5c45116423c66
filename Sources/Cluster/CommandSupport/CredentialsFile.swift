import Glibc
import Wire

/// The keys for an S3 server, from a file that another program has written: an AWS credentials file, `KEY=VALUE` lines,
/// the CSV file of AWS's console, the configuration of s3cmd or rclone, the `ACCESS:SECRET` of s3fs, or what
/// `nacre s3 user create` and `radosgw-admin` print. No error shows a part of the file.
package struct CredentialsFile: Hashable, Sendable {
    package let accessKey: String
    package let secretKey: String
    package let region: String?
    /// The server's URL.
    package let endpoint: String?

    /// Reads a file; `-` is standard input. Throws EINVAL unless exactly one pair of keys applies. If `profile` is
    /// given, it must exist in the file. Otherwise AWS_PROFILE selects among several profiles.
    package init(path: String, profile: String? = nil) throws(CommandError) {
        try self.init(
            text: try LocalFile.text(path, atMost: 1 << 20, what: "a file of credentials"), of: path,
            profile: profile ?? getenv("AWS_PROFILE").map { String(cString: $0) }, requiresProfile: profile != nil)
    }

    package init(text: String, of path: String, profile: String? = nil, requiresProfile: Bool = false)
        throws(CommandError)
    {
        let isJSON = ["{", "[{", "[\""].contains(where: String(text.filter { !$0.isWhitespace }.prefix(2)).hasPrefix)
        let sections = isJSON ? ["": Self.fields(ofJSON: text)] : Self.sections(of: text)
        let complete = sections.filter { $0.value[.accessKey] != nil && $0.value[.secretKey] != nil }
        let profile = profile.flatMap { $0.isEmpty ? nil : $0 } ?? "default"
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
        (self.accessKey, self.secretKey, region) = (accessKey, secretKey, fields[.region])
        let scheme = ["false", "no", "0"].contains(fields[.usesHTTPS]?.lowercased()) ? "http" : "https"
        endpoint = fields[.endpoint].map { $0.contains("://") ? $0 : "\(scheme)://\($0)" }
    }

    private enum Field {
        case accessKey, secretKey, token, region, endpoint, usesHTTPS

        init?(_ name: some StringProtocol) {
            let letters = name.lowercased().filter(\.isLetter)
            switch letters.hasPrefix("aws") ? String(letters.dropFirst(3)) : letters {
            case "accesskey", "accesskeyid": self = .accessKey
            case "secretkey", "secretaccesskey": self = .secretKey
            case "sessiontoken", "accesstoken": self = .token
            case "region", "defaultregion": self = .region
            case "endpoint", "endpointurl", "hostbase": self = .endpoint
            case "usehttps": self = .usesHTTPS
            default: return nil
            }
        }
    }

    /// The first value of each field, at any depth.
    private static func fields(ofJSON text: String) -> [Field: String] {
        var (fields, name, isValue, rest) = ([Field: String](), "", false, text[...])
        while let character = rest.popFirst() {
            guard character == "\"" else {
                if !character.isWhitespace { isValue = character == ":" }
                continue
            }
            var string = ""
            while let next = rest.popFirst(), next != "\"" {
                string.append(next == "\\" ? rest.popFirst() ?? next : next)
            }
            if isValue, !string.isEmpty, let field = Field(name), fields[field] == nil { fields[field] = string }
            (name, isValue) = (string, false)
        }
        return fields
    }

    /// The first value of each field in each `[section]`.
    private static func sections(of text: String) -> [String: [Field: String]] {
        let lines = text.split(separator: "\n").map { $0.split(whereSeparator: \.isWhitespace) }
            .filter { !($0.first?.first.map("#;".contains) ?? true) }
        if lines.count == 1, lines[0].count == 1, case let parts = lines[0][0].split(separator: ":"), parts.count == 2 {
            return ["": [.accessKey: String(parts[0]), .secretKey: String(parts[1])]]
        }
        let rows = lines.map { $0.joined(separator: " ").split(separator: ",", omittingEmptySubsequences: false) }
        if rows.count == 2, rows[0].count > 1, rows[0].count == rows[1].count {
            let fields = zip(rows[0], rows[1]).compactMap { name, value in
                Field(name).map { ($0, String(value.filter { $0 != "\"" })) }
            }
            if fields.count > 1 { return ["": Dictionary(fields) { first, _ in first }] }
        }
        var (sections, section) = ([String: [Field: String]](), "")
        for tokens in lines {
            let line = tokens.joined(separator: " ")
            if line.hasPrefix("[") {
                section = String(line.dropFirst().prefix { $0 != "]" })
                continue
            }
            for (field, value) in assignments(in: tokens) where sections[section]?[field] == nil {
                let unquoted = value.count > 1 && "\"'".contains(value.prefix(1)) && value.first == value.last
                let value = String(unquoted ? value.dropFirst().dropLast() : value)
                if !value.isEmpty { sections[section, default: [:]][field] = value }
            }
        }
        return sections
    }

    /// `name = value`, `name: value`, `access key  value`, or a shell's `export A=1 B=2`.
    private static func assignments(in fields: [Substring]) -> [(Field, Substring)] {
        if fields.first == "export" { return fields.dropFirst().flatMap { assignments(in: [$0]) } }
        if fields.count == 3, fields[1] == "key", let field = Field(fields[0] + fields[1]) {
            return [(field, fields[2])]
        }
        let line = fields.prefix { $0 != "#" && $0 != ";" }.joined(separator: " ")
        guard let sign = line.firstIndex(where: "=:".contains), let field = Field(line[..<sign]) else { return [] }
        return [(field, line[sign...].dropFirst().drop { $0 == " " })]
    }
}
