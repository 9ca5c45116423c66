import Wire

/// Access rules that match clients' TLS-authenticated names to export names. A client that is denied access does not
/// learn whether the export exists.
public struct ExportAccess: Hashable, Sendable {
    /// One user and one export that this user may open.
    public struct Rule: Hashable, Sendable {
        /// The common name of a certificate, or the name of a pre-shared key.
        public var user: Name
        /// The name that the client requests, compared byte by byte.
        public var export: Name

        /// Allows `export` to `user`.
        public init(user: Name, export: Name) {
            self.user = user
            self.export = export
        }
    }

    private let rules: Set<Rule>

    /// Allows only what these rules grant.
    public init(_ rules: [Rule]) { self.rules = Set(rules) }

    /// Why `user` is denied access to an export; nil if access is allowed. A client without an authenticated name is
    /// always denied. Over TLS, this happens if the client's certificate has no name.
    func refusal(of export: String, to user: Name?, isEncrypted: Bool) -> OpenFailure? {
        guard let user else {
            return isEncrypted
                ? OpenFailure(.refused, "authentication is required: present a certificate that has a common name")
                : OpenFailure(.needsEncryption, "authentication is required: connect over TLS")
        }
        guard rules.contains(Rule(user: user, export: Name(export))) else {
            return OpenFailure(.refused, "there is no export '\(export)' for \(user)")
        }
        return nil
    }

    /// The export names that `user` may see.
    func visibleNames(_ names: [String], to user: Name?) -> [String] {
        names.filter { refusal(of: $0, to: user, isEncrypted: true) == nil }
    }
}
