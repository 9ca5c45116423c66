import ArgumentParser
import ClusterMap
import Glibc

/// `osd set`, `unset`, `pause` and `unpause`: flags that stop something in the whole cluster for a while.
enum FlagCommands {
    /// Flags of Ceph that have no effect here, each with the reason.
    private static let ineffectiveFlags = [
        "notieragent": "there are no cache tiers", "nosnaptrim": "trimming yields to clients automatically",
        "pglog_hardlimit": "logs are always bounded",
    ]

    private static let known = MapFlags.settable.map(\.word).joined(separator: ", ")

    struct SetFlag: ClusterCommand {
        static let entry = CommandEntry(
            "osd set", "Set a flag for the whole cluster, such as noout.",
            discussion: """
                pause: requests of clients wait. noup: OSDs that start stay down. nodown: no OSD is marked down. \
                noout: OSDs that are down for long stay in. noin: new OSDs stay out. norecover, nobackfill, \
                norebalance: copies are not recovered, backfilled or moved. noscrub, nodeep-scrub: no scheduled \
                scrubs. noautoscale: no automatic pg_num.
                """, .change(setFlag))
        @Argument(help: ArgumentHelp("One of \(known).")) var flag: String
        var arguments: [String: String] { ["key": flag] }
    }

    static func setFlag(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        if let reason = Self.ineffectiveFlags[try arguments.required("key")] {
            return CommandResult("\(try arguments.required("key")) has no effect: \(reason)")
        }
        let flags = try flags(arguments)
        if flags == .noAutoscale { try draft.require(.autoscaleFlag, for: "the flag noautoscale") }
        if !draft.map.flags.isSuperset(of: flags) { draft.set(draft.map.flags.union(flags)) }
        return CommandResult("\(flags.words.joined(separator: ",")) is set")
    }

    struct UnsetFlag: ClusterCommand {
        static let entry = CommandEntry("osd unset", "Remove a flag that `osd set` has set.", .change(unsetFlag))
        @Argument(help: ArgumentHelp("One of \(known).")) var flag: String
        var arguments: [String: String] { ["key": flag] }
    }

    static func unsetFlag(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        if let argument = arguments.optional("key"), Self.ineffectiveFlags[argument] != nil {
            return CommandResult("\(argument) is unset")
        }
        // Health shows `pause` under these names.
        let isPause = ["pauserd", "pausewr", "pauserd,pausewr"].contains(arguments.optional("key"))
        let flags = isPause ? .pause : try flags(arguments)
        if !draft.map.flags.isDisjoint(with: flags) { draft.set(draft.map.flags.subtracting(flags)) }
        return CommandResult("\(flags.words.joined(separator: ",")) is unset")
    }

    struct UnsetPoolFlag: ClusterCommand {
        static let entry = CommandEntry(
            "osd pool unset", "The same as `osd unset noautoscale`.", wireCommand: "osd unset", .change(unsetFlag))
        enum FlagName: String, CaseIterable, ExpressibleByArgument { case noautoscale }
        @Argument(help: "noautoscale.") var flag: FlagName
        var arguments: [String: String] { ["key": flag.rawValue] }
    }

    struct Pause: ClusterCommand {
        static let entry = CommandEntry(
            "osd pause", "Make all requests of clients wait, as `osd set pause` does.", wireCommand: "osd set",
            .change(setFlag))
        var arguments: [String: String] { ["key": "pause"] }
    }

    struct Unpause: ClusterCommand {
        static let entry = CommandEntry(
            "osd unpause", "Let requests of clients continue, as `osd unset pause` does.", wireCommand: "osd unset",
            .change(unsetFlag))
        var arguments: [String: String] { ["key": "pause"] }
    }

    private static func flags(_ arguments: CommandArguments) throws(CommandFailure) -> MapFlags {
        let argument = try arguments.required("key")
        guard let flag = MapFlags.settable.first(where: { $0.word == argument }) else {
            throw CommandFailure(EINVAL, "there is no flag '\(Text.short(argument))': there are \(known)")
        }
        return flag.flags
    }
}
