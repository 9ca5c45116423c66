import ClusterMap
import Wire

/// An option that administrators set for daemons and clients while they run. This type has the only tables of names,
/// ranges and default values: monitors refuse unknown options, and code that uses an option reads it through its entry.
public struct DaemonOption: Hashable, Sendable {
    /// The daemons or clients that use an option.
    public enum Owner: String, Hashable, Sendable {
        case monitors = "mon"
        case osds = "osd"
        /// Clients that have images open.
        case clients = "client"
        /// Ceph's managers. Nacre has no such daemons.
        case managers = "mgr"
    }

    /// The values that an option accepts.
    public enum Kind: Hashable, Sendable {
        /// A whole number.
        case number(ClosedRange<UInt64>)
        /// A whole number of seconds.
        case seconds(ClosedRange<UInt64>)
        /// A whole number that may end in K, M, G or T for thousands.
        case amount
        /// One of these words.
        case word([String])
        /// True or false.
        case flag
        /// Any single line of text.
        case text
    }

    public let name: String
    /// Who uses the option.
    public let owner: Owner
    /// The values that the option accepts.
    public let kind: Kind
    /// The default value.
    public let standard: String
    /// What the option does, in a line.
    public let help: String
    /// False for an option that scripts for Ceph set: it is stored, but none of Nacre's programs uses it.
    public let isUsed: Bool
    /// True for an option that the monitors send to Ceph's clients.
    package internal(set) var isForCeph = false
    /// The monitors store the option only if the cluster supports this; nil for an option of the first release.
    package internal(set) var feature: ClusterFeature?
    /// The syntax that a text value must have; nil for any.
    var syntax: Syntax?

    init(_ owner: Owner, _ name: String, _ kind: Kind, standard: String, _ help: String, isUsed: Bool = true) {
        (self.owner, self.name, self.kind, self.standard, self.help) = (owner, name, kind, standard, help)
        self.isUsed = isUsed
    }

    /// The option of this name. Its words may be separated by underscores, hyphens or spaces.
    public static func named(_ name: String) -> DaemonOption? {
        let name = String(name.map { $0 == "-" || $0 == " " ? "_" : $0 })
        if let option = ofCeph[name] { return option }
        return all.first { $0.name == name } ?? unused.first { $0.name == name } ?? managerOption(name)
    }

    /// True for an option that must be the same for all daemons and clients.
    package var isGlobal: Bool { name == Self.deadHostTimeout.name || name == Self.undoPeriod.name }

    /// The options that daemons or clients of one kind use; all options for nil.
    package static func used(by owner: Owner?) -> [DaemonOption] {
        all.filter { owner == nil || $0.owner == owner || $0.isGlobal }
    }

    /// The values that the option accepts, in words.
    public var range: String {
        switch kind {
        case .number(let range): "a whole number from \(range.lowerBound) to \(range.upperBound)"
        case .seconds(let range): "whole seconds from \(range.lowerBound) to \(range.upperBound)"
        case .amount: "a whole number, with K, M, G or T for thousands"
        case .word(let words): "one of " + words.joined(separator: ", ")
        case .flag: "true or false"
        case .text: syntax?.description ?? "a line of \(Self.longestText) bytes at most"
        }
    }

    /// Whether the option accepts this value.
    public func takes(_ value: String) -> Bool {
        if value.utf8.first == UInt8(ascii: "+") { return false }
        if let syntax, !syntax.accepts(value) { return false }
        return switch kind {
        case .number(let range), .seconds(let range): UInt64(value).map { range.contains($0) } ?? false
        case .amount: Self.parseAmount(value) != nil
        case .word(let words): words.contains(value)
        case .flag: value == "true" || value == "false"
        case .text: value.utf8.count <= Self.longestText && !value.unicodeScalars.contains { $0.value < 0x20 }
        }
    }

    private static let longestText = 1024

    /// The value in the form in which it is stored: flags may be numbers or words, and fractions of seconds are rounded
    /// up.
    public func normal(_ value: String) -> String {
        switch kind {
        case .flag:
            switch value.lowercased() {
            case "true", "yes", "on", "1": "true"
            case "false", "no", "off", "0": "false"
            default: value
            }
        case .seconds:
            if value.contains("."), let seconds = Double(value), seconds >= 0, seconds < Double(Self.longest) {
                "\(UInt64(seconds.rounded(.up)))"
            } else {
                value
            }
        default: value
        }
    }

    /// Parses seconds, or a time such as `1d`. Nil if it is longer than a year.
    package static func seconds(_ text: String) -> UInt64? {
        let factors: [Substring: UInt64] = ["": 1, "s": 1, "m": 60, "h": 3600, "d": 86400, "w": 7 * 86400]
        let digits = text.prefix { $0.isASCII && $0.isNumber }
        guard let number = UInt64(digits), let factor = factors[text.dropFirst(digits.count)],
            number <= longest / factor
        else { return nil }
        return number * factor
    }

