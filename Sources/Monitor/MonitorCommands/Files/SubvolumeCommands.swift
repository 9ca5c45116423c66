import ArgumentParser
import Wire

/// The commands that the metadata servers execute. Their arguments have the names that ceph-csi sends.
enum SubvolumeCommands {
    static let all: [any ClusterCommand.Type] = [
        Check.self, ListClients.self, Evict.self, CreateGroup.self, ListGroups.self, GroupPath.self, RemoveGroup.self,
        Create.self, List.self, Path.self, Info.self, Resize.self, Remove.self, SetValue.self, GetValue.self,
        ListValues.self, RemoveValue.self, CreateSnapshot.self, ListSnapshots.self, SnapshotInfo.self,
        RemoveSnapshot.self, Clone.self, SetSnapshotValue.self, GetSnapshotValue.self, ListSnapshotValues.self,
        RemoveSnapshotValue.self, CloneStatus.self, CancelClone.self, Pin.self, Exist.self, GroupExist.self,
        PinGroup.self, GroupInfo.self, ResizeGroup.self, EvictKey.self, ProtectSnapshot.self,
        UnprotectSnapshot.self,
    ]

    struct Check: RelayedCommand {
        static let entry = CommandEntry("fs check", "Look for damage while clients work.")
        @Argument(help: FileSystemArgument.help) var volName: String
        @Flag(help: "Correct counts, remove names without a file, and link files without a name into lost+found.")
        var repair = false
        @Flag(name: .customLong("data-objects"), help: "Also list the data pool, and report objects without a file.")
        var data = false
    }

    struct ListClients: RelayedCommand {
        static let entry = CommandEntry("fs client ls", "Show the clients.")
        @Argument(help: FileSystemArgument.help) var volName: String
    }

    struct Evict: RelayedCommand {
        static let hasPlan = true
        static let entry = CommandEntry(
            "fs client evict", "End a client's session, and blocklist it. It loses the data that it has not written.")
        @Argument(help: FileSystemArgument.help) var volName: String
        @Argument(help: "Its number, as `fs client ls` shows it.") var id: String
    }

    struct CreateGroup: RelayedCommand {
        static let entry = CommandEntry("fs subvolumegroup create", "Create the directory of a group of subvolumes.")
        @Argument(help: FileSystemArgument.help) var volName: String
        @Argument(help: ArgumentHelp("The group.", valueName: "group")) var groupName: String
        @OptionGroup var owner: OwnerOptions
        @Option(help: "The quota for all its subvolumes, in bytes or with a unit such as 500G.") var size: String?
        @OptionGroup var pool: DataPoolOption
    }

    struct GroupInfo: RelayedCommand {
        static let entry = CommandEntry("fs subvolumegroup info", "Show the owner and the usage of a group.")
        @Argument(help: FileSystemArgument.help) var volName: String
        @Argument(help: ArgumentHelp("The group.", valueName: "group")) var groupName: String
    }

    struct PinGroup: RelayedCommand {
        static let entry = CommandEntry(
            "fs subvolumegroup pin", "Confirm that new subvolumes are spread over the active servers.")
        @Argument(help: FileSystemArgument.help) var volName: String
        @Argument(help: ArgumentHelp("The group.", valueName: "group")) var groupName: String
        @Argument(help: "Must be distributed.") var pinType: String
        @Argument(help: "Must be 1.") var pinSetting: String
    }

    struct ResizeGroup: RelayedCommand {
        static let entry = CommandEntry("fs subvolumegroup resize", "Change the quota of a group.")
        @Argument(help: FileSystemArgument.help) var volName: String
        @Argument(help: ArgumentHelp("The group.", valueName: "group")) var groupName: String
        @Argument(help: ArgumentHelp("Bytes, a size such as 500G, or inf.", valueName: "size")) var newSize: String
        @Flag(name: [.long, .customLong("no_shrink")], help: "Refuse a quota below the usage.") var noShrink = false
    }

    struct EvictKey: RelayedCommand {
        static let hasPlan = true
        static let entry = CommandEntry(
            "fs subvolume evict", "Evict the clients that have mounted a subvolume with a key.")
        @OptionGroup var subvolume: SubvolumeArguments
        @Argument(help: SubvolumeKeyCommands.idHelp) var authId: String
        @OptionGroup var group: GroupOption
    }

