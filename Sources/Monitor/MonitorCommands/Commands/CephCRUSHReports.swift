import ArgumentParser
import CRUSH
import ClusterMap
import Glibc
import Wire

/// More commands on the CRUSH map, for scripts written for Ceph.
enum CephCRUSHReports {
    struct List: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("osd crush ls", "Show the contents of a bucket.")
        @Argument(help: "The bucket's name.") var name: String

        func reply(_ view: ClusterView) throws(CommandFailure) -> CephReport {
            let crush = view.map.crush
            let items = crush.bucket(try crush.existingItem(name))?.items ?? []
            let names = items.map { crush.name(of: $0.id) ?? "\($0.id)" }
            return CephReport(names, text: names.map { $0 + "\n" }.joined())
        }
    }

    struct ShowClass: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("osd crush get-device-class", "Show the class of OSDs.")
        @OptionGroup var osds: OSDSelector

        func reply(_ view: ClusterView) throws(CommandFailure) -> CephReport {
            var (text, found) = ("", [JSONFields]())
            for osd in try osds.ids() {
                let name = try view.map.crush.existingDevice(osd).deviceClass ?? ""
                text += name + "\n"
                found.append(["osd": osd.rawValue, "device_class": name])
            }
            return CephReport(found, text: text)
        }
    }

    struct ShowTunable: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("osd crush get-tunable", "Show how straws are computed.", isShown: false)
        @Argument(help: "straw_calc_version.") var name: String
        static let wire: WireFields = ["name": "tunable"]

        func reply(_ view: ClusterView) throws(CommandFailure) -> CephReport {
            let value = Int(view.map.crush.tunables.strawCalculationVersion)
            guard name == "straw_calc_version" else {
                throw CommandFailure(
                    EINVAL, "'\(Text.short(name))' cannot be shown by itself: see `osd crush show-tunables`")
            }
            return CephReport([name: value] as JSONFields, text: "\(value)")
        }
    }

    struct Rename: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("osd crush rename-bucket", "Give a bucket another name; nothing moves.")
        @Argument(help: "Its name.") var name: String
        @Argument(help: "Its new name.") var other: String
        static let wire: WireFields = ["name": "srcname", "other": "dstname"]

        /// Repeating the command is not an error, because the sender may have missed the first reply.
        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let crush = draft.map.crush
            if crush.bucket(named: name) == nil, crush.bucket(named: other) != nil {
                return "bucket '\(other)' has this name already"
            }
            guard try crush.existingItem(name).isBucket else {
                throw CommandFailure(EINVAL, "'\(name)' is an OSD, and keeps its name")
            }
            try draft.editCRUSH { crush throws(CRUSHError) in try crush.renameBucket(name, to: other) }
            draft.renameNoOut(name, to: other)
            return "renamed bucket \(name) into \(other)"
        }
    }

    struct ReweightBelow: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("osd crush reweight-subtree", "Give all OSDs in a bucket the same weight.")
        @Argument(help: "The bucket's name.") var name: String
        @Argument(help: "Their weight, by convention their size in TiB.") var weight: String

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let weight = try CRUSHCommands.parseWeight(weight)
            var crush = draft.map.crush
            let osds = crush.osds(below: try crush.existingItem(name)).sorted()
            try CRUSHCommands.edit(&crush) { crush throws(CRUSHError) in
                for osd in osds { try crush.reweight(osd, to: weight) }
            }
            if crush != draft.map.crush { draft.setCRUSH(crush) }
            return CommandResult(
                "reweighted subtree id \(crush.item(named: name).map { "\($0)" } ?? "") name '\(name)' to "
                    + "\(TextFormat.short(CRUSHCommands.decimalFromFixedPoint(weight.rawValue))) in crush map")
        }
    }

    struct WeightSets: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "osd crush weight-set", "Show weight sets, which only maps from files have.", isShown: false)
        @Argument(help: "ls or dump.") var what: String
        static let wire: WireFields = ["what": .unsent]

        func reply(_ view: ClusterView) -> CephReport {
            let pools = view.map.crush.chooseArguments.keys.sorted().map { pool in
                pool < 0 ? "(compat)" : view.map.pools[PoolID(pool)]?.name.text ?? "\(pool)"
            }
            return CephReport(pools, text: pools.map { $0 + "\n" }.joined())
        }
    }
}