    /// Parses a whole number with an optional suffix such as K or M.
    static func parseAmount(_ text: String) -> UInt64? {
        let factors: [Character: UInt64] = [
            "k": 1000, "m": 1_000_000, "g": 1_000_000_000, "t": 1_000_000_000_000,
        ]
        let factor = text.lowercased().last.flatMap { factors[$0] }
        guard let number = UInt64(factor == nil ? text[...] : text.dropLast()) else { return nil }
        let (result, overflow) = number.multipliedReportingOverflow(by: factor ?? 1)
        return overflow ? nil : result
    }
}

extension DaemonOption {
    private static let longest: UInt64 = 31_536_000

    // MARK: OSDs

    /// How many PGs are backfilled at a time.
    public static let fills = DaemonOption(
        .osds, "osd_max_backfills", .number(1...256), standard: "8",
        "How many PGs an OSD backfills at a time, and how many backfills it receives at a time.")
    /// How many objects are recovered at a time.
    public static let recoveries = DaemonOption(
        .osds, "osd_recovery_max_active", .number(1...256), standard: "16",
        "How many objects an OSD recovers at a time while clients are idle.")
    /// How many objects are recovered at a time while clients are active.
    public static let recoveriesWithClients = DaemonOption(
        .osds, "osd_recovery_max_active_busy", .number(1...256), standard: "2",
        "How many objects an OSD recovers at a time while clients are busy.")
    /// How long recovery waits between two parts while clients are active.
    public static let recoveryPause = DaemonOption(
        .osds, "osd_recovery_pause", .number(0...1000), standard: "7",
        "While clients are busy, recovery pauses after each part for this many times as long as the part took. "
            + "Unless this is set, it pauses less if clients leave time.")
    /// How many PGs are scrubbed at a time.
    public static let scrubs = DaemonOption(
        .osds, "osd_max_scrubs", .number(1...64), standard: "1",
        "How many PGs an OSD scrubs at a time, and how many scrubs of other OSDs it takes part in.")
    /// How often PGs are scrubbed.
    public static let scrubInterval = DaemonOption(
        .osds, "osd_scrub_min_interval", .seconds(10...longest), standard: "86400",
        "After how long a PG is scrubbed again; up to half as much is added.")
    /// How often PGs are scrubbed deeply.
    public static let deepScrubInterval = DaemonOption(
        .osds, "osd_deep_scrub_interval", .seconds(10...longest), standard: "604800",
        "After how long a PG is scrubbed deeply again; up to half as much is added.")
    /// The hours and days in which scheduled scrubs run.
    package static let scrubBeginHour = DaemonOption(
        .osds, "osd_scrub_begin_hour", .number(0...24), standard: "0",
        "Scheduled scrubs run from this hour on, in the local time of the primary's host.")
    package static let scrubEndHour = DaemonOption(
        .osds, "osd_scrub_end_hour", .number(0...24), standard: "0",
        "Scheduled scrubs pause from this hour on. If it equals osd_scrub_begin_hour, they run all day.")
    package static let scrubBeginDay = DaemonOption(
        .osds, "osd_scrub_begin_week_day", .number(0...7), standard: "0",
        "Scheduled scrubs run from this day of the week on; 0 is Sunday.")
    package static let scrubEndDay = DaemonOption(
        .osds, "osd_scrub_end_week_day", .number(0...7), standard: "0",
        "Scheduled scrubs pause from this day on. If it equals osd_scrub_begin_week_day, they run every day.")
    /// Whether scheduled scrubs repair damage.
    package static let autoRepair = DaemonOption(
        .osds, "osd_scrub_auto_repair", .flag, standard: "true",
        "Scheduled deep scrubs replace copies that fail their checksum or cannot be read.")
    /// How long a write may take before it counts as slow.
    public static let complaintTime = DaemonOption(
        .osds, "osd_op_complaint_time", .seconds(1...86400), standard: "30",
        "A write that takes longer is reported as a slow request.")
    /// When data counts as cold.
    package static let compressionDelay = DaemonOption(
        .osds, "osd_compression_delay", .seconds(1...86400), standard: "60",
        "How long data must be unchanged before it is compressed or packed."
    ).requiring(.compression)
    /// How much memory an OSD takes.
    package static let memoryTarget = {
        var option = DaemonOption(
            .osds, "osd_memory_target", .text, standard: "0",
            "The memory of a loaded OSD; all but 96M of it is for caches. With 0, it follows the data and the host's memory."
        )
        option.syntax = .size
        return option
    }()
    /// How much an OSD writes to its log.
    public static let logLevel = DaemonOption(
        .osds, "log_level", .word(["error", "warning", "notice", "info", "debug"]), standard: "notice",
        "The lowest level of messages that an OSD writes to its own log.")

