import ArgumentParser
import Glibc
import Wire

/// `osd add-noout`, `set-group`: OSDs that stay in even if they are down for long, such as those of a host that is
/// being upgraded.
enum NoOutCommands {
    struct Add: ClusterCommand, CommandAlias {
        typealias Handler = Update
        static let entry = CommandEntry(
            "osd add-noout", "Keep OSDs in while they are down, as `osd set noout` does for all.")
        @OptionGroup var osds: OSDSelector
        var set = true
    }

    struct Remove: ClusterCommand, CommandAlias {
        typealias Handler = Update
        static let entry = CommandEntry(
            "osd rm-noout", "End `osd add-noout`: OSDs that are down for long are marked out again.")
        @OptionGroup var osds: OSDSelector
    }

    struct SetGroup: ClusterCommand, CommandAlias {
        typealias Handler = Update
        static let entry = CommandEntry(
            "osd set-group", "Set a flag for OSDs, buckets or device classes: `osd set-group noout HOST`.")
        @Argument(help: "noout.") var flags: String
        @Argument(help: "OSDs, buckets such as hosts, and classes.") var names: [String]
        var set = true
        static let wire: WireFields = ["names": "ids"]
    }

    struct UnsetGroup: ClusterCommand, CommandAlias {
        typealias Handler = Update
        static let entry = CommandEntry("osd unset-group", "Remove a flag that `osd set-group` has set.")
        @Argument(help: "noout.") var flags: String
        @Argument(help: "OSDs, buckets such as hosts, and classes.") var names: [String]
        static let wire: WireFields = ["names": "ids"]
    }

    struct Update: ChangeHandler {
        var ids: [String]
        var flags: String?
        var set = false

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            for flag in (flags ?? "noout").split(separator: ",") where flag != "noout" {
                throw CommandFailure(
                    EOPNOTSUPP,
                    "'\(Text.short(String(flag)))' applies to all OSDs, with `osd set`: only noout can be set for some")
            }
            for argument in ids {
                let name = Int32(argument) == nil ? argument : "osd.\(argument)"
                guard !set || draft.map.osds(called: name) != nil else {
                    throw CommandFailure(
                        ENOENT, "'\(Text.short(argument))' is not an OSD, bucket or class: `osd tree` lists them")
                }
                let key = MonitorRecords.noOutKey(name)
                try draft.requireRoomForRecord(for: key, set ? "" : nil)
                if (draft.records[key] != nil) != set { draft.setRecord(key, to: set ? .empty : nil) }
            }
            return ""
        }
    }
}
