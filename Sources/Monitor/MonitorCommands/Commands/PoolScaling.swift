import ClusterMap
import Glibc
import Protocol
import Wire

/// The settings of automatic `pg_num`, and `osd pool autoscale-status`. Strings that these functions return are
/// appended to the command's message.
enum PoolScaling {
    private static let pausedText = "automatic pg_num waits while only one monitor votes"

    /// Chooses the mode of a new pool. A `pg_num` that the user has given stays.
    static func setInitialMode(
        _ pool: Pool, as command: PoolCommands.Create, _ draft: inout MapDraft, _ view: ClusterView
    ) throws(CommandFailure) -> String {
        let given = command.autoscaleMode
        let hints = [
            ("bulk", command.bulkValue), ("pg_num_min", command.pgNumMin), ("pg_num_max", command.pgNumMax),
            ("target_size_bytes", command.targetSizeBytes), ("target_size_ratio", command.targetSizeRatio),
        ].compactMap { name, value in value.map { (name: name, value: $0) } }
        guard draft.map.supports(.rebalancing) else {
            return (given ?? "off") == "off" && hints.isEmpty
                ? "" : ", but automatic pg_num needs level \(ClusterFeature.rebalancing.level)"
        }
        let usual =
            draft.records.value(.autoscaleMode).flatMap(Autoscaler.Mode.init)?.rawValue
            ?? (draft.records.value(.poolGroups) == nil
                ? DaemonOption.autoscaleMode.standard(with: draft.map.flags) : "off")
        let mode = try normalizedValue(given ?? (command.pgNum == nil ? usual : "off"), of: Autoscaler.modeOption)
        try draft.setOption(Autoscaler.modeOption, of: pool.id, to: mode)
        for (name, value) in hints { try draft.setOption(name, of: pool.id, to: try normalizedValue(value, of: name)) }
        try checkLimits(of: pool, draft)
        guard let hint = hints.first else { return "" }
        if mode == "off" { return ", but \(hint.name) has no effect while pg_autoscale_mode is off" }
        return mode == "on" && Autoscaler(view).isPaused ? ", but \(pausedText)" : ""
    }

    private static func checkLimits(of pool: Pool, _ draft: MapDraft) throws(CommandFailure) {
        func limit(_ name: String) -> UInt32 { draft.records.option(name, of: pool.id).flatMap { UInt32($0) } ?? 0 }
        let (lowest, highest) = (limit("pg_num_min"), limit("pg_num_max"))
        guard highest > 0, lowest > highest else { return }
        throw CommandFailure(EINVAL, "pg_num_min \(lowest) is above pg_num_max \(highest): change the other one first")
    }

    /// Switches automatic `pg_num` off, because the user has set `pg_num` explicitly.
    static func disableAutoscaling(of pool: Pool, _ draft: inout MapDraft) throws(CommandFailure) -> String {
        guard Autoscaler.mode(of: pool.id, draft.records, draft.map.flags) == .on else { return "" }
        try draft.setOption(Autoscaler.modeOption, of: pool.id, to: "off")
        try draft.setOption(Autoscaler.targetOption, of: pool.id, to: nil)
        return " and pg_autoscale_mode to off"
    }

    static func set(
        _ name: String, to given: String, of pool: Pool, _ draft: inout MapDraft, _ view: ClusterView
    ) throws(CommandFailure) -> String {
        let value = try normalizedValue(given, of: name)
        guard draft.map.supports(.rebalancing) else {
            // Earlier releases store only the other variables.
            if ![Autoscaler.modeOption, "bulk"].contains(name) { try draft.setOption(name, of: pool.id, to: value) }
            return ["off", "false"].contains(value)
                ? "" : ", which has no effect: automatic pg_num needs level \(ClusterFeature.rebalancing.level)"
        }
        try draft.setOption(name, of: pool.id, to: value)
        if name.hasPrefix("pg_num_") { try checkLimits(of: pool, draft) }
        // The target of a change in progress may no longer be wanted.
        try draft.setOption(Autoscaler.targetOption, of: pool.id, to: nil)
        switch Autoscaler.mode(of: pool.id, draft.records, draft.map.flags) {
        case .off: return name == Autoscaler.modeOption ? "" : ", which has no effect while pg_autoscale_mode is off"
        case .on: return Autoscaler(view).isPaused ? ", but \(pausedText)" : ""
        case .warn: return ""
        }
    }