    /// Whether Ceph's clients are let in.
    public static let cephClients = DaemonOption(
        .osds, "ceph_clients", .flag, standard: "false",
        "Ceph's own clients, such as rbd and QEMU's rbd: disks, can connect. Set it for global.")

    // MARK: Monitors

    /// How long an OSD may be down before it is marked out.
    public static let downOutInterval = DaemonOption(
        .monitors, "mon_osd_down_out_interval", .seconds(0...longest), standard: "600",
        "After how long an OSD that is down is marked out, so that its data is copied to others; 0 for never.")
    /// How long a host may be silent. Monitors, OSDs and gateways all use it.
    package static let deadHostTimeout = DaemonOption(
        .monitors, "dead_host_timeout", .seconds(1...10), standard: "1",
        "After how long without any packet a host counts as dead. Leases and elections grow with it. Set it for global."
    ).requiring(.deadHostDetection)
    /// The strongest measure that the monitors take against a slow OSD.
    package static let slowAction = DaemonOption(
        .monitors, "mon_osd_slow_action", .word(["warn", "demote", "set-aside"]), standard: "set-aside",
        "The most that happens to a slow OSD: a warning, the loss of its reads and primary roles, or being marked down."
    ).requiring(.slowOSDs)
    /// How much clock skew is tolerated.
    public static let clockDrift = DaemonOption(
        .monitors, "mon_clock_drift_allowed", .seconds(1...86400), standard: "5",
        "A health check reports monitors whose clocks differ by more.")
    /// How long after an upgrade the new formats come into use.
    public static let levelDelay = DaemonOption(
        .monitors, "mon_level_delay", .seconds(0...longest), standard: "86400",
        "How long you can go back to the older release after all daemons and clients were upgraded.")
    /// How many copies of PGs an OSD may get.
    public static let groupsPerOSD = DaemonOption(
        .monitors, "mon_max_pg_per_osd", .number(1...65536), standard: "1000",
        "A new pool, or a higher pg_num, is refused if OSDs would get more copies of PGs than this.")
    /// Whether pools can be deleted.
    public static let allowsPoolDeletion = DaemonOption(
        .monitors, "mon_allow_pool_delete", .flag, standard: "true", "Pools can be deleted.")
    /// How long removed things can be brought back.
    package static let undoPeriod = {
        var option = DaemonOption(
            .monitors, "undo_period", .text, standard: "0",
            "How long `nacre undo` keeps what commands remove or overwrite; 0 for not at all. Set it for global.")
        option.syntax = .duration
        return option.requiring(.undo)
    }()
    /// While `undo_period` is set, Ceph's clients move removed images to the trash with this many seconds until they
    /// expire. No user chooses this time, so it tells these images from users' own trash.
    package static let undoMarkSeconds: UInt32 = 1_111_111_111
    /// Whether pools can have a single copy.
    public static let allowsSingleCopies = DaemonOption(
        .monitors, "mon_allow_pool_size_one", .flag, standard: "true",
        "Pools can have a single copy of their objects, if --yes-i-really-mean-it is given.")
    /// The default size of new pools.
    public static let poolSize = DaemonOption(
        .monitors, "osd_pool_default_size", .number(1...10), standard: "3",
        "How many copies new pools keep, unless the command specifies it.")
    /// The default `pg_num` of new pools.
    public static let poolGroups = DaemonOption(
        .monitors, "osd_pool_default_pg_num", .number(1...65536), standard: "64",
        "How many placement groups new pools have, unless the command specifies it.")
    /// Whether new pools get an automatic `pg_num`.
    package static let autoscaleMode = DaemonOption(
        .monitors, "osd_pool_default_pg_autoscale_mode", .word(["on", "warn", "off"]), standard: "on",
        "The pg_autoscale_mode of new pools for which no pg_num is given.")
    /// How many copies of PGs automatic `pg_num` aims at.
    package static let targetPGsPerOSD = DaemonOption(
        .monitors, "mon_target_pg_per_osd", .number(1...65536), standard: "100",
        "Automatic pg_num aims at this many copies of PGs on each OSD of a full cluster.")
    /// The pace of the balancer and of automatic `pg_num`.
    package static let rebalanceInterval = DaemonOption(
        .monitors, "mon_rebalance_interval", .seconds(1...longest), standard: "300",
        "How long the cluster must be healthy before each step of the balancer or of automatic pg_num."
    ).requiring(.rebalancing)
    /// Whether new OSDs need encrypted disks.
    package static let encryptDisks = DaemonOption(
        .monitors, "osd_encrypt_disks", .flag, standard: "false",
        "New disks are encrypted, and new OSDs without encryption are refused, unless --no-encrypt is given."
    ).requiring(.diskEncryption)
    /// The name on the status page.
    package static let clusterName = DaemonOption(
        .monitors, "cluster_name", .text, standard: "", "The name of the cluster on the status page."
    ).requiring(.clusterName)
    /// When a monitor's disk counts as nearly full.
    public static let diskWarning = DaemonOption(
        .monitors, "mon_data_avail_warn", .number(0...99), standard: "5",
        "A health check reports monitors whose file system has less free space, in percent.")
    /// When a gateway counts as missing.
    public static let gatewayGrace = DaemonOption(
        .monitors, "mon_gateway_grace", .seconds(20...longest), standard: "60",
        "A health check reports gateways that have been silent for longer.")

