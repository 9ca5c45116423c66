import ArgumentParser
import MonitorCommands

/// `nacre osd blocklist …`.
struct BlocklistCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "blocklist", abstract: "Make OSDs refuse all requests of some clients.",
        subcommands: ClusterCommands.subcommands("osd blocklist") + [RangeCommand.self], aliases: ["blacklist"])

    struct RangeCommand: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "range", abstract: "Make OSDs refuse all clients in a range of addresses.",
            subcommands: ClusterCommands.subcommands("osd blocklist range"))
    }
}

/// `nacre osd crush …`.
struct CRUSHCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "crush", abstract: "Show and change the hierarchy of OSDs and the rules.",
        discussion:
            "A location is given as TYPE=NAME, such as `root=default host=pearl`; missing buckets are created.",
        subcommands: ClusterCommands.subcommands("osd crush") + [ClassCommand.self, RuleCommand.self])

    struct ClassCommand: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "class", abstract: "Show the classes of OSDs.",
            subcommands: ClusterCommands.subcommands("osd crush class"))
    }

    struct RuleCommand: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rule", abstract: "Show, create and remove rules.",
            subcommands: ClusterCommands.subcommands("osd crush rule"))
    }
}

/// `nacre pool …`, which can also be typed as `nacre osd pool …`.
struct PoolCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "pool", abstract: "Create, show, change and delete pools.",
        subcommands: ClusterCommands.subcommands("osd pool") + [
            Application.self, BulkScrubCommand<Shallow, PoolScrubScope>.self,
            BulkScrubCommand<Deep, PoolScrubScope>.self,
            BulkScrubCommand<Repairing, PoolScrubScope>.self,
        ])

    struct Application: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "application", abstract: "Show and set what pools are for.",
            subcommands: ClusterCommands.subcommands("osd pool application"))
    }
}

/// `nacre config …`.
struct SettingsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "config", abstract: "Set options of daemons and clients while they run.",
        subcommands: ClusterCommands.subcommands("config"))
}

/// `nacre log …`.
struct LogCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "log", abstract: "Show what has happened in the cluster, or write a line there.",
        discussion: "`nacre log TEXT` writes a line.", subcommands: ClusterCommands.subcommands("log"),
        defaultSubcommand: ClusterCommands.subcommands("log").first { $0.configuration.commandName == "write" })
}
