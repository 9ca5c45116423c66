import ArgumentParser
import ClusterMap
import CommandSupport
import Commands
import Daemons
@preconcurrency import Glibc
import Monitor
import MonitorBackup
import Protocol
import RBD
import S3Wire
import SecureTransport
import Wire

/// `nacre mon backup …`.
struct MonitorBackupCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup", abstract: "Back up the keys and settings that only the monitors have.",
        subcommands: [Create.self, SetSchedule.self, Unschedule.self, Schedules.self], defaultSubcommand: Create.self)

    struct KeyOptions: ParsableArguments {
        @Option(
            help: ArgumentHelp(
                "The file with the key that encrypts backups. It is created if necessary. Keep it outside the cluster.",
                valueName: "file"))
        var keyFile: String

        /// The key, as hexadecimal digits.
        func key(_ output: Output) throws(CommandError) -> String {
            if access(keyFile, F_OK) != 0 {
                try BackupKeyFile.create(keyFile, with: Bytes.unguessable(AESGCM.keySize).hexadecimal)
                output.printMessage(
                    "created \(keyFile): keep it outside the cluster, because no backup opens without it")
            }
            return try BackupKeyFile.read(keyFile)
        }
    }

    struct Create: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "create", abstract: "Write one encrypted file from the running monitors.")
        @Option(
            name: [.customShort("o"), .customLong("output")],
            help: ArgumentHelp("The file to write. An earlier backup there is replaced.", valueName: "file"))
        var file: String
        @OptionGroup var keys: KeyOptions
        @OptionGroup var options: ClientOptions

        func run() async throws {
            try await options.withCluster { connection in
                let key = try keys.key(options.output)
                // A slip must destroy neither the key nor another file.
                guard access(file, F_OK) != 0 || (try? readBackupFile(file)).map(MonitorBackup.isBackup) == true else {
                    throw CommandError(errno: EEXIST, "\(file) exists, and is not a backup: choose another name")
                }
                let words = MonitorBackup.command.split(separator: " ").map(String.init)
                let reply = try await connection.send(words, [:], Bytes(key))
                guard reply.errno == 0 else { throw CommandError(errno: reply.errno, reply.message) }
                let backup = try MonitorBackup(reply.output, named: file, key: key)
                try LocalFile.replace(reply.output, at: file, mode: 0o600)
                options.output.printMessage("wrote the monitors' state of epoch \(backup.map.epoch) to \(file)")
            }
        }
    }

    struct SetSchedule: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "schedule", abstract: "Write such files to a backup target: one now, and then regularly.",
            discussion: "They are in its folder monitors/. The monitors keep a copy of the key for this.")
        @Argument(help: "The name of the backup target.") var target: String
        @Argument(help: "The interval, such as 1d, 12h or 30m.") var interval: String
        @Option(help: ArgumentHelp("How many files stay at the target.", valueName: "count")) var keep = 30
        @OptionGroup var keys: KeyOptions
        @OptionGroup var options: ClientOptions

        func run() async throws {
            let interval = try Schedule(interval: interval).intervalText
            try await options.withAdministration { administration in
                let schedule = MonitorBackupSchedule(
                    target: target, interval: interval, keep: keep, key: try keys.key(options.output))
                try await administration.send(MonitorBackupSchedule.setCommand, [:], input: schedule.json())
                options.output.printMessage("the monitors are backed up to '\(target)' every \(interval)")
            }
        }
    }

    struct Unschedule: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "unschedule", abstract: "Stop the backups of the monitors to a target. Its files stay.")
        @Argument(help: "The name of the backup target.") var target: String
        @OptionGroup var options: ClientOptions

        func run() async throws {
            try await options.withAdministration {
                options.output.printMessage(
                    try await $0.sendChange(MonitorBackupSchedule.removeCommand, ["target": target]))
            }
        }
    }

    struct Schedules: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "schedules", abstract: "Show the schedules of the monitors' backups.")
        @OptionGroup var options: ClientOptions

        func run() async throws {
            try await options.withAdministration { administration in
                let all: [MonitorBackupSchedule] = try await administration.report(MonitorBackupSchedule.listCommand)
                options.output.show(all, as: XMLNames("schedules", "schedule")) { schedules in
                    TextFormat.table(
                        [("TARGET", .left), ("EVERY", .right), ("KEEP", .right)],
                        schedules.map { [$0.target, $0.interval, "\($0.keep)"] })
                }
            }
        }
    }
}

