import Glibc
import Wire

/// The file that shows that a location is a target, and with which key. Nothing is written where it is missing.
/// Restores do not need it.
struct Marker: Codable {
    var format = 1
    /// See `Packing.keyCheck`; hexadecimal.
    var keyCheck: String

    static let name = "nacre-backups"

    static func encoded(for packing: Packing) -> Bytes { JSON.encode(Marker(keyCheck: packing.keyCheck.hexadecimal)) }

    /// Throws unless backups may be added with this key.
    static func check(_ bytes: Bytes, _ packing: Packing, of target: String) throws {
        guard let marker: Marker = JSON.decode(bytes), let check = Bytes(hexadecimal: marker.keyCheck) else {
            throw BackupError.damaged("\(target): its file '\(name)' is damaged: remove it, and add the target again")
        }
        guard marker.format == 1 else {
            throw BackupError(errno: EOPNOTSUPP, "\(target) has format \(marker.format): upgrade Nacre")
        }
        try packing.requireKey(check, of: target)
    }
}
