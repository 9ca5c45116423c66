import ArgumentParser
import Backups
import CommandSupport
import Glibc
import ImageCommands
import RBD
import Reports
import Wire

/// `nacre backup target …`.
struct BackupTargetCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "target", abstract: "The S3 buckets and directories that hold backups.",
        discussion: "The monitors keep their credentials and keys.",
        subcommands: [Add.self, List.self, Key.self, Change.self, Remove.self])

    /// The settings that can be changed after a target was added.
    struct Access: ParsableArguments {
        @Option(help: ArgumentHelp("The S3 server, such as https://s3.example.org.", valueName: "url"))
        var endpoint: String?
        @Option(help: ArgumentHelp("The bucket's region. Default: us-east-1.", valueName: "name")) var region: String?
        @Option(
            help: ArgumentHelp(
                """
                A file with the access key and the secret key: that of the AWS tools, s3cmd, rclone, mc or s3fs, \
                KEY=VALUE lines, or the output of `nacre s3 user create`; - for standard input.
                """, valueName: "file"))
        var credentials: String?
        @Option(
            help: ArgumentHelp(
                "The section or alias in that file. Default: AWS_PROFILE, or default.", valueName: "name"))
        var profile: String?
        @Option(
            help: ArgumentHelp(
                "The certificates, as PEM, that the server's is checked against. Default: those of the system.",
                valueName: "file"))
        var caFile: String?
        @Option(
            help: ArgumentHelp(
                "The most bytes per second that each host backs up, with suffix K, M or G; none for no limit.",
                valueName: "rate"))
        var rateLimit: String?

        func validate() throws {
            if profile != nil, credentials == nil { throw ValidationError("--profile needs --credentials FILE") }
        }

        var isForS3: Bool { [endpoint, region, credentials, caFile].contains { $0 != nil } }

        func apply(to target: inout BackupTargetRecord) throws {
            if let rateLimit {
                let text = rateLimit.hasSuffix("/s") ? String(rateLimit.dropLast(2)) : rateLimit
                let rate = text == "none" ? 0 : try SizeText.parse(text, unit: 1, what: "rate limit").rawValue
                target.rateLimit = rate == 0 ? nil : rate
            }
            guard !target.isDirectory else {
                guard isForS3 else { return }
                throw CommandError(
                    errno: EINVAL,
                    "\(target.location) is a directory: leave out --endpoint, --region, --credentials and --ca-file")
            }
            let file = try credentials.map { try CredentialsFile(path: $0, profile: profile, for: target.location) }
            if let file { (target.accessKey, target.secretKey) = (file.accessKey, file.secretKey) }
            target.endpoint = endpoint ?? target.endpoint ?? file?.endpoint
            target.region = region ?? target.region ?? file?.region
            if let caFile { target.caCertificate = try Self.readCertificates(in: caFile) }
            guard target.accessKey != nil, let url = target.endpoint else {
                throw CommandError(errno: EINVAL, "\(target.location) needs --endpoint URL and --credentials FILE")
            }
            // The URL must not contain credentials, because listings show it.
            guard !url.utf8.contains(UInt8(ascii: "@")) else {
                throw CommandError(errno: EINVAL, "the endpoint has a user in it: give keys with --credentials")
            }
        }

        private static func readCertificates(in path: String) throws(CommandError) -> String {
            let text = try LocalFile.text(path, atMost: 1 << 20, what: "a file of certificates")
            guard text.contains("-----BEGIN CERTIFICATE-----") else {
                throw CommandError(errno: EINVAL, "\(path) has no certificate: give a file in the PEM format")
            }
            return text
        }
    }

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add", abstract: "Check a bucket or a directory, and add it as a target.",
            discussion: """
                A directory must have the same path on every host, and the user of the backup service must be able to \
                write to it. To restore in a new cluster, add the same location there, with --key-file if it is encrypted.
                """)
        @Argument(help: "A name for the target.") var name: String
        @Argument(help: "s3://BUCKET, s3://BUCKET/PREFIX, or a directory.") var location: String
        @OptionGroup var access: Access
        @Flag(
            help: """
                Encrypt the backups. A new key goes to --key-file, unless that exists, or else it is printed. Without it, \
                nobody can restore them.
                """)
        var encrypt = false
        @Option(help: ArgumentHelp("The file with the key. It is never overwritten.", valueName: "file"))
        var keyFile: String?
        @Flag(help: "Only list and restore; never write to the target.") var readOnly = false
        @OptionGroup var clientOptions: ClientOptions

        private struct AddedTargetReport: Report {
            var target: BackupTargetReport
            /// The key that `--encrypt` has generated.
            var key: String?
        }

        func validate() throws {
            if encrypt, readOnly, keyFile == nil {
                throw ValidationError("a read-only target gets no new key: give its key with --key-file")
            }
        }

        func run() async throws {
            let isNewKey = encrypt && !readOnly && keyFile.map { Glibc.access($0, F_OK) != 0 } ?? true
            try await clientOptions.rbd { cluster in
                var target = BackupTargetRecord(name: name, location: try canonicalLocation())
                try access.apply(to: &target)
                target.isReadOnly = readOnly
                target.encryptionKey = isNewKey ? BackupKey.generate().text : try keyFile.map(BackupKeyFile.read)
                let monitors = ClusterConnection(cluster: cluster).silent
                let arguments = ["name": name, "location": target.location]
                // Let the monitors validate the target first, because the probe binds the location to the key.
                try await monitors.send(
                    "backup target add", arguments.merging(["dry-run": "true"]) { $1 }, input: target.json())
                if isNewKey, let keyFile, let key = target.encryptionKey {
                    try BackupKeyFile.create(keyFile, with: key)
                }
                // Print a new key before anything depends on it. If printing fails, the program exits.
                let printedKey = isNewKey && keyFile == nil ? target.encryptionKey : nil
                do {
                    try await target.probe { if let printedKey { show($0, key: printedKey) } }
                } catch let error as BackupError where error.kind == .wrongKey {
                    // Delete the unused new key, so that nobody mistakes it for the target's key.
                    if isNewKey, let keyFile { unlink(keyFile) }
                    throw error
                } catch let error as BackupError
                    where !readOnly && [EROFS, EACCES].contains(error.errno)
                {
                    throw BackupError(errno: error.errno, "\(error). If you only want to restore, add --read-only")
                }
                if printedKey == nil { show(target, key: nil) }
                try await monitors.send("backup target add", arguments, input: target.json())
                warnOfOwner(target)
            }
        }

        private func show(_ target: BackupTargetRecord, key: String?) {
            let added = AddedTargetReport(target: BackupTargetReport(target), key: key)
            clientOptions.output.show(added, as: XMLNames("target")) { added in
                added.key.map {
                    "This is the key of '\(name)'. Keep it outside the cluster: a restore needs it.\n\($0)"
                }
                    ?? ""
            }
        }

        /// The location as a canonical URL or absolute path. A relative path would fail in services, which have another
        /// working directory. Also, two spellings of one location must not become two targets.
        private func canonicalLocation() throws(CommandError) -> String {
            if location.lowercased().hasPrefix("s3://") {
                return "s3://" + location.dropFirst("s3://".count).split(separator: "/").joined(separator: "/")
            }
            let path = location.hasPrefix("file:///") ? String(location.dropFirst("file://".count)) : location
            guard !path.isEmpty, !path.contains("://") else {
                throw CommandError(
                    errno: EINVAL,
                    "a target is s3://BUCKET/PREFIX or a directory: give the server's URL with --endpoint")
            }
            let absolute = path.hasPrefix("/") ? path : "\(LocalFile.resolvedPath(".") ?? "")/\(path)"
            return "/" + absolute.split(separator: "/").filter { $0 != "." }.joined(separator: "/")
        }

        private func warnOfOwner(_ target: BackupTargetRecord) {
            var status = stat()
            guard target.isDirectory, !readOnly, let user = getpwnam("nacre")?.pointee,
                stat(target.location, &status) == 0, status.st_uid != user.pw_uid, status.st_mode & 0o002 == 0
            else { return }
            Terminal.printError("the backup service runs as the user nacre: `chown -R nacre \(target.location)`\n")
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "ls", abstract: "Show the targets, without their secrets.", aliases: ["list"])
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            try await clientOptions.withAdministration { monitors in
                let targets: [BackupTargetReport] = try await monitors.report("backup target ls")
                monitors.output.show(targets, as: XMLNames("targets", "target")) { targets in
                    TextFormat.table(
                        ["NAME", "LOCATION", "ENDPOINT", "RATE LIMIT", "FLAGS"].map { ($0, .left) }, targets.map(cells))
                }
            }
        }

        private func cells(_ target: BackupTargetReport) -> [String] {
            let flags = [
                target.encrypted ? "encrypted" : nil, target.readOnly ? "read-only" : nil,
                target.versioned ? "versioned" : nil, target.retentionSeconds.map { "locked for \($0 / 86_400)d" },
            ]
            return [
                target.name, target.location, target.endpoint ?? "-",
                target.rateLimit.map { TextFormat.bytes($0) + "/s" } ?? "-",
                flags.compactMap(\.self).joined(separator: ", "),
            ].map(Text.clean)
        }
    }

    struct Key: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "key", abstract: "Show the key of an encrypted target, to keep it outside the cluster.")
        @Argument(help: "The target's name.") var name: String
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            try await clientOptions.withAdministration { monitors in
                guard let key = try await monitors.backupTarget(named: name).encryptionKey else {
                    throw CommandError(errno: ENOENT, "the target '\(name)' is not encrypted, so it has no key")
                }
                monitors.output.show(SingleValueReport(["key": key])) { _ in key }
            }
        }
    }

    struct Change: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "set", abstract: "Change the credentials, the server or the rate limit of a target.",
            discussion: "A backup that is running keeps the old values.")
        @Argument(help: "The target's name.") var name: String
        @OptionGroup var access: Access
        @Flag(inversion: .prefixedNo, help: "Whether this cluster only lists and restores.") var readOnly: Bool?
        @OptionGroup var clientOptions: ClientOptions

        func validate() throws {
            guard access.isForS3 || access.rateLimit != nil || readOnly != nil else {
                throw ValidationError("nothing to change: give --credentials, --rate-limit or another option")
            }
        }

        func run() async throws {
            try await clientOptions.rbd { cluster in
                let monitors = ClusterConnection(cluster: cluster).silent
                var target = try await monitors.backupTarget(named: name)
                try access.apply(to: &target)
                target.isReadOnly = readOnly ?? target.isReadOnly
                // A new rate limit needs no probe, so it can be set while the target is unavailable.
                if access.isForS3 || readOnly == false { try await target.probe() }
                try await monitors.send("backup target set", ["name": name], input: target.json())
            }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rm", abstract: "Forget a target. Its backups stay where they are.", aliases: ["remove"])
        @Argument(help: "The target's name.") var name: String
        @Flag(help: "Also forget the key of an encrypted target.") var yesIReallyMeanIt = false
        @OptionGroup var planOptions: PlanOptions
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            let arguments = ["name": name, "yes-i-really-mean-it": "\(yesIReallyMeanIt)"]
            try await clientOptions.rbd { cluster in
                let monitors = ClusterConnection(cluster: cluster).silent
                if planOptions.dryRun || planOptions.expectedDigest != nil {
                    let plan = try await monitors.plan(of: "backup target rm", arguments)
                    guard try planOptions.admits(plan, output: clientOptions.output) else { return }
                }
                _ = try await monitors.sendChange("backup target rm", arguments.merging(["dry-run": "true"]) { $1 })
                // Remove the target last, so that an interrupted command can be repeated.
                try await Backups.releaseSnapshots(ofTarget: name, in: cluster)
                clientOptions.output.printMessage(try await monitors.sendChange("backup target rm", arguments))
            }
        }
    }
}

extension BackupTargetRecord {
    /// Checks that the target can be used, and records its bucket's versioning and retention.
    fileprivate mutating func probe(beforeWriting: (Self) -> Void = { _ in }) async throws {
        self = with(try await BackupTarget.probe(try TargetSettings(self)) { beforeWriting(with($0)) })
    }

    private func with(_ protection: Protection) -> Self {
        var target = self
        (target.isVersioned, target.retentionSeconds) = (protection.isVersioned, protection.retentionSeconds)
        return target
    }
}