/// `nacre mon rebuild`.
struct MonitorRebuildCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rebuild", abstract: "Create a monitor from the maps of OSDs, after all monitors were lost.",
        discussion: """
            Run it on one host whose OSDs ran until the loss. The monitors of the other hosts join when these start \
            again. Read docs/troubleshooting.md first.
            """)

    @Option(help: ArgumentHelp("The directory of `nacre up`, or else one for the new monitor.", valueName: "dir"))
    var data = HostUnits.directory
    @Option(
        help: ArgumentHelp(
            """
            Take the newest maps of these OSDs; repeat it for more. A directory with a copy of an OSD's map-archive is \
            enough. Default: the OSDs of `nacre up`.
            """, valueName: "dir"))
    var osd: [String] = []
    @Option(help: ArgumentHelp("A file of `nacre mon backup`, however old, for keys and settings.", valueName: "file"))
    var backup: String?
    @Option(help: ArgumentHelp("The file with the key of that backup.", valueName: "file")) var keyFile: String?
    @Option(help: ArgumentHelp("A file of `nacre disk key export`.", valueName: "file")) var diskKeys: String?
    @Option(help: "The monitor's name. Default: that of this host's former monitor.") var name: String?
    @Option(help: ArgumentHelp("Its address. Default: that of this host's former monitor.", valueName: "host:port"))
    var listen: String?
    @Option(
        help: ArgumentHelp(
            "The keyring that has the key of client.admin, or gets it. Default: that of `nacre up`.", valueName: "file")
    )
    var keyring: String?
    @Flag(help: "Confirm that the monitors are lost, and not only cut off.") var yesIReallyMeanIt = false
    @OptionGroup var planOptions: PlanOptions
    @Option(name: .shortAndLong, help: "The form of the result.") var format = OutputFormat.plain

    func validate() throws {
        guard (backup == nil) == (keyFile == nil) else {
            throw ValidationError("give --backup and --key-file together")
        }
    }

    func run() async throws {
        let (rebuild, output) = (try await HostRebuild(try readOptions()), format.output(isPretty: false))
        try await planOptions.carryOut(rebuild.plan, in: nil, output: output) {
            guard yesIReallyMeanIt else {
                throw CommandError(
                    errno: EPERM,
                    "monitors that are cut off look lost too, and OSDs will refuse them for good: see --dry-run, "
                        + "and add --yes-i-really-mean-it")
            }
            let advice = try await rebuild.run()
            output.show(rebuild.plan, as: XMLNames("plan"), plain: \.text)
            output.printMessage(advice)
        }
    }

    private func readOptions() throws(CommandError) -> HostRebuild.Options {
        var options = HostRebuild.Options(directory: data)
        (options.osds, options.name, options.keyring) = (osd, name, keyring)
        if let listen { options.listen = try Endpoint(reading: listen, defaultPort: MonitorAddresses.port) }
        if let diskKeys { options.diskKeys = try DiskKeys.read(diskKeys) }
        if let backup, let keyFile {
            options.backup = try MonitorBackup(
                try readBackupFile(backup), named: backup, key: try BackupKeyFile.read(keyFile))
        }
        return options
    }
}

private func readBackupFile(_ path: String) throws(CommandError) -> Bytes {
    try LocalFile.read(path, atMost: MonitorLimits.output, what: "a backup of the monitors")
}

extension MonitorBackup {
    /// `key` is the result of `BackupKeyFile.read`.
    fileprivate init(_ file: Bytes, named path: String, key: String) throws(CommandError) {
        guard let key = Bytes(hexadecimal: key) else { throw CommandError(errno: EINVAL, "the key is damaged") }
        do throws(WireError) { try self.init(opening: file, with: key) } catch {
            throw CommandError(errno: EINVAL, "\(path) cannot be used: \(error)")
        }
    }
}
