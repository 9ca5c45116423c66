import Glibc
import Wire

/// A file with the key of an encrypted backup target: the key alone, or all that `backup target add` has printed.
package enum BackupKeyFile {
    /// The key, as 64 hexadecimal digits. Throws EINVAL unless the file has exactly one.
    package static func read(_ path: String) throws(CommandError) -> String {
        let text = try LocalFile.text(path, atMost: 1 << 20, what: "a file with a key")
        let words = text.split { !$0.isLetter && !$0.isNumber }
        let keys = Set(words.filter { $0.utf8.count == 64 && $0.allSatisfy(\.isHexDigit) }.map { $0.lowercased() })
        guard keys.count == 1, let key = keys.first else {
            throw CommandError(
                errno: EINVAL,
                "\(path) has \(keys.count) keys: give a file with the 64 digits that `backup target add --encrypt` printed"
            )
        }
        return key
    }

    /// Stores a new key durably, in a file that must not exist.
    package static func create(_ path: String, with key: String) throws(CommandError) {
        let descriptor = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw LocalFile.failure(path) }
        close(descriptor)
        do { try LocalFile.replace(Bytes(key + "\n"), at: path, mode: 0o600) } catch {
            // A repeated command would take the empty file for an existing key.
            unlink(path)
            throw error
        }
    }
}
