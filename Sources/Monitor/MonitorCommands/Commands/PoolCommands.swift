import ArgumentParser
import CRUSH
import ClusterMap
import Glibc
import Wire

/// `osd pool …`: the pools and their settings.
enum PoolCommands {
    struct Create: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("osd pool create", "Create a pool.")
        @Argument(help: "Its name.") var name: Name
        @Argument(
            help: ArgumentHelp(
                "Its placement groups (64 by default), and the name of its CRUSH rule, as `ceph` takes them: PG [PGP] "
                    + "[replicated] [RULE]. For an erasure-coded pool: PG [PGP] erasure [PROFILE [RULE]].",
                valueName: "pg_num"))
        var words: [String] = []
        @Option(name: [.customLong("pg-num"), .customLong("pg_num")], help: "Placement groups. Default: 64.")
        var pgNum: NumberArgument<UInt32>?
        @Option(help: "Copies of every object. Default: 3, or 4 in stretch mode.") var size: NumberArgument<UInt8>?
        @Option(
            name: [.customLong("min-size"), .customLong("min_size")],
            help: "How many copies a PG needs to serve. Default: half of the size, rounded up.")
        var minSize: NumberArgument<UInt8>?
        @Option(help: "The CRUSH rule. Default: replicated_rule, or a new one for an erasure-coded pool.") var rule:
            String?
        @Option(help: "What it is for, such as rbd.") var application: String?
        @Flag(help: "Confirm that a single copy is enough.") var yesIReallyMeanIt = false
        @Option(
            name: [.customLong("autoscale-mode"), .customLong("autoscale_mode")],
            help: "Whether pg_num changes automatically: on, warn or off. Default: on, unless pg_num is given.")
        var autoscaleMode: String?
        @Flag(help: "Expect much data, so that automatic pg_num rises at once.") var bulk = false
        @Option(help: "The lowest automatic pg_num.") var pgNumMin: String?
        @Option(help: "The highest automatic pg_num.") var pgNumMax: String?
        @Option(help: "The expected size, for automatic pg_num.") var targetSizeBytes: String?
        @Option(help: "The expected share of the cluster, for automatic pg_num.") var targetSizeRatio: String?
        var poolType: String?
        var erasureCodeProfile: String?
        /// Programs may send any value of the pool's variable.
        var bulkValue: String?
        static let wire: WireFields = ["name": "pool", "words": .unsent, "bulk": .unsent, "bulkValue": "bulk"]

        var arguments: [String: String] {
            get throws {
                var (sent, new) = (self, try NewPoolArguments(words))
                sent.bulkValue = bulk ? "true" : nil
                try new.addOptions(groupCount: pgNum, rule: rule)
                (sent.pgNum, sent.rule, sent.poolType, sent.erasureCodeProfile) = (
                    new.groupCount, new.rule, new.type, new.profile
                )
                return try sent.encodedProperties()
            }
        }

