/// Ceph options that playbooks set and that Nacre does not use. They are stored, so that a playbook finds what it has
/// set, but sent to no daemon.
extension DaemonOption {
    private static func makeUnusedOptions(
        _ owner: Owner, _ names: String, standard: String = "", _ reason: String
    ) -> [DaemonOption] {
        names.split(separator: " ").map {
            DaemonOption(owner, String($0), .text, standard: standard, reason, isUsed: false)
        }
    }

    /// All unused options. The help of each says why it is unused.
    static let unused: [DaemonOption] =
        makeUnusedOptions(
            .osds, "osd_memory_target_autotune bluestore_cache_size bluestore_cache_autotune",
            "the caches of an OSD follow osd_memory_target")
        + makeUnusedOptions(
            .osds,
            "osd_recovery_sleep osd_recovery_sleep_hdd osd_recovery_sleep_ssd osd_recovery_sleep_hybrid "
                + "osd_recovery_op_priority osd_client_op_priority osd_recovery_priority osd_mclock_profile osd_op_queue "
                + "osd_op_queue_cut_off osd_mclock_override_recovery_settings osd_recovery_max_single_start",
            "recovery yields to clients automatically: see osd_recovery_pause and osd_recovery_max_active_busy"
        )
        + makeUnusedOptions(
            .osds,
            "osd_scrub_sleep osd_scrub_during_recovery osd_scrub_load_threshold osd_scrub_max_interval osd_scrub_chunk_max "
                + "osd_scrub_priority osd_deep_scrub_randomize_ratio",
            "scrubs follow osd_scrub_min_interval, osd_deep_scrub_interval and osd_max_scrubs")
        + makeUnusedOptions(
            .osds, "osd_heartbeat_grace osd_heartbeat_interval mon_osd_min_down_reporters mon_osd_report_timeout",
            "`nacre mon --help` has the times after which an OSD is marked down")
        + makeUnusedOptions(
            .monitors,
            "osd_pool_default_pgp_num osd_pool_default_min_size "
                + "mon_max_pool_pg_num osd_crush_chooseleaf_type osd_pool_default_crush_rule",
            "`osd pool create` and `osd pool set` set it for each pool")
        + makeUnusedOptions(
            .monitors,
            "mon_warn_on_pool_no_redundancy mon_warn_on_pool_no_app mon_warn_on_insecure_global_id_reclaim "
                + "mon_warn_on_insecure_global_id_reclaim_allowed mon_pg_warn_min_per_osd mon_warn_on_osd_down_out_interval_zero",
            "`health mute` hides a health check")
        + makeUnusedOptions(
            .monitors,
            "auth_allow_insecure_global_id_reclaim auth_cluster_required auth_service_required auth_client_required",
            "`auth enable` requires keys")
        + makeUnusedOptions(
            .monitors,
            "public_network cluster_network ms_bind_ipv4 ms_bind_ipv6 ms_cluster_mode ms_service_mode ms_client_mode",
            "options of the daemons set their addresses")

    /// Settings of the modules of Ceph's manager, which does not exist here.
    static func managerOption(_ name: String) -> DaemonOption? {
        guard name.hasPrefix("mgr/"), name.utf8.count <= longestName else { return nil }
        return DaemonOption(
            .managers, name, .text, standard: "", "there is no manager: the monitors do its work", isUsed: false)
    }

    private static let longestName = 256
}
