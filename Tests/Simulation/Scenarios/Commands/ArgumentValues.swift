/// The values that the administrator gives to arguments. There are few names, so that they are reused.
///
/// A key is the name of an argument, after none or some of the command's first words. The longest key holds. A value has
/// one or more words, in which `RandomAdministrator` replaces variables such as `$image`. An empty list leaves the
/// argument out. `@trash` stands for an id from the pool's trash, and `@last` for what undo keeps of the last command.
package enum ArgumentValues {
    static let pools = ["vms", "fast"]
    static let images = ["a", "b", "c", "d"]
    static let snapshots = ["s", "t"]

    /// Nil if the table lacks the argument.
    package static func values(of argument: CommandCatalog.Argument, in command: String) -> [String]? {
        let words = command.split(separator: " ").map(String.init).dropFirst(command.hasPrefix("osd pool ") ? 1 : 0)
        let name = argument.kind == .positional ? argument.name : "--" + argument.name
        for count in (0...words.count).reversed() {
            if let values = table[(words.prefix(count) + [name]).joined(separator: " ")] { return values }
        }
        if argument.kind != .positional, !argument.shouldDisplay || unused.contains(argument.name) { return [] }
        return argument.kind == .flag ? [""] : argument.allValues
    }

    /// The options of every command, those for files, and those that repeat a part of a spec.
    private static let unused: Set = [
        "mon", "conf", "cluster", "name", "id", "user", "keyring", "keyfile", "key", "connect-timeout", "format",
        "pretty-format", "help", "version", "in-file", "out-file", "out", "map", "bundle", "qmp", "pool", "namespace",
        "image", "snap", "image-id", "snap-id", "group", "dest", "dest-pool", "dest-namespace", "dest-snap",
        "dest-group",
        "group-pool", "group-namespace", "image-pool", "image-namespace", "dry-run", "plan",
    ]

    private static let table = ofImages.merging(ofCluster) { $1 }

    private static let limit = ["rbd_qos_iops_limit 1000", "rbd_qos_bps_limit 50M"]

    private static let ofImages: [String: [String]] = [
        "image-spec": ["$image"], "dest-image-spec": ["$new"], "snap-spec": ["$snapped@$snap"], "pool-spec": ["$pool"],
        "pool-name": ["$pool"], "image-id": ["$pool/@trash"], "group-spec": ["$pool/g"], "interval": ["1m", "1h"],
        "start-time": [], "--keep": ["2m", "24h"], "--limit": ["1", "3"], "--from-snap": ["$snap"],
        "--object-size": ["4K", "16K", "64K", "1M"], "--order": [], "--image-format": ["2"],
        "--image-feature": ["layering"], "--stripe-unit": [], "--stripe-count": [], "--data-pool": ["$pool"],
        "--sparse-size": ["4K"], "--expires-at": ["tomorrow"], "--expired-before": ["tomorrow"], "--threshold": ["0"],
        "--shared": ["tag"], "--nvme": [], "--host-id": [],
        "rbd --size": ["256K", "1M", "4M"], "rbd create image-spec": ["$new"],
        "rbd snap create snap-spec": ["$image@$newsnap"], "rbd info snap-spec": ["$image", "$snapped@$snap"],
        "rbd cp snap-spec": ["$image", "$snapped@$snap"],
        "rbd deep cp snap-spec": ["$image", "$snapped@$snap"], "rbd du snap-spec": ["$image"],
        "rbd diff snap-spec": ["$image", "$snapped@$snap"], "rbd object-map snap-spec": ["$image"],
        "rbd persistent-cache snap-spec": ["$image"],
        "rbd snap rename spec": ["$snapped@$snap $same@$newsnap"], "rbd clone spec": ["$snapped@$snap $new"],
        "rbd rename spec": ["$image $sibling"], "rbd snap schedule --pool": ["$pool"],
        "rbd lock add words": ["$image lock"], "rbd lock rm words": ["$image lock client.1"],
        "rbd attachment add words": ["$image holder"],
        "rbd attachment rm words": ["$image holder", "$image $nqn", "$image m0", "$image m1"],
        "rbd disconnect words": ["$image 10.0.1.1", "$image 10.0.1.2"],
        "rbd feature words": ["$image exclusive-lock", "$image object-map"],
        "rbd journal words": ["info"], "rbd encryption words": ["format"],
        "rbd perf image iostat --iterations": ["1"], "rbd trash purge-schedule --pool": ["$pool"],
        "rbd namespace pool-spec": ["$pool/ns"],
        "rbd image-meta words": ["$image note"], "rbd image-meta set words": ["$image note text"],
        "rbd config entity": ["global"], "rbd config key": ["rbd_qos_iops_limit"], "rbd config value": ["1000"],
        "rbd config image words": ["$image rbd_qos_iops_limit"],
        "rbd config image set words": limit.map { "$image " + $0 },
        "rbd group rename group-spec": ["$pool/g $pool/h"], "rbd group image spec": ["$pool/g $image"],
        "rbd group snap create group-spec": ["$pool/g@$snap"], "rbd group snap rm group-spec": ["$pool/g@$snap"],
        "rbd group snap rollback group-spec": ["$pool/g@$snap"],
        "rbd group snap rename group-spec": ["$pool/g@$snap $snap"],
        "nvme host": ["$nqn"],
    ]

    private static let ofCluster: [String: [String]] = [
        "osd": ["$osd"], "osds": ["$osd"], "pool": ["$pool"], "pgid": ["$pg"], "pgids": ["$pg"], "host": ["$host"],
        "weight": ["0", "0.5", "1"], "epoch": ["1"], "number": ["5"], "id": ["1"], "ids": ["a"], "states": [],
        "ratio": ["0.9", "0.95"], "release": ["pacific"], "property": ["hostname"], "key": ["k"], "value": ["v"],
        "object": ["o"], "namespace": [], "application": ["rbd"], "text": ["note"], "level": ["info"],
        "channel": ["cluster"], "code": ["OSD_DOWN"], "ttl": ["1m"], "keep": ["1"], "start": ["k"], "disk": ["1"],
        "room": ["east"], "question": ["unfound_objects_exist"], "seconds": ["3", "600"],
        "mon names": ["a", "c"], "mon name": ["a", "c"], "mon what": ["ls"],
        "osd name": ["$host"], "osd method": ["tree"], "osd names": ["$osd"], "osd numbers": [], "osd words": [],
        "osd flag": ["noout", "nodown", "norecover", "nobackfill", "noscrub"], "osd flags": ["noout"],
        "osd pg-upmap-items osds": ["$osd $osd"], "osd balance --max-moves": ["1"],
        "osd erasure-code-profile name": ["p"], "osd erasure-code-profile key=value": ["k=2 m=1"],
        "osd blocklist client": ["$address", "10.0.1.1"], "osd blocklist range range": ["$address/32", "10.0.9.0/24"],
        "osd crush name": ["$host", "osd.$osd", "osd.$osd"], "osd crush osd": ["osd.$osd"],
        "osd crush other": ["rack1"],
        "osd crush type": ["host", "osd"], "osd crush type=name": ["host=$host", "root=default"],
        "osd crush add-bucket name": ["rack1"], "osd crush add-bucket type": ["rack"],
        "osd crush add-bucket type=name": ["root=default"], "osd crush move name": ["$host"],
        "osd crush move type=name": ["rack=rack1", "root=default"], "osd crush set-device-class name": ["ssd"],
        "osd crush class name": ["ssd"], "osd crush profile": ["optimal"], "osd crush what": ["ls"],
        "osd crush get-tunable name": ["straw_calc_version"], "osd crush rule name": ["r"],
        "osd crush root": ["default"],
        "osd crush rule class": [], "osd crush rule profile": ["default"],
        "pool name": ["$pool"], "pool names": ["$pool"], "pool other": ["$pool", "spare"], "pool again": ["$same"],
        "pool pg_num": ["2", "4"], "pool --size": ["2", "3"], "pool --pg-num": [], "pool --min-size": ["1"],
        "pool --rule": ["r"], "pool --application": ["rbd"], "pool --autoscale-mode": ["off", "warn"],
        "pool --pg-num-min": ["1"], "pool --pg-num-max": ["8"], "pool --target-size-bytes": ["1M"],
        "pool --target-size-ratio": ["0.1"], "pool get variable": ["all"], "pool set value": [],
        "pool set variable": [
            "size 2", "size 3", "min_size 1", "pg_num 1", "pg_num 8", "compression_mode force", "compression_mode none",
            "crush_rule r",
        ],
        "pool field": ["max_bytes 1M", "max_bytes 0", "max_objects 10", "max_objects 0"], "pool set-quota value": [],
        "host type=name": ["rack=rack1"], "host --monitor": [],
        "pg dump_stuck states": ["inactive"],
        "auth entity": ["client.nbd.$host", "client.other"], "auth --key-type": [],
        "auth service capability": [
            "mon 'profile rbd' osd 'profile rbd'", "mon 'profile rbd' osd 'profile rbd pool=vms'",
        ],
        "config who": ["global"], "config key": ["osd_max_backfills"], "config value": [],
        "config show who": ["osd.$osd"],
        "config set name": [
            "osd_max_backfills 1", "dead_host_timeout 3", "mon_osd_down_out_interval 20", "local_reads false",
            "mon_rebalance_interval 5", "osd_compression_delay 1", "rbd_parent_cache_size 0", "mon_level_delay 10",
        ],
        "config rm name": ["dead_host_timeout", "local_reads"],
        "undo id": ["@last"],
        "gateway name": ["$host"], "mgr name": ["balancer"], "mgr who": [], "balancer mode": ["upmap"],
        "orch words": ["status"], "tell words": ["osd.$osd version"],
    ]
}
