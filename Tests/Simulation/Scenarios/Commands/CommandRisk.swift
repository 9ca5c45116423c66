import MonitorCommands

/// What a command may do on purpose. The oracles do not count that as a failure.
package struct CommandRisk {
    /// Clients may wait or fail afterwards, and the cluster may not heal. Health must still tell.
    package let disruptsCluster: Bool
    /// It may give up acknowledged writes.
    package let forfeitsData: Bool
    /// It may remove or cut images or snapshots at once, so its plan can be compared with listings.
    package let losesImages: Bool

    private static let readers = ClusterCommands.all.filter { !$0.changes }.map { $0.entry.words }
    private static let harmless = [
        "rbd", "log", "crash", "health", "config-key", "pg", "slow", "tell", "report", "turn", "balancer",
        "osd balance",
        "osd scrub", "osd deep-scrub", "osd repair", "osd erasure-code-profile", "osd crush rule", "pool create",
        "pool init", "pool scrub", "pool deep-scrub", "pool repair", "nvme setup", "nvme prune", "host locate",
        "stretch enable", "mgr", "undo", "config set global undo_period",
    ]
    private static let harmlessSettings = ["pg_num", "compression_mode"]
    private static let destructive = [
        "osd lost", "osd purge", "osd destroy", "osd rm", "host rm", "pg mark-unfound-lost", "stretch abandon",
    ]
    private static let removals = [
        "rbd rm", "rbd resize", "rbd snap rm", "rbd snap purge", "rbd snap rollback", "rbd trash mv", "rbd trash rm",
        "rbd trash purge", "rbd task add remove", "rbd task add trash remove", "rbd group rm", "rbd group snap rm",
        "rbd group snap rollback", "pool delete", "undo restore",
    ]

    package init(of words: [String]) {
        let line = words.joined(separator: " "), short = line.hasPrefix("osd pool ") ? String(line.dropFirst(4)) : line
        forfeitsData = Self.destructive.contains(where: line.beginsWithWords)
        losesImages = Self.removals.contains(where: short.beginsWithWords)
        let isHarmless =
            Self.readers.contains { line.beginsWithWords($0) || "osd \(line)".beginsWithWords($0) }
            || Self.harmless.contains(where: short.beginsWithWords)
            || short.beginsWithWords("pool set") && words.contains(where: Self.harmlessSettings.contains)
        disruptsCluster = forfeitsData || !isHarmless
    }
}
