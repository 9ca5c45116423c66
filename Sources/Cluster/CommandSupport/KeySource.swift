import Authentication
import Glibc
import Wire

/// The identity and the key of a program, according to options, the environment and the default files.
///
/// A missing key is not an error: no key is needed while authentication is disabled, and scripts name Ceph keyrings
/// that do not exist. If a client without a key is refused, the error explains why none was found.
package struct KeySource: Sendable {
    /// The options that select the key. Each is nil if it was not given.
    package struct Arguments: Sendable {
        /// The whole name, `client.vms`.
        package var name: String?
        /// The name without `client.`.
        package var id: String?
        /// A keyring that has the entity.
        package var keyring: String?
        /// A file that contains only the key.
        package var keyfile: String?
        /// The key.
        package var key: String?
        /// The cluster's name, which is part of file names.
        package var cluster: String?

        package init() {}

        /// The name of the entity.
        var entity: String { name ?? id.map { "client.\($0)" } ?? EntityName.administrator.text }

        var hasNoKey: Bool { keyring == nil && keyfile == nil && key == nil }

        /// These options, with missing ones taken from `others`.
        package func or(_ others: Arguments) -> Arguments {
            var keyArguments = self
            if name == nil, id == nil { (keyArguments.name, keyArguments.id) = (others.name, others.id) }
            if hasNoKey {
                (keyArguments.keyring, keyArguments.keyfile, keyArguments.key) = (
                    others.keyring, others.keyfile, others.key
                )
            }
            return keyArguments
        }
    }

    /// The entity with its key; nil if none was found.
    package let entry: Keyring.Entry?
    /// Why no key was found.
    package let problem: String?
    /// The keyring file that contains the key; nil if there is none, or if the file contains only the key.
    package private(set) var file: String?
    /// A warning for the user if others can read the file.
    package private(set) var warning: String?

    /// Reads the key again if it came from a file, because the file may have been replaced.
    package private(set) var again: (@Sendable () -> Keyring.Entry?)?

    /// No key.
    package static let none = KeySource(entry: nil, problem: nil)

    package init(_ entry: Keyring.Entry) { self.init(entry: entry, problem: nil) }

    private init(entry: Keyring.Entry?, problem: String?, warning: String? = nil) {
        (self.entry, self.problem, self.warning) = (entry, problem, warning)
    }

    /// Finds the key. If no file is named, the default files in `directory` are used.
    package init(_ keyArguments: Arguments, directory: String = KeyFiles.directory) {
        self.init(finding: keyArguments, directory)
        if keyArguments.key == nil { again = { KeySource(finding: keyArguments, directory).entry } }
    }

    private init(finding keyArguments: Arguments, _ directory: String) {
        let text = keyArguments.entity
        guard let name = EntityName(text) else {
            self.init(entry: nil, problem: "'\(text)' is not an entity: give -n client.NAME")
            return
        }
        func fromBareSecret(_ text: String, _ source: String) -> KeySource {
            guard let secret = Secret(text: text.filter { !$0.isWhitespace && !"\"'".contains($0) }) else {
                return KeySource(entry: nil, problem: "\(source) has no key")
            }
            return KeySource(Keyring.Entry(name: name, secret: secret))
        }
        if let key = keyArguments.key {
            self = fromBareSecret(key, "--key")
            return
        }
        if let path = keyArguments.keyfile {
            do throws(CommandError) {
                self = fromBareSecret(try LocalFile.text(path, atMost: 4096, what: "a key"), path)
                warning = KeyFiles.permissionWarning(path)
            } catch {
                self.init(entry: nil, problem: error.description)
            }
            return
        }
        let files = keyArguments.keyring.map { $0.split(separator: ",").map(String.init) }
        let paths = files ?? KeyFiles.candidates(name, cluster: keyArguments.cluster, in: directory)
        var problem = "there is no key of \(name) in \(paths.joined(separator: ", "))"
        // Only a file that was named is expected to exist.
        if files != nil, let missing = paths.first(where: { access($0, F_OK) != 0 }) {
            problem = "there is no file \(missing)"
        }
        for path in paths where access(path, F_OK) == 0 {
            do throws(CommandError) {
                guard let entry = try KeyFiles.read(path)[name], entry.secret != nil else { continue }
                self.init(entry: entry, problem: nil, warning: KeyFiles.permissionWarning(path))
                file = path
                return
            } catch {
                problem = error.description
            }
        }
        self.init(entry: nil, problem: problem)
    }
}

/// Keyrings in files.
package enum KeyFiles {
    /// The default directory.
    package static let directory = "/etc/nacre"
    /// The default file, which may have the keys of any cluster.
    package static let defaultFile = "\(directory)/keyring"
    /// The files that may have the key of an entity, the most likely first.
    package static func candidates(_ name: EntityName, cluster: String?, in directory: String) -> [String] {
        let usual = ClusterArguments.defaultNames[0]
        // Scripts use the name `ceph` for any cluster, so try the default name too.
        let names = cluster.map { $0 == ClusterArguments.defaultNames[1] ? [$0, usual] : [$0] } ?? [usual]
        return names.flatMap { ["\($0).\(name)", $0] }.map { "\(directory)/\($0).keyring" } + ["\(directory)/keyring"]
    }

    /// Whether this file can be replaced.
    package static func canReplace(_ path: String) -> Bool {
        let path = realPath(path)
        let end = path.lastIndex(of: "/")
        return access(end.map { String(path[...$0]) } ?? ".", W_OK) == 0
    }

    /// Resolves symlinks, so that replacing the file keeps the link.
    private static func realPath(_ path: String) -> String {
        guard let found = realpath(path, nil) else { return path }
        defer { free(found) }
        return String(cString: found)
    }

    /// Stores a key in a keyring file, and keeps the file's other keys.
    package static func keep(_ entry: Keyring.Entry, in path: String) throws(CommandError) {
        let path = realPath(path)
        var entries = access(path, F_OK) == 0 ? try read(path).entries : []
        guard !entries.contains(entry) else { return }
        entries.removeAll { $0.name == entry.name }
        try LocalFile.replace(Bytes(Keyring(entries + [entry]).text), at: path, mode: 0o600)
    }

    package static func read(_ path: String) throws(CommandError) -> Keyring {
        let text = try LocalFile.text(path, atMost: Keyring.sizeLimit, what: "a keyring")
        do throws(AuthenticationError) { return try Keyring(text) } catch {
            throw CommandError(errno: EINVAL, "\(path): \(error)")
        }
    }

    /// The warning for a file that users other than its owner can access.
    static func permissionWarning(_ path: String) -> String? {
        var status = stat()
        guard stat(path, &status) == 0, status.st_mode & S_IFMT == S_IFREG, status.st_mode & 0o077 != 0 else {
            return nil
        }
        return "others can read the keys in \(path): `chmod 600 \(path)`"
    }
}
