import Wire

/// A path of OpenStack Swift. An account is a user, and a container is a bucket.
enum SwiftPath: Sendable {
    case login, info
    case storage(account: Name, Resource)

    static let prefix = "/swift"
    private static let accountPrefix = prefix + "/v1/AUTH_"

    /// Nil for any other request.
    init?(_ request: S3Request) {
        let path = String(Substring(request.target.utf8.prefix { $0 != UInt8(ascii: "?") }))
        switch request.method == "GET" ? path : "" {
        case "/auth", "/auth/", "/auth/1.0", "/auth/v1.0", "/auth/v1.0/": self = .login
        case "/info", "/swift/info", "/swift/v1/info": self = .info
        default:
            guard let rest = Name(path).dropping(Self.accountPrefix)?.utf8 else { return nil }
            // A user's name may contain an encoded slash.
            let end = rest.firstIndex(of: UInt8(ascii: "/")) ?? rest.endIndex
            guard let account = PercentCoding.decode(Substring(rest[..<end])),
                let tail = PercentCoding.decode(Substring(rest[end...]))
            else { return nil }
            self = .storage(account: Name(account), Resource(path: tail, bucketOfHost: nil))
        }
    }

    static func url(of account: Name) -> String { accountPrefix + PercentCoding.encode(account.text) }
}
