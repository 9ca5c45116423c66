import Wire

/// The permissions of a client's key at a path.
package struct Access: OptionSet, Sendable {
    package let rawValue: UInt8
    package init(rawValue: UInt8) { self.rawValue = rawValue }

    package static let read = Access(rawValue: 1)
    package static let write = Access(rawValue: 2)
    package static let quotas = Access(rawValue: 4)
    package static let snapshots = Access(rawValue: 8)
    package static let all = Access(rawValue: 15)
}

/// The `mds` capability of a key, for one file system: grants such as `allow rw fsname=files path=/web`.
package struct PathGrants {
    private var grants: [(access: Access, path: [Bytes])] = []

    /// Returns nil for an unknown token, because ignoring a restriction would widen the grant.
    package init?(_ text: String, in fileSystem: Name) {
        for tokens in Self.split(text) {
            guard tokens.count >= 2, tokens[0] == "allow", let access = Self.access(tokens[1]) else { return nil }
            var (path, applies) = ([Bytes](), true)
            for token in tokens.dropFirst(2) {
                if let name = Name(token).dropping("fsname=") {
                    applies = name == fileSystem || name == "*"
                } else if let given = Name(token).dropping("path=") {
                    path = given.utf8.split(separator: UInt8(ascii: "/")).map { Bytes(Array($0)) }
                } else {
                    return nil
                }
            }
            if applies { grants.append((access, path)) }
        }
    }

    private static func access(_ token: String) -> Access? {
        let known: [String: Access] = [
            "*": .all, "all": .all, "r": .read, "rw": [.read, .write], "rwp": [.read, .write, .quotas],
            "rws": [.read, .write, .snapshots], "rwps": .all, "rwsp": .all,
        ]
        return known[token]
    }

    /// Splits the text into grants, and each grant into unquoted tokens.
    private static func split(_ text: String) -> [[String]] {
        var (grants, token, quote): ([[String]], String, Unicode.Scalar?) = ([[]], "", nil)
        for scalar in (text + " ").unicodeScalars {
            if let open = quote {
                if scalar == open { quote = nil } else { token.unicodeScalars.append(scalar) }
            } else if scalar == "\"" || scalar == "'" {
                quote = scalar
            } else if [" ", "\t", ",", ";"].contains(scalar) {
                if !token.isEmpty { grants[grants.count - 1].append(token) }
                if scalar == "," || scalar == ";" { grants.append([]) }
                token = ""
            } else {
                token.unicodeScalars.append(scalar)
            }
        }
        // A bare `allow` is Ceph's legacy syntax for `allow *`. An unclosed quote makes the text invalid.
        return quote == nil ? grants.filter { !$0.isEmpty }.map { $0 == ["allow"] ? ["allow", "*"] : $0 } : [[]]
    }

    package func access(to path: [Bytes]) -> Access {
        grants.reduce([]) { path.starts(with: $1.path) ? $0.union($1.access) : $0 }
    }

    /// The permissions that apply at every path; nil if they depend on the path.
    package var uniformAccess: Access? {
        let atRoot = access(to: [])
        return grants.allSatisfy { atRoot.isSuperset(of: $0.access) } ? atRoot : nil
    }
}