        /// Makes a pool. An existing one is not an error, because the sender may have missed the first reply.
        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let name = try validateNewName(name)
            let erasure = poolType == "erasure" ? try ErasurePools.scheme(for: self, draft) : nil
            if let existing = draft.map.pool(named: name) {
                // As in Ceph, a command that names no type accepts any pool.
                guard poolType == nil || erasure == existing.erasure else {
                    let kind = existing.erasure.map { "has profile '\($0.profile)'" } ?? "is replicated"
                    throw CommandFailure(EINVAL, "pool '\(name)' already exists and \(kind): choose another name")
                }
                return "pool '\(name)' already exists"
            }
            let size =
                if let erasure { UInt8(erasure.positions) } else {
                    try size?.value(in: 1...MapLimits.poolSize)
                        ?? (draft.map.flags.contains(.stretched)
                            ? Rooms.poolSize : UInt8(clamping: view.setting(.poolSize)))
                }
            try checkSingleCopy(size, isConfirmed: yesIReallyMeanIt, view)
            let givenMinSize = try minSize?.value(in: UInt8(erasure?.dataShards ?? 1)...size)
            let pgs = try pgNum?.value(in: 1...MapLimits.pgsPerPool) ?? UInt32(clamping: view.setting(.poolGroups))
            let rule =
                if let erasure, rule == nil {
                    try ErasurePools.ensureRule(ofPool: name, erasure, &draft)
                } else {
                    try draft.map.crush.existingRule(rule ?? CRUSHMap.defaultRule).id
                }
            guard draft.map.namedPools.count < MapLimits.pools else {
                throw CommandFailure(ENOSPC, "the cluster has \(MapLimits.pools) pools: delete one")
            }
            try checkPGCount(copies: UInt64(size) * UInt64(pgs), draft.map, view)
            let minSize =
                givenMinSize ?? erasure?.defaultMinSize(shardsPerDomain: draft.map.shardsPerDomain(under: rule))
                ?? PoolDefaults.minSize(forSize: size)
            var pool = Pool(
                id: draft.map.nextPool, name: name, size: size, minSize: minSize, groupCount: pgs, rule: rule.rawValue,
                created: draft.epoch, application: try validateApplicationName(application ?? ""))
            if let erasure { (pool.kind, pool.erasure) = (.erasure, erasure) }
            try checkRuleFits(pool, draft.map)
            try ErasurePools.applyRuleLayout(of: pool, &draft)
            if let denial = draft.map.denial(toRuleOf: pool) { throw CommandFailure(EINVAL, denial) }
            draft.add(pool)
            let caveat = try PoolScaling.setInitialMode(pool, as: self, &draft, view)
            return CommandResult("pool '\(name)' created" + caveat)
        }
    }

    struct Initialize: ClusterCommand, CommandAlias {
        typealias Handler = PrepareForImages
        static let entry = CommandEntry("osd pool init", "Prepare a pool for images.")
        @Argument(help: "Its name.") var name = "rbd"
        static let wire: WireFields = ["name": "pool"]
    }

    /// Marks a pool as used for images.
    struct PrepareForImages: ChangeHandler {
        var pool: Name?

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            var pool = try draft.map.existingPool(pool ?? PoolDefaults.name)
            guard pool.application.isEmpty || pool.application == PoolDefaults.application else {
                throw CommandFailure(
                    EPERM, "pool '\(pool.name)' is for \(pool.application): use another pool, or set its application")
            }
            if pool.application.isEmpty {
                pool.application = PoolDefaults.application
                draft.set(pool)
            }
            return "pool '\(pool.name)' is for rbd"
        }
    }

    struct SetVariable: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("osd pool set", "Set a variable of a pool.")
        @Argument(help: "Its name; or only noautoscale, for `osd set noautoscale`.") var name: Name
        @Argument(
            help: """
                size (which sets min_size, too), min_size, pg_num, pgp_num, crush_rule, application, nodelete, \
                nosizechange, nopgchange, pg_autoscale_mode, bulk, target_size_bytes, target_size_ratio, pg_num_min, \
                pg_num_max, compression_mode, compression_algorithm or compression_required_ratio.
                """
        )
        var variable: String?
        @Argument(help: "The new value.") var value: String?
        @Flag(help: "Confirm that a single copy is enough.") var yesIReallyMeanIt = false
        /// Sent by `osd pool application enable`.
        var enable = false
        /// The name of a flag, which replaces all other arguments.
        var key: String?
        static let wire: WireFields = [
            "name": .nonEmpty("pool"), "value": .nonEmpty("val"), "variable": .nonEmpty("var"),
        ]
        var arguments: [String: String] { get throws { value == nil ? ["key": name.text] : try encodedProperties() } }

        func validate() throws {
            guard value == nil, name != "noautoscale" || variable != nil else { return }
            throw ValidationError("Missing expected argument '<\(variable == nil ? "variable" : "value")>'")
        }

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            if let key, key == "noautoscale" { return try FlagCommands.set(key, &draft) }
            guard !name.isEmpty else { throw .missing("pool") }
            var pool = try draft.map.existingPool(name)
            let before = pool
            guard let variable, let value else { throw .missing(variable == nil ? "var" : "val") }
            var also = ""
            switch variable {
            case "size":
                guard pool.erasure == nil else {
                    throw CommandFailure(
                        ENOTSUP,
                        "the size of erasure-coded pool '\(pool.name)' is k+m: create a pool, and move the data")
                }
                try PoolOptions.checkAllowed("nosizechange", "its size can be changed", pool, draft.records)
                pool.size = try parseNumber(value, "size", in: 1...MapLimits.poolSize)
                try checkSingleCopy(pool.size, isConfirmed: yesIReallyMeanIt, view)
                // The old min_size may be wrong for the new size: one disk alone could acknowledge writes, or the pool
                // could stop with the first OSD that is down.
                if pool.size != before.size { pool.minSize = PoolDefaults.minSize(forSize: pool.size) }
                try checkRuleFits(pool, draft.map)
            case "min_size":
                pool.minSize = try parseNumber(value, "min_size", in: UInt8(pool.erasure?.dataShards ?? 1)...pool.size)
                if let erasure = pool.erasure {
                    also =
                        "; a PG needs \(erasure.minCopies(minSize: pool.minSize)) of its \(erasure.copies) copies to serve, and "
                        + "gets new ones when OSDs that are down are marked out"
                }
            case _ where ErasurePools.variables.contains(variable):
                return try ErasurePools.set(variable, to: value, of: pool)
            case "crush_rule":
                pool.rule = try draft.map.crush.existingRule(value).id.rawValue
                try checkRuleFits(pool, draft.map)
                if pool != before { try ErasurePools.applyRuleLayout(of: pool, &draft) }
                if let losses = draft.map.placementLossReason(of: before, when: pool, in: draft.map) {
                    throw CommandFailure(EINVAL, "the rule is refused: \(losses)")
                }
            case "application":
                if enable, !yesIReallyMeanIt { try PoolApplicationCommands.checkSameApplication(pool, value) }
                pool.application = try validateApplicationName(value)
                if pool != before { try draft.records.guardOutsideFileSystems(pool, "get another application") }
                if enable {
                    if pool != before { draft.set(pool) }
                    return "enabled application '\(pool.application)' on pool '\(pool.name)'"
                }
            case "pg_num":
                try PoolOptions.checkAllowed("nopgchange", "its pg_num can be changed", pool, draft.records)
                let count = try parseNumber(value, "pg_num", in: 1...MapLimits.pgsPerPool)
                if count > before.groupCount {
                    try checkPGCount(copies: UInt64(pool.size) * UInt64(count - before.groupCount), draft.map, view)
                }
                pool.setGroupCount(count)
                also = try PoolScaling.disableAutoscaling(of: pool, &draft)
            case "pgp_num":
                let count = try parseNumber(value, "pgp_num", in: 1...pool.wantedPlacementGroupCount)
                guard count >= pool.placementGroupCount else {
                    throw CommandFailure(
                        EINVAL,
                        "pgp_num of pool '\(pool.name)' is \(pool.placementGroupCount) and follows pg_num "
                            + "automatically: lower pg_num")
                }
                pool.placementGroupCount = count
            default:
                guard let kind = PoolOptions.kind(variable) else { throw unknownVariable(variable) }
                return try PoolOptions.set(variable, kind, to: value, of: pool, &draft, view)
            }
            if pool != before { draft.set(pool) }
            if pool.size != before.size { also = " and min_size to \(pool.minSize)" }
            return "set pool '\(pool.name)' \(variable) to \(Text.short(value))\(also)"
        }
    }

    struct Rename: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("osd pool rename", "Give a pool another name.")
        @Argument(help: "Its name.") var name: Name
        @Argument(help: "Its new name.") var other: Name
        @Flag(help: "Also if it is s3.index or s3.data.") var yesIReallyMeanIt = false
        static let wire: WireFields = ["name": "srcpool", "other": "destpool"]

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            if let there = draft.map.pool(named: try validateNewName(other)) {
                throw CommandFailure(EEXIST, "pool '\(there.name)' exists already: choose another name")
            }
            var pool = try draft.map.existingPool(name)
            try draft.records.guardOutsideFileSystems(pool, "be renamed")
            guard pool.application != "s3" || !["s3.index", "s3.data"].contains(name) || yesIReallyMeanIt else {
                throw CommandFailure(
                    EPERM,
                    "S3's gateways and keys use the name of pool '\(name)': keep it, or add --yes-i-really-mean-it")
            }
            pool.name = other
            draft.set(pool)
            return "pool '\(name)' renamed to '\(other)'"
        }
    }

    struct Delete: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("osd pool delete", "Delete a pool and everything in it.", aliases: ["rm"])
        @Argument(help: "Its name.") var name: Name
        @Argument(help: "Its name again.") var again: Name?
        @Flag(
            name: [.long, .customLong("yes-i-really-really-mean-it-not-faking")], help: "Confirm the loss of its data.")
        var yesIReallyReallyMeanIt = false
        @Flag(help: "Do not check whether its images are in use or attached, or whether images elsewhere need it.")
        var withoutCheck = false
        var poolid: NumberArgument<Int64>?
        static let wire: WireFields = [
            "name": .mayBeEmpty("pool"), "again": "pool2", "yesIReallyReallyMeanIt": "yes-i-really-really-mean-it",
            "withoutCheck": WireField(PoolInspection.skip),
        ]

        /// Deletes a pool with all its data. The command must give its name twice, and a flag. A missing pool is not an
        /// error, because the sender may have missed the first reply.
        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            // Ceph's clients send the pool ID. Their monitor adds the name, which may be another pool's by now.
            if let id = try poolid?.value(in: 0...Int64.max) {
                guard let meant = draft.map.pools[PoolID(id)], !meant.isKept else { return "pool \(id) does not exist" }
                guard meant.name == name else {
                    throw CommandFailure(EAGAIN, "pool \(id) was just renamed to '\(meant.name)': try again")
                }
            }
            if name.isEmpty { throw .missing("pool") }
            guard let pool = draft.map.pool(named: name) else { return "pool '\(Text.short(name))' does not exist" }
            guard again == name, yesIReallyReallyMeanIt else {
                throw CommandFailure(
                    EPERM,
                    "this DESTROYS all data in pool '\(Text.short(name))': give its name twice and "
                        + "--yes-i-really-really-mean-it")
            }
            try delete(pool, keptFor: draft.records.undoPeriod, &draft, view)
            return "pool '\(name)' removed"
        }

        func notes(_ view: ClusterView) -> [String] {
            withoutCheck ? ["it is not checked whether clients or other images need its images"] : []
        }
    }

    static func delete(_ pool: Pool, keptFor seconds: UInt64? = nil, _ draft: inout MapDraft, _ view: ClusterView)
        throws(CommandFailure)
    {
        guard view.isOn(.allowsPoolDeletion) else {
            throw CommandFailure(
                EPERM, "pool deletion is disabled: `config set mon mon_allow_pool_delete true` allows it")
        }
        try draft.records.guardOutsideFileSystems(pool, "be deleted")
        try PoolOptions.checkAllowed("nodelete", "it can be deleted", pool, draft.records)
        func forgetServices(_ draft: inout MapDraft) {
            draft.setHasSchedules(false, pool.id)
            MirrorCommands.forget(pool.id, in: &draft)
            draft.forgetBackupSchedules(of: pool.id)
        }
        if let seconds { return KeptPools.keep(pool, for: seconds, &draft, view, forget: forgetServices) }
        forgetServices(&draft)
        draft.forgetOptions(of: pool.id)
        draft.remove(pool.id)
    }

    struct List: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "osd pool ls", "Show the pools; `ls detail` shows everything of each.",
            script: CephFormat(.programsOfCeph, listForScripts))
        @Argument(help: "`detail` for everything.") var detail: Detail?
        func text(_ pools: [PoolReport]) -> String {
            pools.map { (detail == nil ? $0.poolName.text : $0.text) + "\n" }.joined()
        }

        func reply(_ view: ClusterView) -> [PoolReport] { view.map.namedPools.map(PoolReport.init) }
    }

    /// Only the names, unless details are requested.
    static func listForScripts(_ view: ClusterView, _ command: List) -> CephReport {
        let pools = view.map.namedPools
        guard command.detail != nil else { return CephReport(pools.map(\.name)) }
        return CephReport(pools.map { view.fields(of: $0, numberedAs: "pool_id") })
    }

    struct Get: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "osd pool get", "Show a variable of a pool.", script: CephFormat(.all, PoolOptions.get))
        @Argument(help: "Its name; or only noautoscale, for the flag of that name.") var name: Name
        @Argument(
            help: """
                size, min_size, pg_num, pgp_num, crush_rule, application, nodelete, nosizechange, nopgchange, \
                erasure_code_profile, allow_ec_overwrites, compression_mode, compression_algorithm, \
                compression_required_ratio or all.
                """
        )
        var variable: String?
        /// The name of a flag, which replaces all other arguments.
        var key: String?
        var caller = Caller()
        static let wire: WireFields = ["name": .nonEmpty("pool")]
        var arguments: [String: String] {
            get throws { variable == nil ? ["key": name.text] : try encodedProperties() }
        }
        func text(_ pool: PoolReport) -> String { pool.text(variable ?? "all") }

        func validate() throws {
            guard variable == nil, name != "noautoscale" else { return }
            throw ValidationError("Missing expected argument '<variable>'")
        }

        /// Returns the whole pool, and the client selects the variable to show. Unknown variables are refused here.
        func reply(_ view: ClusterView) throws(CommandFailure) -> PoolReport {
            guard !name.isEmpty else { throw .missing("pool") }
            let pool = try view.map.existingPool(name)
            let variable = variable ?? "all"
            guard variables.contains(variable) || variable == "all" else { throw unknownVariable(variable) }
            return PoolReport(pool)
        }
    }

    /// The variables that `osd pool get` shows.
    static let variables = ["size", "min_size", "pg_num", "pgp_num", "crush_rule", "application"]

    // MARK: Checks

    static func unknownVariable(_ name: String) -> CommandFailure {
        let others = ["nodelete", "nosizechange", "nopgchange"] + CompressionOption.allCases.map(\.rawValue)
        return CommandFailure(
            EINVAL,
            "a pool has no '\(Text.short(name))': it has \((variables + others).joined(separator: ", "))")
    }

    /// Validates a new pool name, which must be usable in an image spec.
    private static func validateNewName(_ name: Name) throws(CommandFailure) -> Name {
        guard name.utf8.count <= MapLimits.name else {
            throw CommandFailure(
                ENAMETOOLONG, "the name of the pool has \(name.utf8.count) bytes, the limit is \(MapLimits.name)")
        }
        let scalars = name.text.unicodeScalars
        let isClean = scalars.allSatisfy {
            $0.value > 0x20 && !(0x7f...0x9f).contains($0.value) && $0 != "/" && $0 != "@"
        }
        guard isClean, scalars.first != ".", scalars.first != "-" else {
            throw CommandFailure(
                EINVAL,
                "'\(Text.short(name))' cannot name a pool: leave out '/', '@' and spaces, and '.' or '-' at the "
                    + "beginning")
        }
        return name
    }

    private static func validateApplicationName(_ name: String) throws(CommandFailure) -> String {
        let isClean = name.unicodeScalars.allSatisfy { $0.value > 0x20 && !(0x7f...0x9f).contains($0.value) }
        guard isClean, name.utf8.count <= MapLimits.name else {
            throw CommandFailure(EINVAL, "'\(Text.short(name))' cannot name an application: use up to 255 letters")
        }
        return name
    }

    private static func checkRuleFits(_ pool: Pool, _ map: OSDMap) throws(CommandFailure) {
        guard !pool.ruleFits(in: map.crush), let rule = map.crush.rule(RuleID(pool.rule)) else { return }
        throw CommandFailure(
            EINVAL,
            "rule '\(rule.name)' is for \(rule.kind) pools of size \(rule.minSize) to \(rule.maxSize), pool "
                + "'\(pool.name)' is \(pool.kind) of size \(pool.size)")
    }

    private static func checkSingleCopy(_ size: UInt8, isConfirmed: Bool, _ view: ClusterView) throws(CommandFailure) {
        guard size > 1 || view.isOn(.allowsSingleCopies) else {
            throw CommandFailure(
                EPERM,
                "configuring pool size as 1 is disabled: `config set mon mon_allow_pool_size_one true` allows it")
        }
        guard size > 1 || isConfirmed else {
            throw CommandFailure(EPERM, "with size 1 a lost disk is lost data: add --yes-i-really-mean-it")
        }
    }

    private static func checkPGCount(
        copies new: UInt64, _ map: OSDMap, _ view: ClusterView
    ) throws(CommandFailure) {
        let perOSD = view.groupsPerOSD(adding: new, to: map)
        let limit = view.setting(.groupsPerOSD)
        guard perOSD <= limit else {
            throw CommandFailure(
                ERANGE,
                "this would put \(perOSD) PG copies on each OSD, the limit is \(limit): choose a smaller "
                    + "pg_num or add OSDs")
        }
    }
}
