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

    struct SetFlag: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "osd set", "Set a flag for the whole cluster, such as noout.",
            discussion: """
                pause: requests of clients wait. noup: OSDs that start stay down. nodown: no OSD is marked down. \
                noout: OSDs that are down for long stay in. noin: new OSDs stay out. norecover, nobackfill, \
                norebalance: copies are not recovered, backfilled or moved. noscrub, nodeep-scrub: no scheduled \
                scrubs. noautoscale: no automatic pg_num.
                """)
        @Argument(help: ArgumentHelp("One of \(known).")) var flag: String
        static let wire: WireFields = ["flag": "key"]

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try set(flag, &draft)
        }
    }

    static func set(_ flag: String, _ draft: inout MapDraft) throws(CommandFailure) -> CommandResult {
        if let reason = ineffectiveFlags[flag] { return "\(flag) has no effect: \(reason)" }
        let flags = try flags(named: flag)
        if flags == .noAutoscale { try draft.require(.autoscaleFlag, for: "the flag noautoscale") }
        if !draft.map.flags.isSuperset(of: flags) { draft.set(draft.map.flags.union(flags)) }
        return "\(flags.words.joined(separator: ",")) is set"
    }

    struct UnsetFlag: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("osd unset", "Remove a flag that `osd set` has set.")
        @Argument(help: ArgumentHelp("One of \(known).")) var flag: String
        static let wire: WireFields = ["flag": "key"]

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            if ineffectiveFlags[flag] != nil { return "\(flag) is unset" }
            // Health shows `pause` under these names.
            let isPause = ["pauserd", "pausewr", "pauserd,pausewr"].contains(flag)
            let flags = isPause ? .pause : try flags(named: flag)
            if !draft.map.flags.isDisjoint(with: flags) { draft.set(draft.map.flags.subtracting(flags)) }
            return "\(flags.words.joined(separator: ",")) is unset"
        }
    }

    struct UnsetPoolFlag: ClusterCommand, CommandAlias {
        typealias Handler = UnsetFlag
        static let entry = CommandEntry(
            "osd pool unset", "The same as `osd unset noautoscale`.", wireCommand: "osd unset")
        enum FlagName: String, CaseIterable, ExpressibleByArgument, ArgumentValue { case noautoscale }
        @Argument(help: "noautoscale.") var flag: FlagName
        static let wire: WireFields = ["flag": "key"]
    }

    struct Pause: ClusterCommand, CommandAlias {
        typealias Handler = SetFlag
        static let entry = CommandEntry(
            "osd pause", "Make all requests of clients wait, as `osd set pause` does.", wireCommand: "osd set")
        var key = "pause"
    }

    struct Unpause: ClusterCommand, CommandAlias {
        typealias Handler = UnsetFlag
        static let entry = CommandEntry(
            "osd unpause", "Let requests of clients continue, as `osd unset pause` does.", wireCommand: "osd unset")
        var key = "pause"
    }

    private static func flags(named argument: String) throws(CommandFailure) -> MapFlags {
        guard let flag = MapFlags.settable.first(where: { $0.word == argument }) else {
            throw CommandFailure(EINVAL, "there is no flag '\(Text.short(argument))': there are \(known)")
        }
        return flag.flags
    }
}
