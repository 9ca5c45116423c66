import ArgumentParser
import Glibc
import Protocol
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

        /// The flag prepares a stop, so a dry run asks `osd ok-to-stop` and `mon ok-to-stop`.
        func notes(_ view: ClusterView) -> [String] {
            guard set else { return [] }
            let osds = Set(ids.flatMap { view.map.osds(called: Int32($0) == nil ? $0 : "osd.\($0)") ?? [] })
            // Only a bucket stands for whole hosts.
            let inBuckets = Set(ids.compactMap(view.map.crush.bucket(named:)).flatMap(view.map.crush.osds(in:)))
            let hosts = HostTable(view).hosts.filter {
                ids.contains($0.name) || !$0.osds.isEmpty && inBuckets.isSuperset(of: $0.osds)
            }
            let checks: [(any QueryHandler.Type, [String])] = [
                (OSDSafety.OkToStop.self, osds.filter { view.map.osds[$0] != nil }.sorted().map(\.description)),
                (CephDaemonReports.OkToStop.self, hosts.flatMap(\.monitors).map(\.monitor.name)),
            ]
            return checks.filter { !$0.1.isEmpty }.compactMap { check, names in
                let request = CommandRequest(number: 0, words: [], arguments: ["ids": names.joined(separator: " ")])
                let reply = CommandTable.read(request, check, view)
                return reply.errno == 0
                    ? nil : "do not stop \(Text.short(ids.joined(separator: ", "))) yet: \(reply.message)"
            }
        }
    }
}
