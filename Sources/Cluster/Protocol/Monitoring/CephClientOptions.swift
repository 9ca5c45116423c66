import Wire

/// Options that only Ceph's clients use: those of librbd, and some of librados. The monitors check their values, and
/// send them to these clients.
extension DaemonOption {
    /// Forms of values that only these options have.
    enum Syntax: Hashable, Sendable {
        case size
        case decimal
        case logLevel
        case duration

        /// The accepted values, in words.
        var description: String {
            switch self {
            case .size: "a number of bytes, with K, M, G or T for powers of 1024"
            case .decimal: "a number such as 2 or 0.5"
            case .logLevel: "a level such as 20, or two such as 1/5"
            case .duration: "seconds, or a time such as 30m, 12h, 1d or 2w, up to 365d"
            }
        }

        func accepts(_ value: String) -> Bool {
            let digits = value.prefix { $0.isASCII && $0.isNumber }, rest = value.dropFirst(digits.count)
            guard UInt64(digits) != nil else { return false }
            switch self {
            case .size:
                let units = ["K", "M", "G", "T"].flatMap { [$0, $0 + "B", $0 + "i", $0 + "iB"] }
                return rest.isEmpty || rest == "B" || units.contains(String(rest))
            case .decimal: return rest.isEmpty || (rest.first == "." && Double(value) != nil)
            case .logLevel: return rest.isEmpty || (rest.first == "/" && UInt8(rest.dropFirst()) != nil)
            case .duration: return DaemonOption.seconds(value) != nil
            }
        }
    }

    /// A copy of this option, marked to be sent to Ceph's clients.
    var sentToCeph: DaemonOption {
        var option = self
        option.isForCeph = true
        return option
    }

    /// A stored value in the form that Ceph's clients parse. They do not accept lowercase suffixes for thousands.
    package func valueForCeph(_ value: String) -> String {
        guard kind == .amount, let number = Self.parseAmount(value) else { return value }
        return "\(number)"
    }

    /// The options that earlier releases also stored.
    private static let known: Set<String> = [
        "rbd_cache", "rbd_cache_max_dirty", "rbd_cache_policy", "rbd_cache_size", "rbd_cache_writethrough_until_flush",
        "rbd_concurrent_management_ops", "rbd_default_features", "rbd_default_format", "rbd_default_map_options",
    ]

    /// Options of one kind, each written as `NAME=DEFAULT`.
    private static func parseOptions(_ kind: Kind, _ list: String, syntax: Syntax? = nil) -> [DaemonOption] {
        list.split(whereSeparator: \.isWhitespace).map { entry -> DaemonOption in
            let name = String(entry.prefix { $0 != "=" }), standard = String(entry.dropFirst(name.count + 1))
            let help = "Only for Ceph's clients: see Ceph's manual."
            var option = DaemonOption(.clients, name, kind, standard: standard, help, isUsed: false).sentToCeph
            option.syntax = syntax
            option.feature = known.contains(name) ? nil : .cephClientSettings
            return option
        }
    }

