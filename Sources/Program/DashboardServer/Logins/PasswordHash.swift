import Authentication
import SecureTransport
import Wire

/// A salted scrypt hash. Its text is `scrypt:BLOCKS:PASSES:SALT:HASH`, so that later releases can raise the cost.
package struct PasswordHash: Sendable {
    private var blocks: UInt64 = 32 << 10
    private var passes: UInt64 = 3
    private var salt = Bytes.unguessable(16)
    private var hash = Bytes.empty

    /// Matches no password, and takes as long as the others.
    static let decoy = PasswordHash()

    private static let lengths = 8...256

    private init() {}

    /// Why a text cannot be a password; nil if it can.
    package static func refusal(of password: String) -> String? {
        let characters = password.unicodeScalars
        let isPrintable = characters.allSatisfy { $0.properties.generalCategory != .control && $0 != "\u{fffd}" }
        guard !isPrintable || !lengths.contains(characters.count) else { return nil }
        return "a password must be one line of \(lengths.lowerBound) to \(lengths.upperBound) printable characters"
    }

    /// Nil if there is too little memory.
    package init?(of password: String) {
        guard let hash = derive(from: password) else { return nil }
        self.hash = hash
    }

    package init?(text: String) {
        let fields = text.split(separator: ":").map(String.init)
        guard fields.count == 5, fields[0] == "scrypt", let blocks = UInt64(fields[1]), let passes = UInt64(fields[2]),
            passes <= 16, let salt = Base64.decode(fields[3]), let hash = Base64.decode(fields[4])
        else { return nil }
        (self.blocks, self.passes, self.salt, self.hash) = (blocks, passes, salt, hash)
    }

    package var text: String { "scrypt:\(blocks):\(passes):\(Base64.encode(salt)):\(Base64.encode(hash))" }

    /// Blocks the thread for a fraction of a second.
    package func matches(_ password: String) -> Bool { derive(from: password)?.isSameSecret(as: hash) ?? false }

    private func derive(from password: String) -> Bytes? {
        Digest.scrypt(Bytes(password), salt: salt, blocks: blocks, passes: passes)
    }
}
