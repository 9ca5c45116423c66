import Authentication
import Glibc
import Wire

/// The key of an OSD, in the file `keyring` of its directory, which only its owner can read.
struct OSDKeyring {
    private let directory: String
    private var path: String { directory + "/keyring" }

    init(directory: String) { self.directory = directory }

    /// The stored key, under this OSD's name, whatever name the file gives it; nil without a file. Throws when the file
    /// cannot be read.
    func readEntry(of name: EntityName) throws(OSDError) -> Keyring.Entry? {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        if file < 0, errno == ENOENT { return nil }
        guard file >= 0 else { throw errnoError("read") }
        defer { close(file) }
        var bytes = [UInt8](repeating: 0, count: 1 << 16)
        let count = read(file, &bytes, bytes.count)
        guard count >= 0 else { throw errnoError("read") }
        do throws(AuthenticationError) {
            let keyring = try Keyring(String(decoding: bytes[..<count], as: UTF8.self))
            let entry = keyring[name] ?? keyring.entries.first
            guard let secret = entry?.secret else { throw AuthenticationError("it has no key") }
            return Keyring.Entry(name: name, secret: secret)
        } catch {
            throw OSDError("\(path): \(error)", status: EINVAL)
        }
    }

    /// Replaces the keyring. It is on disk when this returns.
    func write(_ text: String) throws(OSDError) {
        let draft = path + ".new"
        unlink(draft)
        let file = open(draft, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard file >= 0 else { throw errnoError("write") }
        defer { close(file) }
        let bytes = Array(text.utf8)
        guard Glibc.write(file, bytes, bytes.count) == bytes.count, fsync(file) == 0, rename(draft, path) == 0 else {
            throw errnoError("write")
        }
        let directoryDescriptor = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard directoryDescriptor >= 0 else { throw errnoError("write") }
        defer { close(directoryDescriptor) }
        guard fsync(directoryDescriptor) == 0 else { throw errnoError("write") }
    }

    private func errnoError(_ what: String) -> OSDError {
        OSDError("cannot \(what) \(path): \(String(cString: strerror(errno)))", status: errno)
    }
}
