import Glibc
import Wire

/// The file that marks a location as a backup target, and identifies its key. Writes require this file.
/// Restores do not need it.
struct Marker: Codable {
    var format = 1
    /// See `BackupCodec.keyCheck`; hexadecimal.
    var keyCheck: String

    static let name = "nacre-backups"

    static func encoded(for codec: BackupCodec) -> Bytes { JSON.encode(Marker(keyCheck: codec.keyCheck.hexadecimal)) }

    /// Throws unless backups may be added with this key.
    static func check(_ bytes: Bytes, _ codec: BackupCodec, of target: String) throws {
        guard let marker: Marker = JSON.decode(bytes), let check = Bytes(hexadecimal: marker.keyCheck) else {
            throw BackupError.damaged("\(target): its file '\(name)' is damaged: remove it, and add the target again")
        }
        guard marker.format == 1 else {
            throw BackupError(errno: EOPNOTSUPP, "\(target) has format \(marker.format): upgrade Nacre")
        }
        try codec.requireKey(check, of: target)
    }
}