    // MARK: Clients

    /// Which hosts can reach the Prometheus endpoint.
    public static let metrics = DaemonOption(
        .clients, "metrics_listen", .word(["loopback", "all", "none"]), standard: "loopback",
        "Where monitors and gateways serve metrics, if --metrics-listen is not given. Set it for global.")

    /// Whether reads prefer the copy on the client's host.
    package static let localReads = DaemonOption(
        .clients, "local_reads", .flag, standard: "true",
        "Gateways read from the copy on their own host, if there is one. With false, they read from the primary."
    ).requiring(.replicaReads)
    /// How much of the parents' data a gateway caches.
    package static let parentCacheSize = {
        var option = DaemonOption(
            .clients, "rbd_parent_cache_size", .text, standard: "128M",
            "The memory in which a gateway caches the parents of clones. With 0, it caches nothing.")
        option.syntax = .size
        return option.requiring(.parentCache)
    }()

    /// Whether buckets can be opened to requests without a signature.
    package static let anonymousAccess = DaemonOption(
        .clients, "s3_anonymous_access", .flag, standard: "false",
        "Policies and ACLs can open buckets to requests without a signature. Set it for global."
    ).requiring(.bucketSettings)
    /// The length of a day for lifecycle rules.
    package static let lifecycleDay = DaemonOption(
        .clients, "s3_lifecycle_day_seconds", .seconds(1...86400), standard: "86400",
        "The length of a day in lifecycle rules, for trying them out. It never shortens a lock. Set it for global."
    ).requiring(.bucketSettings)

    private func requiring(_ feature: ClusterFeature) -> DaemonOption {
        var option = self
        option.feature = feature
        return option
    }

    private static let rates: [DaemonOption] = [
        ("iops", "requests"), ("bps", "bytes"), ("read_iops", "reads"), ("read_bps", "bytes read"),
        ("write_iops", "writes"), ("write_bps", "bytes written"),
    ].flatMap { (name: String, what: String) -> [DaemonOption] in
        [
            DaemonOption(
                .clients, "rbd_qos_\(name)_limit", .amount, standard: "0",
                "The limit of \(what) per second for an image; 0 for no limit."),
            DaemonOption(
                .clients, "rbd_qos_\(name)_burst", .amount, standard: "0",
                "The limit of \(what) per second in a burst; 0 for the normal limit."),
            DaemonOption(
                .clients, "rbd_qos_\(name)_burst_seconds", .amount, standard: "1",
                "For how many seconds the burst limit applies."),
        ].map(\.sentToCeph)
    }

    /// The default value in a cluster with these flags.
    package func standard(with flags: MapFlags) -> String {
        if flags.contains(.automaticByDefault) { return standard }
        return self == .autoRepair ? "false" : self == .autoscaleMode ? "off" : standard
    }

    /// True for an option that earlier releases stored without effect, and accepted for any target.
    package var wasUnused: Bool {
        [
            .scrubBeginHour, .scrubEndHour, .scrubBeginDay, .scrubEndDay, .autoRepair, .autoscaleMode,
            .targetPGsPerOSD,
        ]
        .contains(self)
    }

    /// All options that Nacre's programs use, by name.
    public static let all =
        ([
            fills, recoveries, recoveriesWithClients, recoveryPause, scrubs, scrubInterval, deepScrubInterval,
            complaintTime, memoryTarget, logLevel, downOutInterval, deadHostTimeout, clockDrift, levelDelay,
            slowAction, groupsPerOSD,
            allowsPoolDeletion, allowsSingleCopies, poolSize, poolGroups, diskWarning,
            gatewayGrace, metrics, localReads, cephClients, scrubBeginHour, scrubEndHour, scrubBeginDay, scrubEndDay,
            autoRepair, autoscaleMode, targetPGsPerOSD, rebalanceInterval, encryptDisks, clusterName,
            anonymousAccess, lifecycleDay, parentCacheSize, compressionDelay, undoPeriod,
        ] + rates).sorted { $0.name < $1.name }
}
