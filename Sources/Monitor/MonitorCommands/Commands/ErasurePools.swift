import ArgumentParser
import CRUSH
import ClusterMap
import Glibc
import Wire

/// The parts of `osd pool …` and `osd crush rule …` that only erasure-coded pools have.
enum ErasurePools {
    /// The code of a new pool, from the profile that the command names.
    static func scheme(for command: PoolCommands.Create, _ draft: MapDraft) throws(CommandFailure) -> ErasureScheme {
        try draft.require(.erasureCoding, for: "an erasure-coded pool")
        let name = command.erasureCodeProfile ?? ErasureProfile.defaultName
        let profile = try draft.records.existingProfile(name)
        let scheme = ErasureScheme(
            dataShards: profile.dataShards, parityShards: profile.parityShards, profile: Name(name))
        if let size = command.size, Int(size.text) != scheme.positions {
            throw CommandFailure(
                EINVAL, "the size of this pool is k+m = \(scheme.positions): leave out --size, or use another profile")
        }
        return scheme
    }

    // MARK: Rules

    struct CreateRule: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "osd crush rule create-erasure", "Create a rule for erasure-coded pools from a profile.")
        @Argument(help: "Its name.") var name: String
        @Argument(help: "The profile that has the root, the failure domain and the class.") var profile: String?
        static let wire: WireFields = ["profile": .nonEmpty]

        var arguments: [String: String] {
            get throws {
                try encodedProperties().merging(["profile": ErasureProfile.defaultName]) { given, _ in given }
            }
        }

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            guard let profile else { throw .missing("profile") }
            let isNew = draft.map.crush.rule(named: name) == nil
            _ = try ensureRule(named: name, for: profile, &draft)
            return "rule '\(name)' \(isNew ? "created" : "already exists")"
        }
    }

    /// Adds the rule of a new pool, which gets the pool's name.
    static func ensureRule(ofPool name: Name, _ erasure: ErasureScheme, _ draft: inout MapDraft) throws(CommandFailure)
        -> RuleID
    {
        do throws(CommandFailure) { return try ensureRule(named: name.text, for: erasure.profile.text, &draft) } catch {
            throw CommandFailure(
                error.errno,
                "the pool's rule cannot be made from profile '\(erasure.profile)': \(error.message); or name a rule from "
                    + "`osd crush rule create-erasure` as the last argument")
        }
    }

    /// Adds the rule that a profile describes. An existing rule of this name is used only if it is the same.
    private static func ensureRule(
        named name: String, for profileName: String, _ draft: inout MapDraft
    ) throws(CommandFailure) -> RuleID {
        let profile = try draft.records.existingProfile(profileName)
        var crush = draft.map.crush
        let type = try crush.existingType(profile.failureDomain(in: crush)), existing = crush.rule(named: name)
        try CRUSHCommands.edit(&crush) { crush throws(CRUSHError) in
            if let existing { try crush.removeRule(existing.id) }
            if profile.shardsPerDomain > 1 {
                try crush.addErasureRule(
                    named: name, root: profile.root, failureDomain: type, deviceClass: profile.deviceClass,
                    domains: profile.domainCount, osds: profile.shardsPerDomain)
            } else {
                try crush.addErasureRule(
                    named: name, root: profile.root, failureDomain: type, deviceClass: profile.deviceClass)
            }
        }
        let wanted = try crush.existingRule(name)
        guard let existing else {
            draft.setCRUSH(crush)
            return wanted.id
        }
        guard existing.kind == wanted.kind, existing.steps == wanted.steps else {
            throw CommandFailure(
                EEXIST,
                "rule '\(name)' exists, and differs from profile '\(profileName)': choose another name, or remove it "
                    + "with `osd crush rule rm \(name)`")
        }
        return existing.id
    }

    /// Records how the new rule of a pool groups its shards, and checks the placement.
    static func applyRuleLayout(of pool: Pool, _ draft: inout MapDraft) throws(CommandFailure) {
        guard pool.erasure != nil else { return }
        let count = draft.map.shardsPerDomain(under: RuleID(pool.rule))
        try draft.setOption(MonitorRecords.shardsPerDomainOption, of: pool.id, to: count > 1 ? "\(count)" : nil)
        try checkPlacement(pool, draft)
    }

    /// Refuses a pool whose rule does not allow a different OSD for every shard.
    private static func checkPlacement(_ pool: Pool, _ draft: MapDraft) throws(CommandFailure) {
        let crush = draft.map.crush
        guard let erasure = pool.erasure, let rule = crush.rule(RuleID(pool.rule)) else { return }
        var map = draft.map
        map.pools[pool.id] = pool
        map = map.withRepairedPlacement(after: draft.map, draft.records, pools: [pool])
        guard let found = map.fewestOSDs(of: pool), found < erasure.positions else { return }
        let code = "k=\(erasure.dataShards) m=\(erasure.parityShards) needs \(erasure.positions)"
        let finds = "rule '\(rule.name)' finds \(found)"
        guard let domain = crush.shardDomain(of: rule).flatMap({ crush.types[$0] }) else {
            throw CommandFailure(
                EINVAL, "\(code) OSDs, and \(finds) that are in: add OSDs or hosts, or use a smaller k+m")
        }
        let sharing = domain == "osd" ? "" : ", or with \(ErasureProfile.shardsPerDomainKey)"
        throw CommandFailure(
            EINVAL,
            "\(code) \(domain)s, and \(finds) with OSDs that are in: add \(domain)s, or use a profile with a "
                + "smaller k+m or another crush-failure-domain\(sharing)")
    }

    // MARK: Variables

    /// The variables that only these pools have.
    static let variables = ["allow_ec_overwrites", "erasure_code_profile"]

    /// Answers `osd pool set` for one of `variables`. Neither can change.
    static func set(_ variable: String, to value: String, of pool: Pool) throws(CommandFailure) -> CommandResult {
        guard let erasure = pool.erasure else { throw notApplicableError(variable, to: pool, EINVAL) }
        if variable == "erasure_code_profile" {
            guard Name(value) == erasure.profile else {
                throw CommandFailure(
                    EINVAL, "pool '\(pool.name)' keeps profile '\(erasure.profile)': create a pool, and move the data")
            }
        } else if PoolOptions.normalizedBoolean(value) != "true" {
            throw CommandFailure(EINVAL, "\(variable) is '\(Text.short(value))': it is always true")
        }
        return "set pool '\(pool.name)' \(variable) to \(Text.short(value))"
    }

    static func notApplicableError(_ variable: String, to pool: Pool, _ errno: Int32) -> CommandFailure {
        CommandFailure(errno, "pool '\(pool.name)' is replicated: only erasure-coded pools have \(variable)")
    }
}

extension ErasureScheme {
    /// The `min_size` of a new pool: k + 1, or k if the loss of one failure domain would otherwise stop the pool.
    func defaultMinSize(shardsPerDomain: Int) -> UInt8 { UInt8(dataShards + (parityShards == shardsPerDomain ? 0 : 1)) }

    /// The bytes of data in a stripe.
    var stripeWidth: Int { dataShards * Self.chunkSize }
}
