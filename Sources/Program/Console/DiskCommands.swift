import ArgumentParser
import ClusterMap
import CommandSupport
import Commands
import Daemons
@preconcurrency import Glibc
import Monitor
import RADOS
import Reports
import Wire

/// `nacre disk …`.
struct DiskCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "disk", abstract: "Show, add, replace and remove disks while the other daemons run.",
        discussion: "Commands that change a disk run on its host, as root. If one is interrupted, repeat it.",
        subcommands: ClusterCommands.subcommands("disk") + [
            Scan.self, Add.self, Replace.self, Remove.self, Eject.self, Check.self, Open.self, Key.self,
        ])

    private static let diskHelp = ArgumentHelp("Its OSD, such as osd.3, or its device.", valueName: "disk")

    struct Scan: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "scan", abstract: "Show the block devices of this host, and which of them are empty.",
            discussion: "Run it as root. It needs no cluster, and changes nothing.")
        @Option(name: .shortAndLong, help: "The form of the result.") var format = OutputFormat.plain

        func run() throws {
            guard geteuid() == 0 else { throw CommandError(errno: EPERM, "this command reads disks: run it as root") }
            format.output(isPretty: false).show(HostDevice.all, as: XMLNames("devices", "device")) { devices in
                TextFormat.table(
                    [("DEVICE", .left), ("SIZE", .right), ("MODEL", .left), ("STATE", .left)],
                    devices.map {
                        [$0.path, TextFormat.bytes($0.size), $0.model ?? "-", $0.obstacle ?? "empty"].map(Text.clean)
                    })
            }
        }
    }

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add",
            abstract: "Create and start OSDs on empty disks, or start those of a disk from another host.")
        @Argument(help: ArgumentHelp("Block devices, or empty directories.", valueName: "disk")) var disks: [String]
        @OptionGroup var new: NewDiskArguments
        @OptionGroup var planning: HostPlanOptions
        @OptionGroup var host: HostOptions

        func run() async throws {
            let options = try new.options()
            try await host.withDisks { host throws(CommandError) in
                let plan = try await host.plan(adding: disks, options)
                try await planning.carryOut(plan, in: plan.losses.isEmpty ? nil : host.cluster) {
                    try await host.add(disks, options.limited(to: plan))
                    try await host.check()
                }
            }
        }
    }

    struct Replace: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "replace", abstract: "Replace a disk of this host, whether it works or not.",
            discussion: """
                Adds the new disk, waits until all data is complete without the old one, and removes that. The new disk \
                gets the encryption, the journal device and the number of OSDs of the old one.
                """)
        @Argument(help: ArgumentHelp("The old disk: its OSD, such as osd.3, or its device.")) var old: String
        @Argument(help: "The new block device, or an empty directory.") var new: String
        @OptionGroup var choices: NewDiskArguments
        @OptionGroup var planning: HostPlanOptions
        @OptionGroup var host: HostOptions

        func run() async throws {
            let options = try choices.options()
            try await host.withDisks { host throws(CommandError) in
                let plan = try await host.plan(replacing: old, by: new, options)
                try await planning.carryOut(plan, in: host.cluster) {
                    try await host.replace(old, by: new, options.limited(to: plan))
                    try await host.check()
                }
            }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rm", abstract: "Move all data off a disk of this host, and remove its OSDs.",
            discussion: "It is refused if the other disks cannot hold all copies.", aliases: ["remove"])
        @Argument(help: diskHelp) var disk: String
        @Flag(help: "Overwrite the disk with zeros afterwards, and delete its key.") var wipe = false
        @OptionGroup var planning: HostPlanOptions
        @OptionGroup var host: HostOptions

        func run() async throws {
            try await host.withDisks { host throws(CommandError) in
                let plan = try await host.plan(removing: disk, wipes: wipe, isChecked: planning.options.dryRun)
                try await planning.carryOut(plan, in: host.cluster) { try await host.remove(disk, wipes: wipe) }
            }
        }
    }

    struct Eject: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "eject",
            abstract: "Stop the OSDs of a disk and unmount it, so that it can move to another host.")
        @Argument(help: diskHelp) var disk: String
        @OptionGroup var host: HostOptions

        func run() async throws { try await host.withDisks { host throws(CommandError) in try await host.eject(disk) } }
    }

    struct Check: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "check",
            abstract: "Report the health of this host's disks, and use the space of those that have grown.",
            discussion: "A timer runs this every ten minutes.")
        @OptionGroup var host: HostOptions

        func run() async throws { try await host.withDisks { host throws(CommandError) in try await host.check() } }
    }

    struct Open: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "open", abstract: "Decrypt and mount the disk of an OSD, as its service does.",
            discussion:
                "A device is only decrypted, and its mapping is printed. With --keys, this works on any machine.")
        @Argument(help: diskHelp) var disk: String
        @Option(
            help: ArgumentHelp(
                "Take the key from a file of `disk key export`, not from the monitors.", valueName: "file"))
        var keys: String?
        @Option(help: ArgumentHelp("How long to retry for the disk of an OSD.", valueName: "seconds")) var retry:
            UInt16 = 0
        @OptionGroup var host: HostOptions

        func run() async throws {
            guard geteuid() == 0 else {
                throw CommandError(errno: EPERM, "this command works on disks: run it as root")
            }
            var source = DiskKeys.none
            // A disk without encryption needs no monitors.
            if let keys {
                source = .file(keys)
            } else if let (monitors, key) = try? host.monitorsAndKey() {
                source = .monitors(monitors, key)
            }
            if case .osd(let id) = HostPart(disk.hasPrefix("osd.") ? disk : "osd." + disk) {
                try await HostDisks.open(id, keys: source, timeout: .seconds(retry))
            } else {
                announce(try await HostDisks.unlock(disk, keys: source))
            }
        }
    }

    struct Key: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "key", abstract: "Show, export, import and delete the keys of encrypted disks.",
            subcommands: ClusterCommands.subcommands("disk key"))
    }
}

