extension PoolReport: ReadableReport {
    package var text: String {
        let kind = erasureCodeProfile.map { "erasure profile \($0)" } ?? "replicated"
        let stripes = stripeWidth.map { " flags ec_overwrites stripe_width \($0)" } ?? ""
        let compression: [String?] = [
            compressionAlgorithm.map { " compression_algorithm \($0)" },
            compressionMode.map { " compression_mode \($0)" },
            compressionRequiredRatio.map { " compression_required_ratio \($0)" },
        ]
        let options = stripes + compression.compactMap(\.self).joined()
        return
            "pool \(pool) '\(poolName)' \(kind) size \(size) min_size \(minSize) crush_rule \(crushRule) pg_num \(pgNum) "
            + "pgp_num \(pgPlacementNum)" + (pgNumTarget == pgNum ? "" : " pg_num_target \(pgNumTarget)")
            + (pgNumPending == pgNum ? "" : " pg_num_pending \(pgNumPending)") + " created \(created)"
            + ((quotaMaxBytes ?? 0) == 0 ? "" : " max_bytes \(quotaMaxBytes ?? 0)")
            + ((quotaMaxObjects ?? 0) == 0 ? "" : " max_objects \(quotaMaxObjects ?? 0)")
            + options + (application.isEmpty ? "" : " application \(application)")
    }

    /// The text for one variable of the pool, or for `all`.
    func text(_ variable: String) -> String {
        let values = [
            ("size", "\(size)"), ("min_size", "\(minSize)"), ("pg_num", "\(pgNum)"), ("pgp_num", "\(pgPlacementNum)"),
            ("crush_rule", "\(crushRule)"), ("application", application),
        ]
        return values.filter { variable == "all" || $0.0 == variable }.map { "\($0.0): \($0.1)\n" }.joined()
    }
}
