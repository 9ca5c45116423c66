import ArgumentParser
import CommandSupport
import MonitorCommands
import RADOS
import Tasks

/// `nacre upgrade`.
struct UpgradeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "upgrade", abstract: "Restart the daemons of this host with the installed version.",
        discussion: """
            Restarts those that run another program, one after the other, while disks stay in use. It waits until it is the turn of \
            this host, so it can run on all hosts at once. If it is interrupted, the same command continues.
            """)
    @Flag(help: "Show what would be restarted, and who would lose a connection.") var dryRun = false
    @Flag(help: "Also give each daemon a service of its own, if this host does not have that yet.") var services = false
    @OptionGroup var lockOptions: MaintenanceLockOptions

    func run() async throws {
        try await lockOptions.withMaintenanceLockClient("upgrade") { own, output in
            if services { try await ServiceMigration(lock: own, output: output).run(isDryRun: dryRun) }
            let upgrade = HostUpgrade(LocalServices(), own, output: output)
            guard !dryRun else { return try await upgrade.show() }
            try await upgrade.run()
            try HostUnits.enableServices()
        }
    }
}

/// `nacre turn …`.
struct MaintenanceLockCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "turn", abstract: "Stop daemons of one host at a time.",
        discussion: "`nacre turn -- reboot` restarts this host when it is its turn.",
        subcommands: [Run.self] + ClusterCommands.subcommands("turn"), defaultSubcommand: Run.self)

    struct Run: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "run", abstract: "Run a command that stops daemons of this host, when it is its turn.",
            discussion: """
                The next host has its turn when all daemons of this host serve again. The exit status is that of the command.
                """)
        @OptionGroup var lockOptions: MaintenanceLockOptions
        @Argument(parsing: .postTerminator, help: "The command, such as `reboot`.") var command: [String]

        func run() async throws {
            var status: Int32 = 0
            try await lockOptions.withMaintenanceLockClient(command[0]) { own, output in
                status = try await LockedCommand(LocalServices(), own, output: output).run(command)
            }
            if status != 0 { Terminal.exit(status) }
        }
    }
}

/// The options for acquiring this host's maintenance lock.
struct MaintenanceLockOptions: ParsableArguments {
    @Flag(help: "Stop daemons even if the other hosts cannot serve without them, which pauses client I/O.")
    var yesIReallyMeanIt = false
    @OptionGroup var clientOptions: ClientOptions

    func withMaintenanceLockClient(_ purpose: String, _ body: (OwnMaintenanceLock, Output) async throws -> Void)
        async throws
    {
        try await clientOptions.withAdministration { asked in
            let own = OwnMaintenanceLock(
                host: HostName.current, purpose: purpose, administration: asked, isForced: yesIReallyMeanIt
            ) { () throws(CommandError) in
                try await Poller(every: .seconds(1)).wait()
            }
            try await body(own, clientOptions.output)
        }
    }
}