/// How a command for this host's disks reaches the cluster.
struct HostOptions: ParsableArguments {
    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var identity: IdentityOptions

    /// The monitor addresses and the key. They come from this host's files, unless options override them.
    func monitorsAndKey() throws(CommandError) -> ([Endpoint], KeySource) {
        let own = Membership.key(in: HostUnits.directory)
        let key = identity.keyring == nil && own.entry != nil ? own : identity.key(of: cluster.cluster)
        if !cluster.isNamed, let member = try Membership(in: HostUnits.directory) { return (member.monitors, key) }
        return (try cluster.monitors, key)
    }

    func withDisks(_ body: (HostDisks) async throws(CommandError) -> Void) async throws(CommandError) {
        guard geteuid() == 0 else { throw CommandError(errno: EPERM, "this command works on disks: run it as root") }
        let (monitors, key) = try monitorsAndKey()
        try await HostDisks.with(monitors: monitors, key: key, printMessage: announce, body)
    }
}

/// `PlanOptions` for commands whose only result is their plan.
struct HostPlanOptions: ParsableArguments {
    @OptionGroup var options: PlanOptions
    @Option(name: .shortAndLong, help: "The form of the plan.") var format = OutputFormat.plain

    func carryOut(_ plan: Plan, in cluster: Cluster?, _ step: () async throws -> Void) async throws(CommandError) {
        do { try await options.carryOut(plan, in: cluster, output: format.output(isPretty: false), step) } catch {
            throw CommandError(error)
        }
    }
}

struct DiskEncryptionOptions: ParsableArguments {
    @Flag(
        inversion: .prefixedNo,
        help: "Encrypt new disks with LUKS2; the monitors keep the keys. Default: the setting osd_encrypt_disks.")
    var encrypt: Bool?
}

/// The options for new disks.
struct NewDiskArguments: ParsableArguments {
    @OptionGroup var encryption: DiskEncryptionOptions
    @Option(help: ArgumentHelp("How many OSDs each disk gets. A fast disk needs several.", valueName: "number"))
    var osdsPerDisk: Int?
    @Option(
        name: .customLong("journal"),
        help: ArgumentHelp(
            "A faster device or a directory for journals and metadata. Several OSDs can share it.", valueName: "disk"))
    var journalDisk: String?
    @Flag(help: "Destroy what the named disks hold, after a confirmation.") var wipe = false
    @Flag(help: "Confirm --wipe in advance.") var yesIReallyMeanIt = false
    @OptionGroup var journal: JournalOptions

    func validate() throws {
        guard let osdsPerDisk, !(1...Up.osdLimit).contains(osdsPerDisk) else { return }
        throw ValidationError("--osds-per-disk is \(osdsPerDisk): give 1 to \(Up.osdLimit)")
    }

    func options() throws(CommandError) -> NewDiskOptions {
        var options = NewDiskOptions()
        (options.encrypts, options.osdsPerDisk, options.journal) = (encryption.encrypt, osdsPerDisk, journalDisk)
        options.journalSize = try journal.bytes
        guard wipe else { return options }
        options.confirmWipe = { [yesIReallyMeanIt] disk, content throws(CommandError) in
            if !yesIReallyMeanIt { try confirmDestruction("the disk \(disk) \(content)") }
        }
        return options
    }
}
