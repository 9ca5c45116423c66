import Authentication
import Protocol
import Wire

/// The settings that administrators have made for Ceph's clients.
struct CephClientSettings {
    /// Option values by target, then by option name.
    private var sections: [String: [String: String]] = [:]

    init(_ records: MonitorRecords) {
        for setting in records.settings {
            guard let option = DaemonOption.named(setting.name), option.isForCeph else { continue }
            sections[setting.target, default: [:]][setting.name] = option.valueForCeph(setting.value)
        }
    }

    /// The settings that apply to an entity. The most specific target takes precedence.
    func values(for entity: String, in records: MonitorRecords) -> [String: String] {
        // The kernel's client uses messenger v1 by default, and Proxmox passes no configuration that would change it.
        var values = ["rbd_default_map_options": "ms_mode=prefer-crc"]
        // The client's permission check keeps it from buffering writes that the OSDs will refuse. But the check writes
        // to the data pool, so a full pool blocks even reads.
        if !records.fileSystems.isEmpty {
            values["client_check_pool_perm"] = "\(EntityName(entity).map(records.mayLackDataRights) ?? false)"
        }
        for target in ["global", "client", entity] { values.merge(sections[target] ?? [:]) { $1 } }
        // A setting of the administrator for the trash takes precedence over `undo_period`.
        let (trash, seconds) = ("rbd_move_to_trash_on_remove", "rbd_move_to_trash_on_remove_expire_seconds")
        if records.undoPeriod != nil, values[trash] == nil, values[seconds] == nil {
            (values[trash], values[seconds]) = ("true", "\(DaemonOption.undoMarkSeconds)")
        }
        return values
    }
}
