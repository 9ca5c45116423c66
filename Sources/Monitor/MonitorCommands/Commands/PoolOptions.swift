import CRUSH
import ClusterMap
import Glibc
import Wire

/// The further variables of pools: protections, which monitors enforce, compression, and variables that only Ceph
/// has. Scripts can set and read all of them.
enum PoolOptions {
    /// What happens when a variable is set.
    enum Kind {
        /// A boolean that the `osd pool` commands enforce.
        case protection
        /// An input of automatic `pg_num`.
        case scaling
        case compression(CompressionOption)
        /// Stored without any effect. The text is the reason.
        case hint(String)
        /// Always has this value. Another value is refused with this reason.
        case fixed(String, String)
        /// Always has this value. Another value is accepted without effect, since nothing is lost, and the user gets
        /// this reason.
        case ineffective(String, String)
    }

    private static let blobs = "data is compressed in units of 64 KiB"
    private static let scrubbing = "scrubs are stopped for all pools at once, with `osd set"

    /// All variables, in the order of `osd pool get POOL all`.
    static let all: [(name: String, kind: Kind)] = [
        ("hashpspool", .fixed("true", "it keeps the PGs of different pools from sharing the same placement")),
        ("nodelete", .protection), ("nopgchange", .protection), ("nosizechange", .protection),
        ("write_fadvise_dontneed", .ineffective("false", "OSDs keep no data in the page cache")),
        ("noscrub", .fixed("false", "\(scrubbing) noscrub`")),
        ("nodeep-scrub", .fixed("false", "\(scrubbing) nodeep-scrub`")),
        ("use_gmt_hitset", .fixed("true", "there are no cache tiers")),
        ("fast_read", .fixed("0", "a copy is read whole")),
        ("pg_autoscale_mode", .scaling), ("bulk", .scaling),
        ("compression_mode", .compression(.mode)), ("compression_algorithm", .compression(.algorithm)),
        ("compression_required_ratio", .compression(.ratio)),
        ("compression_min_blob_size", .fixed("0", blobs)), ("compression_max_blob_size", .fixed("0", blobs)),
        ("target_size_ratio", .scaling), ("target_size_bytes", .scaling),
        ("pg_num_min", .scaling), ("pg_num_max", .scaling),
        ("pg_autoscale_bias", .scaling),
        ("recovery_priority", .hint("PGs with the fewest copies are recovered first")),
        ("recovery_op_priority", .hint("recovery yields to clients automatically")),
    ]

    /// How many variables `osd pool get POOL all` always shows. Those of compression follow.
    private static let shownCount = 11

    static func kind(_ name: String) -> Kind? { all.first { $0.name == name }?.kind }

    static func normalizedBoolean(_ value: String) -> String {
        switch value.lowercased() {
        case "1", "true", "yes", "on": "true"
        case "0", "false", "no", "off": "false"
        default: value
        }
    }

    /// Sets a variable, and reports the result.
    static func set(
        _ name: String, _ kind: Kind, to given: String, of pool: Pool, _ draft: inout MapDraft, _ view: ClusterView
    ) throws(CommandFailure) -> CommandResult {
        let done = "set pool '\(pool.name)' \(name) to \(Text.short(given))"
        switch kind {
        case .protection:
            let value = normalizedBoolean(given)
            guard ["true", "false"].contains(value) else {
                throw CommandFailure(EINVAL, "\(name) is '\(Text.short(given))': give true or false")
            }
            try draft.setOption(name, of: pool.id, to: value == "true" ? value : nil)
            return CommandResult(done)
        case .scaling: return CommandResult(done + (try PoolScaling.set(name, to: given, of: pool, &draft, view)))
        case .compression(let option): return CommandResult(done + (try option.set(to: given, of: pool, &draft)))
        case .hint(let reason):
            guard given.utf8.count <= MapLimits.name else {
                throw CommandFailure(EINVAL, "\(name) has \(given.utf8.count) bytes, the limit is \(MapLimits.name)")
            }
            try draft.setOption(name, of: pool.id, to: given)
            return "\(done), which has no effect: \(reason)"
        case .fixed(let value, let reason):
            guard normalizedBoolean(given) == normalizedBoolean(value) || given == value else {
                throw CommandFailure(EOPNOTSUPP, "\(name) is always \(value) here: \(reason)")
            }
            return CommandResult(done)
        case .ineffective(let value, let reason):
            return CommandResult(
                normalizedBoolean(given) == normalizedBoolean(value) ? done : "\(name) stays \(value): \(reason)")
        }
    }

