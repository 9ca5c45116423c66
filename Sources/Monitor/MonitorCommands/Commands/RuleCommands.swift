import ArgumentParser
import CRUSH
import ClusterMap
import Glibc
import Wire

/// `osd crush rule …`, and commands that read or write the CRUSH map as a file.
enum RuleCommands {
    struct CreateReplicated: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "osd crush rule create-replicated",
            "Create a rule that puts copies on different buckets of a type, or on different OSDs.")
        @Argument(help: "Its name.") var name: String
        @Argument(help: "The bucket below which copies are placed, such as default.") var root: String
        @Argument(help: "The type of buckets that must be different for each copy, such as host.") var type: String
        @Argument(help: ArgumentHelp("Only OSDs of this class.", valueName: "class")) var deviceClass: String?

        /// Makes a rule for replicated pools. Repeating the command is not an error, because the sender may have missed the
        /// first reply.
        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let crush = draft.map.crush
            let type = try crush.existingType(type)
            guard try crush.existingItem(root).isBucket else {
                throw CommandFailure(EINVAL, "'\(root)' is an OSD, and a rule begins at a bucket")
            }
            guard crush.rule(named: name) == nil else { return "rule '\(name)' already exists" }
            try draft.editCRUSH { crush throws(CRUSHError) in
                _ = try crush.addReplicatedRule(named: name, root: root, failureDomain: type, deviceClass: deviceClass)
            }
            return "rule '\(name)' created"
        }
    }

    struct CreateSimple: ClusterCommand, CommandAlias {
        typealias Handler = CreateReplicated
        static let entry = CommandEntry(
            "osd crush rule create-simple", "The same, in the syntax of older Ceph scripts.",
            wireCommand: "osd crush rule create-replicated", isShown: false)
        enum Mode: String, ExpressibleByArgument, CaseIterable, ArgumentValue { case firstn }
        @Argument(help: "Its name.") var name: String
        @Argument(help: "The bucket below which copies are placed, such as default.") var root: String
        @Argument(help: "The type of buckets that must be different for each copy, such as host.") var type: String
        @Argument(help: "How copies are chosen.") var mode: Mode?
        static let wire: WireFields = ["mode": .unsent]
    }

    struct Remove: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("osd crush rule rm", "Remove a rule that no pool uses.")
        @Argument(help: "Its name.") var name: String

        /// Removes a rule that no pool uses. A missing one is not an error, because the sender may have missed the first
        /// reply.
        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let crush = draft.map.crush
            guard let rule = crush.rule(named: name) else { return "rule '\(Text.short(name))' does not exist" }
            if let pool = draft.map.namedPools.first(where: { $0.rule == rule.id.rawValue }) {
                throw CommandFailure(
                    EBUSY,
                    "pool '\(pool.name)' uses rule '\(name)': give it another with `pool set \(pool.name) crush_rule RULE`"
                )
            }
            try draft.editCRUSH { crush throws(CRUSHError) in try crush.removeRule(rule.id) }
            return "rule '\(name)' removed"
        }
    }

    struct List: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("osd crush rule ls", "Show the names of the rules.", aliases: ["list"])

        func reply(_ view: ClusterView) -> [String] { view.map.crush.rules.map(\.name) }
    }

    struct Dump: ClusterCommand, QueryHandler {
        typealias Reply = RuleReports
        static let entry = CommandEntry("osd crush rule dump", "Show the steps of rules.")
        @Argument(help: "The rule. Default: all.") var name: String?

        /// All rules, or the named one, with their steps.
        func answer(_ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let crush = view.map.crush
            if let name, !name.isEmpty {
                return CommandResult(report(try crush.existingRule(name), crush))
            }
            return CommandResult(crush.rules.map { report($0, crush) })
        }
    }

    static func report(_ rule: Rule, _ crush: CRUSHMap) -> RuleReport {
        RuleReport(
            ruleId: rule.id.rawValue, ruleName: rule.name, ruleset: rule.id.rawValue, type: Int(rule.kind.rawValue),
            minSize: Int(rule.minSize), maxSize: Int(rule.maxSize), steps: rule.steps.map { report($0, crush) })
    }

    private static func report(_ step: Rule.Step, _ crush: CRUSHMap) -> RuleReport.Step {
        func chooseStep(_ op: String, _ count: Int32, _ type: TypeID) -> RuleReport.Step {
            RuleReport.Step(op: op, num: Int(count), type: crush.types[type] ?? "\(type)")
        }
        func setting(_ op: String, _ value: UInt32) -> RuleReport.Step { RuleReport.Step(op: op, num: Int(value)) }
        return switch step {
        case .take(let item):
            RuleReport.Step(op: "take", item: item.rawValue, itemName: crush.name(of: item) ?? "\(item)")
        case .chooseFirstN(let count, let type): chooseStep("choose_firstn", count, type)
        case .chooseLeafFirstN(let count, let type): chooseStep("chooseleaf_firstn", count, type)
        case .chooseIndep(let count, let type): chooseStep("choose_indep", count, type)
        case .chooseLeafIndep(let count, let type): chooseStep("chooseleaf_indep", count, type)
        case .setChooseTries(let value): setting("set_choose_tries", value)
        case .setChooseLeafTries(let value): setting("set_chooseleaf_tries", value)
        case .setChooseLocalTries(let value): setting("set_choose_local_tries", value)
        case .setChooseLocalFallbackTries(let value): setting("set_choose_local_fallback_tries", value)
        case .setChooseLeafVaryR(let value): setting("set_chooseleaf_vary_r", value)
        case .setChooseLeafStable(let value): setting("set_chooseleaf_stable", value)
        case .emit: RuleReport.Step(op: "emit")
        }
    }

    // MARK: The map as a file

    struct GetMap: ClusterCommand, QueryHandler {
        static let entry = CommandEntry(
            "osd getcrushmap", "Write the compiled CRUSH map to a file, as crushtool reads it.")
        @OptionGroup var epoch: EpochArgument
        func isAnswered(by message: String) -> Bool { epoch.isNamed(in: message) }

        /// The compiled CRUSH map, as `crushtool` reads it.
        func answer(_ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let map = try epoch.map(view)
            return CommandResult("\(map.epoch)", output: map.crush.compiled)
        }
    }

    struct GetOSDMap: ClusterCommand, QueryHandler {
        static let entry = CommandEntry("osd getmap", "Write the OSD map to a file, for `balance --map`.")
        @OptionGroup var epoch: EpochArgument
        func isAnswered(by message: String) -> Bool { epoch.isNamed(in: message) }

        /// The OSD map in this project's own format, for `osd balance --map`.
        func answer(_ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let map = try epoch.map(view)
            return CommandResult("got osdmap epoch \(map.epoch)", output: map.encoded)
        }
    }

    struct SetMap: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "osd setcrushmap",
            "Replace the CRUSH map by that in a file, compiled or in text; refused when a pool could not use it.")
        var input = CommandInput()
        static var inputKind: String? { "a CRUSH map" }

        /// Replaces the CRUSH map, compiled or in text. Refused when a pool could not use it.
        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            guard !input.bytes.isEmpty else {
                throw CommandFailure(EINVAL, "'osd setcrushmap' needs a map: name its file with -i")
            }
            let crush: CRUSHMap
            do throws(CRUSHError) { crush = try CRUSHMap(file: input.bytes) } catch {
                throw CommandFailure(EINVAL, "the CRUSH map is not valid: \(error)")
            }
            if let denial = draft.map.denial(to: crush) {
                throw CommandFailure(EINVAL, "the CRUSH map is refused: \(denial)")
            }
            if crush == draft.map.crush { return "the CRUSH map is this one already" }
            draft.setCRUSH(crush)
            return "set the CRUSH map of epoch \(draft.epoch)"
        }
    }
}