    struct ListGroups: RelayedCommand {
        static let entry = CommandEntry("fs subvolumegroup ls", "Show the groups.")
        @Argument(help: FileSystemArgument.help) var volName: String
    }

    struct GroupExist: RelayedCommand {
        static let entry = CommandEntry("fs subvolumegroup exist", "Show whether there are groups.")
        @Argument(help: FileSystemArgument.help) var volName: String
    }

    struct GroupPath: RelayedCommand {
        static let entry = CommandEntry("fs subvolumegroup getpath", "Show the path of a group.")
        @Argument(help: FileSystemArgument.help) var volName: String
        @Argument(help: ArgumentHelp("The group.", valueName: "group")) var groupName: String
    }

    struct RemoveGroup: RelayedCommand {
        static let hasPlan = true
        static let entry = CommandEntry("fs subvolumegroup rm", "Remove an empty group.")
        @Argument(help: FileSystemArgument.help) var volName: String
        @Argument(help: ArgumentHelp("The group.", valueName: "group")) var groupName: String
        @Flag(help: "Succeed if it does not exist.") var force = false
    }

    struct Create: RelayedCommand {
        static let entry = CommandEntry("fs subvolume create", "Create a tree with its own quota and snapshots.")
        @OptionGroup var subvolume: SubvolumeArguments
        @Option(help: "Its quota, in bytes or with a unit such as 500G.") var size: String?
        @OptionGroup var group: GroupOption
        @OptionGroup var owner: OwnerOptions
        @Flag(
            name: [.long, .customLong("namespace_isolated")],
            help: "Keep its data in a namespace of its own, to which keys can be limited.") var namespaceIsolated =
            false
        @Option(help: "A new name in an existing directory. Default: /volumes/GROUP/NAME.") var path: String?
        @OptionGroup var pool: DataPoolOption
    }

    struct List: RelayedCommand {
        static let entry = CommandEntry("fs subvolume ls", "Show the subvolumes of a group.")
        @Argument(help: FileSystemArgument.help) var volName: String
        @OptionGroup var group: GroupOption
    }

    struct Exist: RelayedCommand {
        static let entry = CommandEntry("fs subvolume exist", "Show whether a group has subvolumes.")
        @Argument(help: FileSystemArgument.help) var volName: String
        @OptionGroup var group: GroupOption
    }

    struct Pin: RelayedCommand {
        static let entry = CommandEntry(
            "fs subvolume pin", "Move a subvolume that no client uses to another active server.")
        @OptionGroup var subvolume: SubvolumeArguments
        @Argument(help: "Must be export.") var pinType: String
        @Argument(help: ArgumentHelp("The rank, as `fs status` shows it.", valueName: "rank")) var pinSetting: String
        @OptionGroup var group: GroupOption
    }

    struct Path: RelayedCommand {
        static let entry = CommandEntry("fs subvolume getpath", "Show the path of a subvolume.")
        @OptionGroup var subvolume: SubvolumeArguments
        @OptionGroup var group: GroupOption
    }

    struct Info: RelayedCommand {
        static let entry = CommandEntry("fs subvolume info", "Show the quota, usage and state of a subvolume.")
        @OptionGroup var subvolume: SubvolumeArguments
        @OptionGroup var group: GroupOption
    }

    struct Resize: RelayedCommand {
        static let hasPlan = true
        static let entry = CommandEntry("fs subvolume resize", "Change the quota of a subvolume.")
        @OptionGroup var subvolume: SubvolumeArguments
        @Argument(help: ArgumentHelp("Bytes, a size such as 500G, or inf.", valueName: "size")) var newSize: String
        @OptionGroup var group: GroupOption
        @Flag(name: [.long, .customLong("no_shrink")], help: "Refuse a quota below the usage.") var noShrink = false
    }

    struct Remove: ClusterCommand, ChangeHandler {
        typealias Reply = CephReport
        static let entry = CommandEntry("fs subvolume rm", "Delete a subvolume with all its files.")
        @OptionGroup var subvolume: SubvolumeArguments
        @OptionGroup var group: GroupOption
        @Flag(help: "Succeed if it does not exist.") var force = false
        @Flag(
            name: [.long, .customLong("retain_snapshots")],
            help: "Keep its snapshots, and its space, until they are removed.") var retainSnapshots = false

