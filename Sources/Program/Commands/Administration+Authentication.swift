import Authentication
import CommandSupport
import Glibc
import MonitorCommands
import Tasks
import Wire

/// `auth enable` and `auth disable`.
extension Administration {
    /// How many seconds to wait for running OSDs to store their keys.
    private static let keyWaitSeconds = 15

    /// Creates the missing keys, makes running OSDs store theirs, and writes the administrator's key to a keyring. Only
    /// then must every connection authenticate. Until that last step, clients are unaffected, and the command can be
    /// repeated.
    package func enableAuthentication(keyring path: String?, cluster: String?) async throws(CommandError) {
        var report: AccessReport = try await report("auth prepare")
        let poller = Poller(every: .milliseconds(200), timeout: .seconds(Self.keyWaitSeconds))
        while !report.waiting.isEmpty, try await poller.wait() {
            report = try await self.report("auth prepare")
        }
        guard report.waiting.isEmpty else {
            throw CommandError(
                errno: EAGAIN,
                "\(report.waiting.joined(separator: ", ")) did not accept its new key, so authentication is unchanged. "
                    + "Restart it with this version of nacre")
        }
        // The service of this host looks for the key in its data directory.
        let own = cluster == nil ? LocalFile.target(ofLink: KeyFiles.defaultFile) : nil
        let file = path ?? own ?? KeyFiles.candidates(.administrator, cluster: cluster, in: KeyFiles.directory)[0]
        try saveKey(report.administrator, in: file, makingDirectory: path == nil)
        _ = try await sendChange("auth require")
        output.printMessage("authentication is enabled. The key of client.admin is in \(file)")
        output.printMessage(
            "Gateways and other clients that are running continue until their connection ends: restart them with a key")
        for osd in report.absent {
            output.printMessage(
                "\(osd) is down and has no key: `nacre auth get \(osd) -o DIR/keyring` writes it into its directory")
        }
    }

    /// The key of an entity. If the entity does not exist, it is created with these capabilities.
    package func key(
        of name: EntityName, _ capabilities: [String: String]
    ) async throws(CommandError) -> Keyring.Entry {
        var entities: [EntityReport]
        do throws(CommandError) { entities = try await report("auth get", ["entity": name.text]) } catch {
            guard error.errno == ENOENT else { throw error }
            let wanted = Dictionary(uniqueKeysWithValues: capabilities.map { ("caps \($0.key)", $0.value) })
            entities = try await report("auth get-or-create", wanted.merging(["entity": name.text]) { $1 })
        }
        guard let entry = entities.first?.entry, let secret = entry.secret else {
            throw CommandError(errno: EPROTO, "the monitor sent a key that cannot be read")
        }
        return Keyring.Entry(name: entry.name, secret: secret)
    }

    /// Sets the capabilities of an entity.
    package func setCapabilities(_ name: EntityName, _ capabilities: [String: String]) async throws(CommandError) {
        let wanted = Dictionary(uniqueKeysWithValues: capabilities.map { ("caps \($0.key)", $0.value) })
        _ = try await sendChange("auth caps", wanted.merging(["entity": name.text]) { $1 })
    }

    /// The instructions for joining another host to the cluster.
    package func createInvitation() async throws(CommandError) -> String {
        let report: InvitationReport = try await report("auth invite")
        return report.text
    }

    /// Lets clients on this host connect without authentication again.
    func disableAuthentication() async throws(CommandError) {
        output.printMessage(try await sendChange("auth release"))
    }

    /// Writes the keyring, unless it has this key already. A keyring with another key is not replaced: it may be for another cluster.
    private func saveKey(_ entity: EntityReport, in path: String, makingDirectory: Bool) throws(CommandError) {
        guard let local = entity.entry else {
            throw CommandError(errno: EPROTO, "the monitor sent a key that cannot be read")
        }
        if makingDirectory, mkdir(KeyFiles.directory, 0o755) != 0, errno != EEXIST {
            throw CommandError(
                errno: errno,
                "cannot make \(KeyFiles.directory): \(String(cString: strerror(errno))). Name another file with --keyring FILE"
            )
        }
        if access(path, F_OK) == 0 {
            let existing = try KeyFiles.read(path)
            if existing[local.name]?.secret == local.secret { return }
            throw CommandError(
                errno: EEXIST, "\(path) has other keys: move it away, or name another file with --keyring FILE")
        }
        try LocalFile.write(Bytes(Keyring([local]).text), to: path, mode: 0o600)
    }
}
