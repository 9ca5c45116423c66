import ArgumentParser
import CRUSH
import ClusterMap
import Glibc
import Wire

/// `osd erasure-code-profile …`: the codes and placements that new erasure-coded pools can have.
enum ErasureProfileCommands {
    struct CommandGroup: ClusterCommand, ReportHandler {
        // Programs of earlier releases send these words for `ls`, and with a name for `get`.
        static let entry = CommandEntry(
            "osd erasure-code-profile", "Show, set and remove the profiles of erasure-coded pools.")
        var name: String?
        static let wire: WireFields = ["name": .nonEmpty]

        func reply(_ view: ClusterView) throws(CommandFailure) -> CephReport {
            if let name { try describe(name, view) } else { List().reply(view) }
        }
    }

    struct Change: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "osd erasure-code-profile set", "Create a profile for erasure-coded pools.",
            discussion: """
                k is the number of data shards, and m the number of parity shards; both default to 2. \
                crush-failure-domain defaults to that of the cluster. crush-root and crush-device-class select the OSDs. \
                With fewer hosts than k+m, crush-osds-per-failure-domain lets each have up to m shards.
                """)
        @Argument(help: "Its name.") var name: String
        @Argument(help: ArgumentHelp("Its values, such as k=4 m=2.", valueName: "key=value")) var profile: [String] = []
        @Flag(help: "Replace a different profile of this name. Existing pools do not change.") var force = false
        static let wire: WireFields = ["profile": .mayBeEmpty]

        /// Stores a profile. An equal one is not an error, because the sender may have missed the first reply.
        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let crush = draft.map.crush
            try draft.require(.erasureCoding, for: "an erasure code profile")
            try checkCharacters(name, "the name of a profile")
            let profile = try parseProfile(profile)
            let domain = try crush.existingType(profile.failureDomain(in: crush))
            if profile.shardsPerDomain > 1 {
                try draft.require(.shardsPerDomain, for: ErasureProfile.shardsPerDomainKey)
                guard domain != .osd else {
                    throw CommandFailure(EINVAL, "an OSD has one shard of a PG: give crush-failure-domain=host")
                }
            }
            if let old = draft.records.erasureProfile(name) {
                let (before, after) = (describe(old, crush, separator: " "), describe(profile, crush, separator: " "))
                guard before == after || force else {
                    throw CommandFailure(
                        EPERM,
                        "will not override erasure code profile '\(name)', which is \(before): choose another name, or "
                            + "add --force")
                }
                if (old.dataShards, old.parityShards) != (profile.dataShards, profile.parityShards) {
                    try checkUnused(name, draft.map, "its k and m cannot change, so choose another name")
                }
            }
            try draft.requireRoomForRecord(for: MonitorRecords.profileKey(name), name)
            draft.setErasureProfile(name, to: profile)
            let ignored = ignoredKeys.filter { profile.given[$0] != nil }.joined(separator: ", ")
            let caveat = "; without effect: \(ignored), because all pools use ISA-L's Cauchy code with chunks of 64 KiB"
            return CommandResult("erasure code profile '\(name)' is set" + (ignored.isEmpty ? "" : caveat))
        }
    }

    struct Get: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("osd erasure-code-profile get", "Show the values of a profile.")
        @Argument(help: "Its name.") var name: String

        func reply(_ view: ClusterView) throws(CommandFailure) -> CephReport { try describe(name, view) }
    }

    private static func describe(_ name: String, _ view: ClusterView) throws(CommandFailure) -> CephReport {
        let profile = try view.records.existingProfile(name), crush = view.map.crush
        return CephReport(fields(profile, crush), text: describe(profile, crush, separator: "\n") + "\n")
    }

    struct List: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("osd erasure-code-profile ls", "Show the names of the profiles.")

        func reply(_ view: ClusterView) -> CephReport {
            let names = view.records.erasureProfileNames
            return CephReport(names, text: names.map { $0 + "\n" }.joined())
        }
    }

    struct Remove: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("osd erasure-code-profile rm", "Remove a profile that no pool uses.")
        @Argument(help: "Its name.") var name: String

        /// Removes a profile. A missing one is not an error, because the sender may have missed the first reply.
        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            guard draft.records.erasureProfile(name) != nil else {
                return "erasure code profile '\(Text.short(name))' does not exist"
            }
            try checkUnused(name, draft.map, "it can be removed after the pool")
            guard name != ErasureProfile.defaultName else {
                throw CommandFailure(
                    EPERM,
                    "erasure code profile '\(name)' always exists: change it with `osd erasure-code-profile set \(name) KEY=VALUE --force`"
                )
            }
            draft.setErasureProfile(name, to: nil)
            return "erasure code profile '\(name)' removed"
        }
    }

    /// All profiles by name, for `osd dump`.
    static func fields(_ view: ClusterView) -> JSONFields {
        JSONFields(
            view.records.erasureProfileNames.compactMap { name in
                view.records.erasureProfile(name).map { (name, fields($0, view.map.crush)) }
            })
    }

    private static func fields(_ profile: ErasureProfile, _ crush: CRUSHMap) -> JSONFields {
        JSONFields(profile.values(in: crush).map { ($0.key, $0.value) })
    }

    private static func describe(_ profile: ErasureProfile, _ crush: CRUSHMap, separator: String) -> String {
        profile.values(in: crush).map { "\($0.key)=\($0.value)" }.joined(separator: separator)
    }

    // MARK: Checks

    private static let keys = [
        "k", "m", ErasureProfile.domainKey, ErasureProfile.rootKey, ErasureProfile.classKey,
        ErasureProfile.shardsPerDomainKey, ErasureProfile.domainCountKey,
    ]
    /// Keys that select among Ceph's implementations of the same guarantee. They are recorded and have no effect.
    private static let ignoredKeys = [
        "plugin", "technique", "stripe_unit", "allow_ec_optimizations", "w", "packetsize",
        "jerasure-per-chunk-alignment",
    ]

    private static func parseProfile(_ words: [String]) throws(CommandFailure) -> ErasureProfile {
        var profile = ErasureProfile()
        for argument in words {
            let parts = argument.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
            guard parts.count == 2, (keys + ignoredKeys).contains(parts[0]) else {
                throw CommandFailure(
                    EINVAL,
                    "'\(Text.short(argument))' is not a value of a profile: give KEY=VALUE for "
                        + keys.joined(separator: ", "))
            }
            if !parts[1].isEmpty { try checkCharacters(parts[1], parts[0]) }
            profile.given[parts[0]] = parts[1].isEmpty ? nil : parts[1]
        }
        for (key, range) in [("k", ErasureScheme.dataShardRange), ("m", ErasureScheme.parityShardRange)] {
            profile.given[key] = "\(try parseNumber(profile.given[key] ?? "2", key, in: range))"
        }
        let positions = profile.dataShards + profile.parityShards
        guard positions <= ErasureScheme.maxPositions else {
            throw CommandFailure(
                EINVAL, "k+m is \(positions), the limit is \(ErasureScheme.maxPositions): give a smaller k")
        }
        if let plugin = profile.given["plugin"], plugin != "jerasure", plugin != "isa" {
            throw CommandFailure(EINVAL, "the plugin '\(Text.short(plugin))' is not available: give jerasure or isa")
        }
        try checkDomains(of: profile)
        return profile
    }

    /// Validates the profile's failure domain counts. As in Ceph, 0 means that a key is not set.
    private static func checkDomains(of profile: ErasureProfile) throws(CommandFailure) {
        func number(_ key: String) throws(CommandFailure) -> Int {
            try parseNumber(profile.given[key] ?? "0", key, in: 0...ErasureScheme.maxPositions)
        }
        let (shards, domains) = (
            try number(ErasureProfile.shardsPerDomainKey), try number(ErasureProfile.domainCountKey)
        )
        guard shards <= profile.parityShards else {
            throw CommandFailure(
                EINVAL,
                "\(ErasureProfile.shardsPerDomainKey) is \(shards), and m is \(profile.parityShards): the loss of one "
                    + "failure domain would lose data, so give at most m")
        }
        guard domains == 0 || domains == profile.domainCount else {
            throw CommandFailure(
                EINVAL,
                "\(ErasureProfile.domainCountKey) is \(domains), but the shards fill \(profile.domainCount): leave it out, "
                    + "or change \(ErasureProfile.shardsPerDomainKey)")
        }
    }

    private static func checkCharacters(_ argument: String, _ what: String) throws(CommandFailure) {
        let isClean = argument.unicodeScalars.allSatisfy {
            $0.isASCII && ($0.properties.isAlphabetic || "0123456789-_.".unicodeScalars.contains($0))
        }
        guard isClean, argument.utf8.count <= MapLimits.name else {
            throw CommandFailure(
                EINVAL,
                "\(what) is '\(Text.short(argument))': use up to \(MapLimits.name) letters, digits, '-', '_' and '.'")
        }
    }

    private static func checkUnused(_ name: String, _ map: OSDMap, _ advice: String) throws(CommandFailure) {
        guard let pool = map.namedPools.first(where: { $0.erasure?.profile == Name(name) }) else { return }
        throw CommandFailure(EBUSY, "pool '\(pool.name)' uses erasure code profile '\(name)': \(advice)")
    }
}

extension MonitorRecords {
    /// The erasure code profile with this name.
    func existingProfile(_ name: String) throws(CommandFailure) -> ErasureProfile {
        guard let profile = erasureProfile(name) else {
            throw CommandFailure(
                ENOENT,
                "there is no erasure code profile '\(Text.short(name))': `osd erasure-code-profile ls` lists those "
                    + "that exist")
        }
        return profile
    }
}
