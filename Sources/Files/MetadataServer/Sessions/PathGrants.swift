import Wire

/// What a key may do at a path.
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

    /// Nil if the text has a word that is not understood. Ignoring a restriction would widen the grant.
    package init?(_ text: String, in fileSystem: Name) {
        for words in Self.split(text) {
            guard words.count >= 2, words[0] == "allow", let access = Self.access(words[1]) else { return nil }
            var (path, applies) = ([Bytes](), true)
            for word in words.dropFirst(2) {
                if let name = Name(word).dropping("fsname=") {
                    applies = name == fileSystem || name == "*"
                } else if let given = Name(word).dropping("path=") {
                    path = given.utf8.split(separator: UInt8(ascii: "/")).map { Bytes(Array($0)) }
                } else {
                    return nil
                }
            }
            if applies { grants.append((access, path)) }
        }
    }

    private static func access(_ word: String) -> Access? {
        let known: [String: Access] = [
            "*": .all, "all": .all, "r": .read, "rw": [.read, .write], "rwp": [.read, .write, .quotas],
            "rws": [.read, .write, .snapshots], "rwps": .all, "rwsp": .all,
        ]
        return known[word]
    }

    /// The words of each grant, without quotes.
    private static func split(_ text: String) -> [[String]] {
        var (grants, word, quote): ([[String]], String, Unicode.Scalar?) = ([[]], "", nil)
        for scalar in (text + " ").unicodeScalars {
            if let open = quote {
                if scalar == open { quote = nil } else { word.unicodeScalars.append(scalar) }
            } else if scalar == "\"" || scalar == "'" {
                quote = scalar
            } else if [" ", "\t", ",", ";"].contains(scalar) {
                if !word.isEmpty { grants[grants.count - 1].append(word) }
                if scalar == "," || scalar == ";" { grants.append([]) }
                word = ""
            } else {
                word.unicodeScalars.append(scalar)
            }
        }
        // `allow` alone is Ceph's old form of `allow *`. An open quote must not hide a restriction.
        return quote == nil ? grants.filter { !$0.isEmpty }.map { $0 == ["allow"] ? ["allow", "*"] : $0 } : [[]]
    }

    package func access(to path: [Bytes]) -> Access {
        grants.reduce([]) { path.starts(with: $1.path) ? $0.union($1.access) : $0 }
    }

    /// The access if it is the same at all paths.
    package var uniformAccess: Access? {
        let atRoot = access(to: [])
        return grants.allSatisfy { atRoot.isSuperset(of: $0.access) } ? atRoot : nil
    }
}
