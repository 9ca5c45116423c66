import ArgumentParser

/// `nacre fs …` and its command groups.
enum FileSystemCommandGroups: CommandPrefix {
    static let (words, help, isShown) = ("fs", "Create and manage shared file systems.", true)
    static var commandGroups: [any ParsableCommand.Type] {
        [
            MonitorCommandGroup<Volumes>.self, MonitorCommandGroup<Subvolumes>.self, MonitorCommandGroup<Groups>.self,
            MonitorCommandGroup<Clones>.self, MonitorCommandGroup<Clients>.self,
        ]
    }

    enum Volumes: CommandPrefix {
        static let (words, help, isShown) = ("fs volume", "Create and remove file systems.", true)
    }
    enum Subvolumes: CommandPrefix {
        static let (words, help, isShown) = ("fs subvolume", "Manage trees that have a quota and snapshots.", true)
        static var commandGroups: [any ParsableCommand.Type] {
            [MonitorCommandGroup<Snapshots>.self, MonitorCommandGroup<Values>.self]
        }
    }
    enum Values: CommandPrefix {
        static let (words, help, isShown) = ("fs subvolume metadata", "Store values with a subvolume.", true)
    }
    enum Snapshots: CommandPrefix {
        static let (words, help, isShown) = ("fs subvolume snapshot", "Take, clone and remove snapshots.", true)
        static var commandGroups: [any ParsableCommand.Type] { [MonitorCommandGroup<SnapshotValues>.self] }
    }
    enum SnapshotValues: CommandPrefix {
        static let (words, help, isShown) = ("fs subvolume snapshot metadata", "Store values with a snapshot.", true)
    }
    enum Groups: CommandPrefix {
        static let (words, help, isShown) = ("fs subvolumegroup", "Manage the directories below /volumes.", true)
    }
    enum Clones: CommandPrefix {
        static let (words, help, isShown) = ("fs clone", "Follow the copying of a snapshot.", true)
    }
    enum Clients: CommandPrefix {
        static let (words, help, isShown) = ("fs client", "Show and evict clients.", true)
    }
}