extension OSDMap {
    private static let countedLosses = 1000

    /// Why `crush` must not become the CRUSH map: the first pool that could not use it. Nil if all can.
    ///
    /// A pool whose PGs are unmapped already, because the cluster has no OSDs, is no reason to refuse.
    func denial(to crush: CRUSHMap) -> String? {
        var next = self
        next.crush = crush
        for pool in namedPools {
            guard let rule = crush.rule(RuleID(pool.rule)) else {
                return "it has no rule \(pool.rule), which pool '\(pool.name)' uses"
            }
            guard pool.ruleFits(in: crush) else {
                return "rule '\(rule.name)' of pool '\(pool.name)' would be for \(rule.kind) pools of size "
                    + "\(rule.minSize) to \(rule.maxSize), the pool is \(pool.kind) of size \(pool.size)"
            }
            if let losses = placementLossReason(of: pool, when: pool, in: next) { return losses }
        }
        return nil
    }

    /// Why a new pool must not have its rule: the rule finds none of the OSDs that are in. Nil when it finds one, or
    /// when no OSD is in.
    func denial(toRuleOf pool: Pool) -> String? {
        let count = osds.count { $0.value.isIn }
        var buffer = PlacementBuffer()
        let isEmpty = (0..<min(pool.groupCount, UInt32(Self.countedLosses))).allSatisfy { seed in
            place(seed, in: pool, into: &buffer)
            return buffer.raw.allSatisfy { $0 == .none }
        }
        guard count > 0, isEmpty, let rule = crush.rule(RuleID(pool.rule))?.name else { return nil }
        return "rule '\(rule)' finds none of the \(count) OSDs: `osd crush rule dump \(rule)` shows where it looks, "
            + "`osd tree` where they are"
    }

    /// Why changing `pool` to `changed`, and this map to `next`, is refused: some mapped PGs would lose all their OSDs,
    /// or in an erasure-coded pool have fewer than `min_size`. Nil if there are no such PGs.
    func placementLossReason(of pool: Pool, when changed: Pool, in next: OSDMap) -> String? {
        var (before, after) = (PlacementBuffer(), PlacementBuffer())
        var lost = 0
        let needed = pool.erasure == nil ? 1 : Int(pool.minSize)
        // PGs for which CRUSH finds no OSD take the most tries, so the count stops early.
        for seed in 0..<pool.groupCount where lost < Self.countedLosses {
            next.place(seed, in: changed, into: &after)
            guard after.raw.count(where: { $0 != .none }) < needed else { continue }
            place(seed, in: pool, into: &before)
            if before.raw.count(where: { $0 != .none }) >= needed { lost += 1 }
        }
        guard lost > 0 else { return nil }
        let rule = next.crush.rule(RuleID(changed.rule))?.name ?? "\(changed.rule)"
        return (lost == Self.countedLosses ? "at least " : "")
            + "\(lost) of the \(pool.groupCount) PGs of pool '\(pool.name)' would have "
            + "\(needed == 1 ? "no OSD" : "fewer than \(needed) OSDs") by rule '\(rule)'"
    }
}
