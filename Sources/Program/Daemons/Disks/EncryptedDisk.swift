import CommandSupport
import Glibc
import Wire

/// A disk with a LUKS2 header, which cryptsetup maps to a decrypted device. The header has the disk's id.
struct EncryptedDisk {
    let disk: EmptyDisk
    let id: UniqueID

    /// The bytes at the beginning of the header that identify it.
    static let headerSize = 208
    private static let label = "nacre"
    /// The beginning of the names of mappings.
    static let prefix = "nacre-"

    /// The id in a header that Nacre has written; nil for other data.
    static func id(ofHeader bytes: [UInt8]) -> UniqueID? {
        func text(_ range: Range<Int>) -> String { String(decoding: bytes[range].prefix { $0 != 0 }, as: UTF8.self) }
        guard bytes.count == headerSize, bytes.starts(with: "LUKS".utf8 + [0xba, 0xbe, 0, 2]), text(24..<72) == label
        else {
            return nil
        }
        return UniqueID(text(168..<208))
    }

    /// The decrypted device, while the disk is open.
    static func decryptedDevice(of id: UniqueID) -> EmptyDisk { EmptyDisk(path: "/dev/mapper/\(prefix)\(id)") }

    static func isOpen(_ id: UniqueID) -> Bool { access(decryptedDevice(of: id).path, F_OK) == 0 }

    var hasHeader: Bool { disk.owner == .encrypted(id) }

    /// True if formatting was interrupted after the header. No key opens such a disk.
    var lacksKeyslot: Bool {
        let dump = Subprocess.run(["cryptsetup", "luksDump", "--dump-json-metadata", disk.path], textLimit: 1 << 20)
        guard let dump, dump.status == 0 else { return false }
        return dump.text.filter { !$0.isWhitespace }.hasPrefix(#"{"keyslots":{}"#)
    }

    /// Writes the header. The key is random, so a slow key derivation would only delay each boot.
    func format(key: String, isNew: Bool) throws(CommandError) {
        try disk.claim(for: id, isNew: isNew)
        try Self.cryptsetup(
            [
                "luksFormat", "--batch-mode", "--type", "luks2", "--uuid", "\(id)", "--label", Self.label, "--pbkdf",
                "pbkdf2",
                "--pbkdf-force-iterations", "1000", disk.path,
            ], key: key)
    }

    /// Discards pass through, so that `fstrim` works. They reveal which blocks are unused.
    func open(key: String) throws(CommandError) {
        try Self.cryptsetup(
            ["open", "--type", "luks2", "--allow-discards", disk.path, "\(Self.prefix)\(id)"], key: key)
    }

    /// Extends the mapping over a disk that has grown.
    static func resize(_ id: UniqueID, key: String) throws(CommandError) {
        try cryptsetup(["resize", "\(prefix)\(id)"], key: key)
    }

    /// Removes the mapping as soon as nothing uses it.
    static func close(_ id: UniqueID) throws(CommandError) {
        guard isOpen(id), Subprocess.run(["cryptsetup", "close", "\(prefix)\(id)"])?.status != 0 else { return }
        try Subprocess.require(["cryptsetup", "close", "--deferred", "\(prefix)\(id)"], from: "cryptsetup-bin")
    }

    /// Throws if cryptsetup is not available on this host.
    static func requireCryptsetup() throws(CommandError) {
        try Subprocess.require(["cryptsetup", "--version"], from: "cryptsetup-bin")
    }

    private static func cryptsetup(_ arguments: [String], key: String) throws(CommandError) {
        try Subprocess.require(["cryptsetup", "--key-file", "-"] + arguments, from: "cryptsetup-bin", input: key)
    }
}