        /// Ends the grants of a subvolume that a metadata server has removed, because the next one of that name gets the
        /// same path. With retained snapshots they stay, for a restore in place.
        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let removed = try subvolume.fullName(in: group, draft.records)
            if !retainSnapshots { SubvolumeKeyCommands.revokeGrants(&draft) { $0 == removed } }
            return CommandResult(CephReport.empty)
        }
    }

    struct SetValue: RelayedCommand {
        static let entry = CommandEntry("fs subvolume metadata set", "Store a value with a subvolume.")
        @OptionGroup var subvolume: SubvolumeArguments
        @Argument(help: ArgumentHelp("The key.", valueName: "key")) var keyName: String
        @Argument(help: "The value.") var value: String
        @OptionGroup var group: GroupOption
    }

    struct GetValue: RelayedCommand {
        static let entry = CommandEntry("fs subvolume metadata get", "Show a value of a subvolume.")
        @OptionGroup var subvolume: SubvolumeArguments
        @Argument(help: ArgumentHelp("The key.", valueName: "key")) var keyName: String
        @OptionGroup var group: GroupOption
    }

    struct ListValues: RelayedCommand {
        static let entry = CommandEntry("fs subvolume metadata ls", "Show all values of a subvolume.")
        @OptionGroup var subvolume: SubvolumeArguments
        @OptionGroup var group: GroupOption
    }

    struct RemoveValue: RelayedCommand {
        static let hasPlan = true
        static let entry = CommandEntry("fs subvolume metadata rm", "Remove a value of a subvolume.")
        @OptionGroup var subvolume: SubvolumeArguments
        @Argument(help: ArgumentHelp("The key.", valueName: "key")) var keyName: String
        @OptionGroup var group: GroupOption
        @Flag(help: "Succeed if it does not exist.") var force = false
    }

    struct CreateSnapshot: RelayedCommand {
        static let entry = CommandEntry("fs subvolume snapshot create", "Take a snapshot, which appears in .snap.")
        @OptionGroup var subvolume: SubvolumeArguments
        @Argument(help: ArgumentHelp("The snapshot.", valueName: "snapshot")) var snapName: Name
        @OptionGroup var group: GroupOption
    }

    struct ListSnapshots: RelayedCommand {
        static let entry = CommandEntry("fs subvolume snapshot ls", "Show the snapshots of a subvolume.")
        @OptionGroup var subvolume: SubvolumeArguments
        @OptionGroup var group: GroupOption
    }

    struct SnapshotInfo: RelayedCommand {
        static let entry = CommandEntry("fs subvolume snapshot info", "Show the time and the clones of a snapshot.")
        @OptionGroup var subvolume: SubvolumeArguments
        @Argument(help: ArgumentHelp("The snapshot.", valueName: "snapshot")) var snapName: Name
        @OptionGroup var group: GroupOption
    }

    struct RemoveSnapshot: RelayedCommand {
        static let hasPlan = true
        static let entry = CommandEntry("fs subvolume snapshot rm", "Remove a snapshot.")
        @OptionGroup var subvolume: SubvolumeArguments
        @Argument(help: ArgumentHelp("The snapshot.", valueName: "snapshot")) var snapName: Name
        @OptionGroup var group: GroupOption
        @Flag(help: "Succeed if it does not exist.") var force = false
    }

    struct ProtectSnapshot: RelayedCommand {
        static let entry = CommandEntry(
            "fs subvolume snapshot protect", "Do nothing, as in Ceph: a clone protects its snapshot by itself.")
        @OptionGroup var subvolume: SubvolumeArguments
        @Argument(help: ArgumentHelp("The snapshot.", valueName: "snapshot")) var snapName: Name
        @OptionGroup var group: GroupOption
    }

    struct UnprotectSnapshot: RelayedCommand {
        static let entry = CommandEntry(
            "fs subvolume snapshot unprotect", "Do nothing, as in Ceph: a clone protects its snapshot by itself.")
        @OptionGroup var subvolume: SubvolumeArguments
        @Argument(help: ArgumentHelp("The snapshot.", valueName: "snapshot")) var snapName: Name
        @OptionGroup var group: GroupOption
    }

    struct Clone: RelayedCommand {
        static let entry = CommandEntry(
            "fs subvolume snapshot clone", "Copy a snapshot into a new subvolume, in the background.")
        @OptionGroup var subvolume: SubvolumeArguments
        @Argument(help: ArgumentHelp("The snapshot.", valueName: "snapshot")) var snapName: Name
        @Argument(help: ArgumentHelp("The new subvolume.", valueName: "clone")) var targetSubName: String
        @OptionGroup var group: GroupOption
        @Option(
            name: [.long, .customLong("target_group_name")],
            help: ArgumentHelp("The group of the new subvolume.", valueName: "group")) var targetGroupName: String?
        @Option(
            help:
                "A new name in an existing directory. Default: /volumes/GROUP/NAME, or where a restored subvolume was.")
        var path: String?
        @OptionGroup var pool: DataPoolOption
    }

    struct SetSnapshotValue: RelayedCommand {
        static let entry = CommandEntry("fs subvolume snapshot metadata set", "Store a value with a snapshot.")
        @OptionGroup var subvolume: SubvolumeArguments
        @Argument(help: ArgumentHelp("The snapshot.", valueName: "snapshot")) var snapName: Name
        @Argument(help: ArgumentHelp("The key.", valueName: "key")) var keyName: String
        @Argument(help: "The value.") var value: String
        @OptionGroup var group: GroupOption
    }

    struct GetSnapshotValue: RelayedCommand {
        static let entry = CommandEntry("fs subvolume snapshot metadata get", "Show a value of a snapshot.")
        @OptionGroup var subvolume: SubvolumeArguments
        @Argument(help: ArgumentHelp("The snapshot.", valueName: "snapshot")) var snapName: Name
        @Argument(help: ArgumentHelp("The key.", valueName: "key")) var keyName: String
        @OptionGroup var group: GroupOption
    }

    struct ListSnapshotValues: RelayedCommand {
        static let entry = CommandEntry("fs subvolume snapshot metadata ls", "Show all values of a snapshot.")
        @OptionGroup var subvolume: SubvolumeArguments
        @Argument(help: ArgumentHelp("The snapshot.", valueName: "snapshot")) var snapName: Name
        @OptionGroup var group: GroupOption
    }

    struct RemoveSnapshotValue: RelayedCommand {
        static let hasPlan = true
        static let entry = CommandEntry("fs subvolume snapshot metadata rm", "Remove a value of a snapshot.")
        @OptionGroup var subvolume: SubvolumeArguments
        @Argument(help: ArgumentHelp("The snapshot.", valueName: "snapshot")) var snapName: Name
        @Argument(help: ArgumentHelp("The key.", valueName: "key")) var keyName: String
        @OptionGroup var group: GroupOption
        @Flag(help: "Succeed if it does not exist.") var force = false
    }

    struct CloneStatus: RelayedCommand {
        static let entry = CommandEntry("fs clone status", "Show whether a clone is complete.")
        @Argument(help: FileSystemArgument.help) var volName: String
        @Argument(help: ArgumentHelp("The clone.", valueName: "clone")) var cloneName: String
        @OptionGroup var group: GroupOption
    }

    struct CancelClone: RelayedCommand {
        static let hasPlan = true
        static let entry = CommandEntry("fs clone cancel", "Stop copying a clone.")
        @Argument(help: FileSystemArgument.help) var volName: String
        @Argument(help: ArgumentHelp("The clone.", valueName: "clone")) var cloneName: String
        @OptionGroup var group: GroupOption
    }
}

