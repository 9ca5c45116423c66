import ArgumentParser
import Glibc
import Wire

/// `osd add-noout`, `set-group`: OSDs that stay in even if they are down for long, such as those of a host that is
/// being upgraded.
enum NoOutCommands {
    struct Add: ClusterCommand {
        static let entry = CommandEntry(
            "osd add-noout", "Keep OSDs in while they are down, as `osd set noout` does for all.", .change(updateNoOut))
        @OptionGroup var osds: OSDSelector
        var arguments: [String: String] { osds.arguments.adding("set", if: true) }
    }

    struct Remove: ClusterCommand {
        static let entry = CommandEntry(
            "osd rm-noout", "End `osd add-noout`: OSDs that are down for long are marked out again.",
            .change(updateNoOut))
        @OptionGroup var osds: OSDSelector
        var arguments: [String: String] { osds.arguments }
    }

    struct SetGroup: ClusterCommand {
        static let entry = CommandEntry(
            "osd set-group", "Set a flag for OSDs, buckets or device classes: `osd set-group noout HOST`.",
            .change(updateNoOut))
        @Argument(help: "noout.") var flags: String
        @Argument(help: "OSDs, buckets such as hosts, and classes.") var names: [String]
        var arguments: [String: String] { ["flags": flags, "ids": names.joined(separator: " "), "set": "true"] }
    }

    struct UnsetGroup: ClusterCommand {
        static let entry = CommandEntry(
            "osd unset-group", "Remove a flag that `osd set-group` has set.", .change(updateNoOut))
        @Argument(help: "noout.") var flags: String
        @Argument(help: "OSDs, buckets such as hosts, and classes.") var names: [String]
        var arguments: [String: String] { ["flags": flags, "ids": names.joined(separator: " ")] }
    }

    static func updateNoOut(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        for flag in (arguments.optional("flags") ?? "noout").split(separator: ",") where flag != "noout" {
            throw CommandFailure(
                EOPNOTSUPP,
                "'\(Text.short(String(flag)))' applies to all OSDs, with `osd set`: only noout can be set for some")
        }
        let isSet = arguments.flag("set")
        for argument in try arguments.required("ids").split(separator: " ").map(String.init) {
            let name = Int32(argument) == nil ? argument : "osd.\(argument)"
            guard !isSet || draft.map.osds(called: name) != nil else {
                throw CommandFailure(
                    ENOENT, "'\(Text.short(argument))' is not an OSD, bucket or class: `osd tree` lists them")
            }
            let key = MonitorRecords.noOutKey(name)
            try draft.requireRoomForRecord(for: key, isSet ? "" : nil)
            if (draft.records[key] != nil) != isSet { draft.setRecord(key, to: isSet ? .empty : nil) }
        }
        return CommandResult("")
    }
}
