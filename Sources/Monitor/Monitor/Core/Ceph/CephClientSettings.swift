import Protocol

/// The settings that administrators have made for Ceph's clients.
struct CephClientSettings {
    /// Option values by target, then by option name.
    private var sections: [String: [String: String]] = [:]

    init(_ records: MonitorRecords) {
        // This check writes to the data pool, and would block even reads while that is full. OSDs check rights anyway.
        if !records.fileSystems.isEmpty { sections["global"] = ["client_check_pool_perm": "false"] }
        for setting in records.settings {
            guard let option = DaemonOption.named(setting.name), option.isForCeph else { continue }
            sections[setting.target, default: [:]][setting.name] = option.valueForCeph(setting.value)
        }
    }

    /// The settings that apply to an entity. The most specific target takes precedence.
    func values(for entity: String) -> [String: String] {
        var values: [String: String] = [:]
        for target in ["global", "client", entity] { values.merge(sections[target] ?? [:]) { $1 } }
        return values
    }
}
