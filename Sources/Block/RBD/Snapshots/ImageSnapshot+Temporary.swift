import Protocol
import RADOS
import Storage
import Wire

/// Temporary snapshots that commands create to copy a consistent view of an image. The name contains the command's
/// watch cookie. If that watch no longer exists, the command was killed, and the next command removes the snapshot.
extension ImageSnapshot {
    private static let copyPrefix = ".copy."

    static func nameOfCopy(_ cookie: UInt64) -> Name { Name(copyPrefix + ImageNaming.hexadecimal(cookie)) }

    /// The watch cookie of the command that made a temporary snapshot; nil for any other snapshot.
    static func creatorCookie(_ name: Name) -> UInt64? {
        guard name.utf8.starts(with: copyPrefix.utf8),
            let cookie = UInt64(name.text.dropFirst(copyPrefix.count), radix: 16),
            nameOfCopy(cookie) == name
        else { return nil }
        return cookie
    }

    var isOfCopy: Bool { Self.creatorCookie(name) != nil }

    /// True if the snapshot exists only while a command copies or migrates the image, or until the next backup or
    /// round of the mirror. Users need not see it.
    public var isTemporary: Bool { isOfCopy || isOfMove || service != nil }
}
