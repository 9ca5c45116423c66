import ArgumentParser
import ImageCommands

enum NVMeCommandGroup: CommandPrefix {
    static let (words, help, isShown) = ("nvme", "Manage the hosts that use images through NVMe over TCP.", true)
    static var commandGroups: [any ParsableCommand.Type] {
        ImageCommandTree.nvme + [MonitorCommandGroup<Keys>.self]
    }

    enum Keys: CommandPrefix {
        static let (words, help, isShown) = ("nvme key", "Create and replace the TLS keys of hosts.", true)
    }
}