    private static let kinds: [[DaemonOption]] = [
        parseOptions(
            .amount,
            """
            log_max_recent=500 objecter_inflight_ops=1024 rbd_atime_update_interval=60 rbd_blocklist_expire_seconds=0
            rbd_cache_max_dirty_object=0 rbd_config_pool_override_update_timestamp=0 rbd_default_stripe_count=0
            rbd_io_scheduler_simple_max_delay=0 rbd_journal_max_concurrent_object_sets=0
            rbd_journal_object_flush_interval=0 rbd_journal_object_max_in_flight_appends=0 rbd_journal_splay_width=4
            rbd_mirroring_delete_delay=0 rbd_mirroring_max_mirroring_snapshots=5 rbd_mirroring_replay_delay=0
            rbd_move_to_trash_on_remove_expire_seconds=0 rbd_mtime_update_interval=60 rbd_op_thread_timeout=60
            rbd_op_threads=1 rbd_persistent_cache_size=1073741824 rbd_readahead_trigger_requests=10
            rbd_request_timed_out_seconds=30
            """),
        parseOptions(
            .flag,
            """
            err_to_stderr=true log_to_file=true log_to_stderr=false log_to_syslog=false
            rbd_auto_exclusive_lock_until_manual_request=true rbd_balance_parent_reads=false
            rbd_balance_snap_reads=false rbd_blkin_trace_all=false rbd_blocklist_on_break_lock=true rbd_cache=true
            rbd_cache_block_writes_upfront=false rbd_cache_writethrough_until_flush=true rbd_clone_copy_on_read=false
            rbd_disable_zero_copy_writes=true rbd_discard_on_zeroed_write_same=true rbd_enable_alloc_hint=true
            rbd_invalidate_object_map_on_timeout=true rbd_journal_object_writethrough_until_flush=true
            rbd_localize_parent_reads=false rbd_localize_snap_reads=false rbd_mirroring_resync_after_disconnect=false
            rbd_move_parent_to_trash_on_remove=false rbd_move_to_trash_on_remove=false rbd_non_blocking_aio=true
            rbd_parent_cache_enabled=false rbd_skip_partial_discard=true rbd_tracing=false rbd_validate_names=true
            rbd_validate_pool=true
            """),
        parseOptions(
            .text,
            """
            admin_socket= crush_location= log_file= rbd_default_data_pool=
            rbd_default_features=layering,exclusive-lock,object-map,fast-diff,deep-flatten rbd_default_map_options=
            rbd_default_pool=rbd rbd_journal_pool= rbd_persistent_cache_path=/tmp rbd_plugins= rbd_qos_exclude_ops=
            """),
        parseOptions(
            .text,
            """
            mon_client_hunt_interval=3 mon_client_ping_interval=10 mon_client_ping_timeout=30
            rbd_cache_max_dirty_age=1 rbd_journal_commit_age=5 rbd_journal_object_flush_age=0
            """, syntax: .decimal),
        parseOptions(
            .text,
            "debug_auth=1/5 debug_monc=0/10 debug_ms=0/0 debug_objecter=0/1 debug_rados=0/5 debug_rbd=0/5",
            syntax: .logLevel),
        parseOptions(
            .text,
            """
            objecter_inflight_op_bytes=104857600 rbd_cache_max_dirty=25165824 rbd_cache_size=33554432
            rbd_cache_target_dirty=16777216 rbd_default_stripe_unit=0 rbd_journal_max_payload_bytes=16384
            rbd_journal_object_flush_bytes=1048576 rbd_readahead_disable_after_bytes=52428800
            rbd_readahead_max_bytes=524288 rbd_sparse_read_threshold_bytes=65536
            """, syntax: .size),
        parseOptions(.number(1...2), "rbd_default_format=2"),
        parseOptions(.number(1...65536), "rbd_concurrent_management_ops=10 rbd_quiesce_notification_attempts=10"),
        parseOptions(.number(1...86_400_000), "rbd_qos_schedule_tick_min=50"),
        parseOptions(.number(12...25), "rbd_default_order=22"),
        parseOptions(.number(12...26), "rbd_journal_order=24"),
        parseOptions(.number(4096...33_554_432), "rbd_discard_granularity_bytes=65536"),
        parseOptions(
            .seconds(0...31_536_000), "client_mount_timeout=300 rados_mon_op_timeout=0 rados_osd_op_timeout=0"),
        parseOptions(.word(["1", "2", "auto"]), "rbd_default_clone_format=auto"),
        parseOptions(
            .word(["default", "balance", "localize"]),
            "rados_replica_read_policy=default rbd_read_from_replica_policy=default"),
        parseOptions(.word(["disabled", "rwl", "ssd"]), "rbd_persistent_cache_mode=disabled"),
        parseOptions(.word(["none", "compressible", "incompressible"]), "rbd_compression_hint=none"),
        parseOptions(.word(["none", "simple"]), "rbd_io_scheduler=simple"),
        parseOptions(.word(["required", "ignore-error", "skip"]), "rbd_default_snapshot_quiesce_mode=required"),
        parseOptions(.word(["writethrough", "writeback", "writearound"]), "rbd_cache_policy=writearound"),
    ]

    /// All options of Ceph's clients, by name.
    package static let ofCeph: [String: DaemonOption] = Dictionary(
        uniqueKeysWithValues: kinds.joined().map { ($0.name, $0) })
}
