import ArgumentParser
import CRUSH
import ClusterMap
import Glibc
import Wire

/// More commands on the CRUSH map, for scripts written for Ceph.
enum CephCRUSHReports {
    struct List: ClusterCommand {
        typealias Reply = CephReport
        static let entry = CommandEntry("osd crush ls", "Show the contents of a bucket.", .read(list))
        @Argument(help: "The bucket's name.") var name: String
        var arguments: [String: String] { ["name": name] }
    }

    static func list(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure) -> CommandResult {
        let crush = view.map.crush
        let items = crush.bucket(try crush.existingItem(arguments.required("name")))?.items ?? []
        let names = items.map { crush.name(of: $0.id) ?? "\($0.id)" }
        return CommandResult(CephReport(names, text: names.map { $0 + "\n" }.joined()))
    }

    struct ShowClass: ClusterCommand {
        typealias Reply = CephReport
        static let entry = CommandEntry("osd crush get-device-class", "Show the class of OSDs.", .read(showClass))
        @OptionGroup var osds: OSDSelector
        var arguments: [String: String] { osds.arguments }
    }

    static func showClass(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure) -> CommandResult {
        var (text, found) = ("", [JSONFields]())
        for osd in try arguments.osds() {
            let name = try view.map.crush.existingDevice(osd).deviceClass ?? ""
            text += name + "\n"
            found.append(["osd": osd.rawValue, "device_class": name])
        }
        return CommandResult(CephReport(found, text: text))
    }

    struct ShowTunable: ClusterCommand {
        typealias Reply = CephReport
        static let entry = CommandEntry(
            "osd crush get-tunable", "Show how straws are computed.", isShown: false, .read(showTunable))
        @Argument(help: "straw_calc_version.") var name: String
        var arguments: [String: String] { ["tunable": name] }
    }

    static func showTunable(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure) -> CommandResult
    {
        let name = try arguments.required("tunable"), value = Int(view.map.crush.tunables.strawCalculationVersion)
        guard name == "straw_calc_version" else {
            throw CommandFailure(
                EINVAL, "'\(Text.short(name))' cannot be shown by itself: see `osd crush show-tunables`")
        }
        return CommandResult(CephReport([name: value] as JSONFields, text: "\(value)"))
    }

    struct Rename: ClusterCommand {
        static let entry = CommandEntry(
            "osd crush rename-bucket", "Give a bucket another name; nothing moves.", .change(rename))
        @Argument(help: "Its name.") var name: String
        @Argument(help: "Its new name.") var other: String
        var arguments: [String: String] { ["srcname": name, "dstname": other] }
    }

    /// Repeating the command is not an error, because the sender may have missed the first reply.
    static func rename(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        let (name, other) = (try arguments.required("srcname"), try arguments.required("dstname"))
        var crush = draft.map.crush
        if crush.bucket(named: name) == nil, crush.bucket(named: other) != nil {
            return CommandResult("bucket '\(other)' has this name already")
        }
        guard try crush.existingItem(name).isBucket else {
            throw CommandFailure(EINVAL, "'\(name)' is an OSD, and keeps its name")
        }
        try CRUSHCommands.edit(&crush) { crush throws(CRUSHError) in try crush.renameBucket(name, to: other) }
        draft.setCRUSH(crush)
        draft.renameNoOut(name, to: other)
        return CommandResult("renamed bucket \(name) into \(other)")
    }

    struct ReweightBelow: ClusterCommand {
        static let entry = CommandEntry(
            "osd crush reweight-subtree", "Give all OSDs in a bucket the same weight.", .change(reweightBelow))
        @Argument(help: "The bucket's name.") var name: String
        @Argument(help: "Their weight, by convention their size in TiB.") var weight: String
        var arguments: [String: String] { ["name": name, "weight": weight] }
    }

    static func reweightBelow(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        let name = try arguments.required("name"), weight = try CRUSHCommands.parseWeight(arguments.required("weight"))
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

    struct WeightSets: ClusterCommand {
        typealias Reply = CephReport
        static let entry = CommandEntry(
            "osd crush weight-set", "Show weight sets, which only maps from files have.", isShown: false,
            .read(weightSets))
        @Argument(help: "ls or dump.") var what: String
    }

    static func weightSets(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure) -> CommandResult {
        let pools = view.map.crush.chooseArguments.keys.sorted().map { pool in
            pool < 0 ? "(compat)" : view.map.pools[PoolID(pool)]?.name.text ?? "\(pool)"
        }
        return CommandResult(CephReport(pools, text: pools.map { $0 + "\n" }.joined()))
    }
}