struct SubvolumeArguments: ParsableArguments, CommandArguments {
    @Argument(help: FileSystemArgument.help) var volName: Name
    @Argument(help: ArgumentHelp("The subvolume.", valueName: "subvolume")) var subName: String

    /// The name under which grants refer to the subvolume.
    func fullName(in group: GroupOption, _ records: MonitorRecords) throws(CommandFailure) -> Name {
        let group = group.groupName.flatMap { $0.isEmpty ? nil : $0 } ?? "_nogroup"
        return Name("\(try records.existingFileSystem(volName).name)/\(group)/\(subName)")
    }
}

struct GroupOption: ParsableArguments, CommandArguments {
    @Option(
        name: [.long, .customLong("group_name")], help: ArgumentHelp("The group of the subvolume.", valueName: "group"))
    var groupName: String?
}

struct DataPoolOption: ParsableArguments, CommandArguments {
    @Option(
        name: [.long, .customLong("pool_layout")],
        help: ArgumentHelp("The data pool of the file system.", valueName: "pool"))
    var poolLayout: String?
}

struct OwnerOptions: ParsableArguments, CommandArguments {
    @Option(help: "The owner of the directory.") var uid: String?
    @Option(help: "The group of the directory.") var gid: String?
    @Option(help: "The mode of the directory, in octal. Default: 755.") var mode: String?
}
