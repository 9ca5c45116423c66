import Glibc

/// Removes keys and passwords from text that leaves the cluster.
package enum Redaction {
    private static let removed = Array("[removed]".utf8)
    /// What follows these words on a line may be a secret.
    private static let secretNames = [
        "password", "passwd", "secret", "token", "_key", "/key", "--key", "--join", "key =",
    ]
    /// The keys of S3 and of clients have at least this many characters, without padding.
    private static let keyLength = 38

    /// Removes the rest of each line after the name of a secret, the credentials in URLs, and every word that looks like
    /// a key.
    package static func apply(to text: String) -> String {
        let lines = Array(text.utf8).split(separator: 0x0a, omittingEmptySubsequences: false).map(redacted)
        return String(decoding: Array(lines.joined(separator: [0x0a])), as: UTF8.self)
    }

    /// Treats each string as a line, so that the JSON stays valid.
    package static func apply(toJSON text: String) -> String {
        let quote = UInt8(ascii: "\""), backslash = UInt8(ascii: "\\")
        var (result, rest) = ([UInt8](), Array(text.utf8)[...])
        while let start = rest.firstIndex(of: quote) {
            var end = start + 1
            while end < rest.endIndex, rest[end] != quote { end += rest[end] == backslash ? 2 : 1 }
            guard end < rest.endIndex else { break }
            result += rest[...start] + redacted(rest[start + 1..<end]) + [quote]
            rest = rest[(end + 1)...]
        }
        return String(decoding: result + redacted(rest), as: UTF8.self)
    }

    private static func redacted(_ line: ArraySlice<UInt8>) -> [UInt8] {
        // Keep a word such as `secrets` if no value follows it.
        guard let length = lengthThroughSecretName(line),
            !line.dropFirst(length).allSatisfy({ isalpha(Int32($0)) != 0 })
        else {
            return withoutKeys(withoutCredentials(line)[...])
        }
        return withoutKeys(withoutCredentials(line.prefix(length))[...]) + [0x20] + removed
    }

    private static func withoutCredentials(_ line: ArraySlice<UInt8>) -> [UInt8] {
        let fields = line.split(separator: 0x20, omittingEmptySubsequences: false).map { token -> [UInt8] in
            guard let end = token.lastIndex(of: UInt8(ascii: "@")),
                let colon = token[..<end].indices.first(where: { token[$0...].starts(with: "://".utf8) })
            else { return Array(token) }
            return token[..<(colon + 3)] + removed + token[end...]
        }
        return Array(fields.joined(separator: [0x20]))
    }

    private static func lengthThroughSecretName(_ line: ArraySlice<UInt8>) -> Int? {
        let lower: [CChar] = line.map { $0 == 0 ? 0x20 : CChar(truncatingIfNeeded: tolower(Int32($0))) } + [0]
        return lower.withUnsafeBufferPointer { buffer -> Int? in
            guard let start = buffer.baseAddress else { return nil }
            return secretNames.compactMap { name -> Int? in
                guard let found = strstr(start, name) else { return nil }
                return start.distance(to: found) + name.utf8.count
            }.min()
        }
    }

    private static func withoutKeys(_ line: ArraySlice<UInt8>) -> [UInt8] {
        var (result, rest) = ([UInt8](), line)
        while !rest.isEmpty {
            let token = rest.prefix(while: isBase64)
            // Keep an escape sequence intact, including the four digits after `\u`.
            let after = rest.dropFirst(token.count)
            let gap = after.starts(with: #"\u"#.utf8) ? 6 : after.first == UInt8(ascii: "\\") ? 2 : 1
            result += looksLikeKey(token) ? removed[...] : token
            result += after.prefix(gap)
            rest = after.dropFirst(gap)
        }
        return result
    }

    private static func isBase64(_ byte: UInt8) -> Bool {
        byte < 0x80 && isalnum(Int32(byte)) != 0 || byte == UInt8(ascii: "+") || byte == UInt8(ascii: "/")
    }

    /// Disk keys are hexadecimal. Other keys are Base64, and so contain uppercase letters, unlike most paths. Long
    /// symbol names in backtraces do not count as keys.
    private static func looksLikeKey(_ token: ArraySlice<UInt8>) -> Bool {
        // Client keys have this prefix. Match short tokens too, because a message may contain a truncated key.
        if token.count >= 16, token.starts(with: "AQ".utf8) { return true }
        guard token.count >= keyLength else { return false }
        if token.allSatisfy({ isxdigit(Int32($0)) != 0 }) { return true }
        let isSymbol = token.count > 64 && token.first == UInt8(ascii: "s")
        return !isSymbol && token.contains { isupper(Int32($0)) != 0 }
    }
}