    /// A variable's value as it is stored.
    private static func normalizedValue(_ given: String, of name: String) throws(CommandFailure) -> String {
        let (value, expected): (String?, String)
        switch name {
        case Autoscaler.modeOption: (value, expected) = (Autoscaler.Mode(rawValue: given)?.rawValue, "on, warn or off")
        case "bulk": (value, expected) = (Bool(PoolOptions.normalizedBoolean(given)).map { "\($0)" }, "true or false")
        case "target_size_bytes":
            (value, expected) = (Autoscaler.size(given).map { "\($0)" }, "a size, such as 10T")
        case "pg_num_min", "pg_num_max":
            (value, expected) = (UInt32(given).map { "\($0)" }, "a number of PGs, or 0 for no limit")
        default:
            (value, expected) = (
                Double(given).map { (0...1e6).contains($0) } == true ? given : nil, "a number, such as 0.5"
            )
        }
        guard let value else { throw CommandFailure(EINVAL, "\(name) is '\(Text.short(given))': give \(expected)") }
        return value
    }

    struct Status: ClusterCommand, ReportHandler {
        static let entry = CommandEntry(
            "osd pool autoscale-status", "Show the shares of pools, and the pg_num that suits each.")

        func reply(_ view: ClusterView) -> CephReport {
            let autoscaler = Autoscaler(view), estimates = view.map.namedPools.map(autoscaler.estimate)
            let found = estimates.map { estimate -> JSONFields in
                let pool = estimate.pool, raw = Double(estimate.stored) * pool.rawRate
                func option(_ name: String) -> Double? { autoscaler.number(name, of: pool) }
                return [
                    "actual_capacity_ratio": estimate.capacity == 0 ? 0 : raw / Double(estimate.capacity),
                    "actual_raw_used": raw, "bias": option("pg_autoscale_bias") ?? 1.0,
                    "bulk": view.records.option("bulk", of: pool.id) == "true", "capacity_ratio": estimate.share,
                    "crush_root_id": -1,
                    "effective_target_ratio": option("target_size_ratio") == nil ? 0.0 : estimate.share,
                    "logical_used": estimate.stored, "pg_autoscale_mode": estimate.mode.rawValue,
                    "pg_num_final": estimate.target ?? pool.groupCount, "pg_num_ideal": estimate.ideal,
                    "pg_num_target": pool.groupCount, "pool_id": pool.id.rawValue, "pool_name": pool.name,
                    "raw_used": raw,
                    "raw_used_rate": pool.rawRate, "subtree_capacity": estimate.capacity,
                    "target_bytes": UInt64(option("target_size_bytes") ?? 0),
                    "target_ratio": option("target_size_ratio") ?? 0.0, "would_adjust": estimate.target != nil,
                ]
            }
            let titles: [(String, Alignment)] = [
                ("POOL", .left), ("SIZE", .right), ("RATE", .right), ("RAW CAPACITY", .right), ("RATIO", .right),
                ("PG_NUM", .right), ("NEW PG_NUM", .right), ("AUTOSCALE", .left),
            ]
            let rows = estimates.map { estimate -> [String] in
                [
                    estimate.pool.name.text, TextFormat.bytes(estimate.stored),
                    "\((estimate.pool.rawRate * 100).rounded() / 100)",
                    TextFormat.bytes(estimate.capacity), TextFormat.decimal(estimate.share, 4),
                    "\(estimate.pool.groupCount)",
                    estimate.target.map { "\($0)" } ?? "", estimate.mode.rawValue,
                ]
            }
            let automatic = estimates.filter { $0.mode == .on }
            let obstacles = automatic.lazy.compactMap { estimate -> String? in
                let reason = estimate.target.flatMap {
                    autoscaler.blockingReason(for: estimate.pool, reaching: $0) ?? view.rebalancingObstacle
                }
                return reason.map { "pool '\(estimate.pool.name)' waits, because \($0)" }
            }
            let note = autoscaler.isPaused && !automatic.isEmpty ? pausedText : obstacles.first
            return CephReport(found, text: TextFormat.table(titles, rows), note: note)
        }
    }
}
