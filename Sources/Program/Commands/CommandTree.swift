import ArgumentParser
import ImageCommands
import MonitorCommands

/// All commands that use a cluster. The program adds those that run daemons.
package enum CommandTree {
    package static let rbd: any ParsableCommand.Type = ImageCommandTree.rbd
    package static let rados: any ParsableCommand.Type = RadosCommand.self

    /// The top-level command groups of `nacre`.
    package static let commandGroups: [any ParsableCommand.Type] = [
        rbd, rados, MonitorCommandGroup<NVMeCommandGroup>.self, MonitorCommandGroup<FileSystemCommandGroups>.self,
        HostCommand.self, PoolCommand.self,
        PlacementGroupCommand.self,
        CrushToolCommand.self,
        AuthCommand.self, SettingsCommand.self, LogCommand.self, WatchCommand.self, ImageCommandTree.slow,
        TopCommand.self, MonitorCommandGroup<WebhookCommandGroup>.self, ImageCommandTree.undo,
    ]

    /// The commands that are listed last.
    package static let others: [any ParsableCommand.Type] =
        [UpgradeCommand.self, MaintenanceLockCommand.self, WholeClusterCommand.self, ReportCommand.self]
        + ClusterCommands.subcommands("").filter { $0._commandName != ReportCommand._commandName }
        + CephCommandGroups.all

    /// The commands of `nacre mds`.
    package static let mds = ClusterCommands.subcommands("mds")

    /// The commands of `nacre osd`.
    package static let osd: [any ParsableCommand.Type] =
        ClusterCommands.subcommands("osd") + [
            BalanceCommand.self, BlocklistCommand.self, CRUSHCommand.self, PoolCommand.self, StoreCommand.self,
            BulkScrubCommand<Shallow, OSDScrubScope>.self, BulkScrubCommand<Deep, OSDScrubScope>.self,
            BulkScrubCommand<Repairing, OSDScrubScope>.self,
        ]
}

extension CommandName {
    /// Builds the name tree of an ArgumentParser command.
    package init(_ command: any ParsableCommand.Type) {
        let configuration = command.configuration
        self.init([command._commandName] + configuration.aliases) { configuration.subcommands.map { Self($0) } }
        options = { DeclaredOptions.of(command) }
        takesPositionals = command == LogCommand.self || ImageCommandTree.takesPositionals(command)
        takesGroupFirst = command == PlacementGroupCommand.self
    }
}