    /// The value of a variable as text; nil if none was set.
    static func value(_ name: String, of pool: Pool, _ view: ClusterView) -> String? {
        let records = view.records
        return switch kind(name) {
        case .scaling where name == Autoscaler.modeOption:
            Autoscaler.mode(of: pool.id, records, view.map.flags).rawValue
        case .scaling where name == "bulk": records.option(name, of: pool.id) ?? "false"
        case .compression(let option): option.text(in: pool.compression)
        case .protection: records.option(name, of: pool.id) ?? "false"
        case .fixed(let value, _), .ineffective(let value, _): value
        case .scaling, .hint, nil: records.option(name, of: pool.id)
        }
    }

    /// Refuses a change that the pool is protected against.
    static func checkAllowed(
        _ protection: String, _ what: String, _ pool: Pool, _ records: MonitorRecords
    ) throws(CommandFailure) {
        guard records.option(protection, of: pool.id) == "true" else { return }
        throw CommandFailure(
            EPERM,
            "pool '\(pool.name)' is protected: \(what) after `osd pool set \(pool.name) \(protection) false`")
    }

    // MARK: Queries

    /// `osd pool get`: the requested variable, or all.
    static func get(_ view: ClusterView, _ command: PoolCommands.Get) throws(CommandFailure) -> CephReport {
        if command.key == "noautoscale" {
            let isSet = view.map.flags.contains(.noAutoscale)
            return CephReport(["noautoscale": isSet] as JSONFields, text: "noautoscale is \(isSet ? "on" : "off")\n")
        }
        guard !command.name.isEmpty else { throw .missing("pool") }
        let pool = try view.map.existingPool(command.name)
        let variable = command.variable ?? "all"
        let rule = view.map.crush.rule(RuleID(pool.rule))?.name ?? "\(pool.rule)"
        var values: [(name: String, json: any JSONPart, text: String)] = [
            ("size", Int(pool.size), "\(pool.size)"), ("min_size", Int(pool.minSize), "\(pool.minSize)"),
            ("pg_num", pool.groupCount, "\(pool.groupCount)"),
            ("pgp_num", pool.placementGroupCount, "\(pool.placementGroupCount)"),
            command.caller.isOfCeph ? ("crush_rule", rule, rule) : ("crush_rule", pool.rule, "\(pool.rule)"),
        ]
        if !command.caller.isOfCeph { values.append(("application", pool.application, pool.application)) }
        if let profile = pool.erasure?.profile.text {
            values += [("allow_ec_overwrites", true, "true"), ("erasure_code_profile", profile, profile)]
        } else if ErasurePools.variables.contains(variable) {
            throw ErasurePools.notApplicableError(variable, to: pool, EACCES)
        }
        let shown = shownCount + (pool.compression.isDefault ? 0 : CompressionOption.allCases.count)
        for (index, option) in all.enumerated() where index < shown || option.name == variable {
            let value = value(option.name, of: pool, view)
            guard let value else {
                throw CommandFailure(ENOENT, "option '\(option.name)' is not set on pool '\(pool.name)'")
            }
            var json: any JSONPart = value
            if value == "true" || value == "false" { json = value == "true" }
            if let number = Int(value) { json = number }
            if case .compression(let option) = option.kind { json = option.json(in: pool.compression) }
            values.append((option.name, json, value))
        }
        if variable != "all" { values.removeAll { $0.name != variable } }
        guard !values.isEmpty else { throw PoolCommands.unknownVariable(variable) }
        let text = values.map { "\($0.name): \($0.text)\n" }.joined()
        // In Ceph's format, programs get only the variables. In the native format, they get the whole pool.
        var fields: JSONFields =
            command.caller.isOfCeph ? ["pool": pool.name, "pool_id": pool.id.rawValue] : JSONFields(PoolReport(pool))
        for value in values
        where command.caller.isOfCeph || kind(value.name) != nil || ErasurePools.variables.contains(value.name) {
            fields[value.name] = value.json
        }
        return CephReport(fields, text: text)
    }
}

extension MapDraft {
    /// Sets a value of a pool, or removes it if `value` is nil.
    mutating func setOption(_ name: String, of pool: PoolID, to value: String?) throws(CommandFailure) {
        let key = MonitorRecords.key(of: name, of: pool)
        try requireRoomForRecord(for: key, value)
        if records[key].map({ String($0) }) != value { setRecord(key, to: value.map { Bytes($0) }) }
    }

    /// Refuses a new record when there are too many.
    func requireRoomForRecord(for key: Bytes, _ value: String?) throws(CommandFailure) {
        guard value != nil, records[key] == nil, records.count >= MonitorBounds.records else { return }
        throw CommandFailure(
            ENOSPC, "the monitors keep \(MonitorBounds.records) values, which is the limit: remove some")
    }

    /// Stores a record as JSON. An equal one needs no epoch.
    mutating func store(_ record: some Report, at key: Bytes) throws(CommandFailure) {
        try requireRoomForRecord(for: key, "")
        let value = record.json()
        if records[key] != value { setRecord(key, to: value) }
    }
}
