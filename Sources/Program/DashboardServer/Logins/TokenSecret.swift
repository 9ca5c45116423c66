import S3Wire
import SecureTransport
import Wire

/// What a script sends as its API token. It is random, so a fast hash protects it.
package struct TokenSecret: Sendable {
    private static let prefix = "nacre_"

    package let text: String

    package init() { text = Self.prefix + Bytes.unguessable(32).hexadecimal }

    /// Nil for the token of a session.
    init?(_ text: String) {
        guard text.hasPrefix(Self.prefix) else { return nil }
        self.text = text
    }

    /// What the monitors store.
    package var hash: String { Bytes(text).sha256.hexadecimal }
}
