import ArgumentParser
import MonitorCommands

/// A command group: leading words that are not a command by themselves.
protocol CommandPrefix: Sendable {
    static var words: String { get }
    static var help: String { get }
    /// The nested command groups.
    static var commandGroups: [any ParsableCommand.Type] { get }
    /// False if the group is hidden from the help, because only scripts written for Ceph use it.
    static var isShown: Bool { get }
}

extension CommandPrefix {
    static var commandGroups: [any ParsableCommand.Type] { [] }
    static var isShown: Bool { false }
}

/// A command group whose subcommands are all handled by the monitors.
struct MonitorCommandGroup<Name: CommandPrefix>: AsyncParsableCommand {
    static var configuration: CommandConfiguration {
        CommandConfiguration(
            commandName: Name.words.split(separator: " ").last.map(String.init), abstract: Name.help,
            shouldDisplay: Name.isShown, subcommands: ClusterCommands.subcommands(Name.words) + Name.commandGroups)
    }
}

/// The command groups that exist for scripts written for Ceph.
enum CephCommandGroups {
    static let all: [any ParsableCommand.Type] = [
        MonitorCommandGroup<Gateways>.self, MonitorCommandGroup<Keys>.self, MonitorCommandGroup<Nodes>.self,
        MonitorCommandGroup<Manager>.self, MonitorCommandGroup<Balancer>.self, MonitorCommandGroup<Stretch>.self,
        MonitorCommandGroup<Crashes>.self,
        MonitorCommandGroup<Devices>.self, MonitorCommandGroup<Services>.self,
        MonitorCommandGroup<Telemetry>.self, TellCommand.self,
    ]

    enum Gateways: CommandPrefix {
        static let (words, help, isShown) = (
            "gateway", "Show the gateways, which serve images over NBD and NVMe, or S3.", true
        )
    }
    enum Keys: CommandPrefix {
        static let (words, help, isShown) = ("config-key", "Store values of other programs with the monitors.", true)
    }
    enum Nodes: CommandPrefix {
        static let (words, help, isShown) = ("node", "Show which daemons run on which host.", true)
    }
    enum Manager: CommandPrefix {
        static let (words, help) = ("mgr", "For scripts written for Ceph: the monitors do a manager's work.")
        static var commandGroups: [any ParsableCommand.Type] { [MonitorCommandGroup<Modules>.self] }
    }
    enum Modules: CommandPrefix {
        static let (words, help) = ("mgr module", "Show the manager modules whose work the monitors do.")
    }
    enum Balancer: CommandPrefix {
        static let (words, help, isShown) = ("balancer", "Keep the data evenly distributed over the OSDs.", true)
    }
    enum Stretch: CommandPrefix {
        static let (words, help, isShown) = ("stretch", "Run the cluster in two rooms, so that either may fail.", true)
    }
    enum Crashes: CommandPrefix {
        static let (words, help, isShown) = ("crash", "Show the reports of daemons that have crashed.", true)
        static var commandGroups: [any ParsableCommand.Type] { [CrashInfoCommand.self] }
    }
    enum Devices: CommandPrefix {
        static let (words, help) = ("device", "For scripts written for Ceph: see `disk ls`.")
    }
    enum Services: CommandPrefix {
        static let (words, help, isShown) = ("service", "Show the running gateways and services.", true)
    }
    enum Telemetry: CommandPrefix {
        static let (words, help) = ("telemetry", "For scripts written for Ceph: nothing is reported to anybody.")
    }
}
