/// What an administrator should do about the findings of each health check.
package enum HealthAdvice {
    package static let byCheck = {
        let space = "add OSDs, or remove images or snapshots"
        let quota = "raise the quota with `nacre osd pool set-quota POOL LIMIT VALUE`, or remove images or snapshots"
        let scaling =
            "run `nacre osd pool set POOL pg_num NUMBER`. With several monitors, "
            + "`nacre osd pool set POOL pg_autoscale_mode on` does that in steps"
        return [
            "OSD_NEARFULL": space, "OSD_FULL": "writes that need space are refused: " + space,
            "OSD_CANNOT_GROW": "lift the quota or the limit on the OSD's file system; the OSD tries again by itself",
            "OSD_OVERCOMMITTED": "new data that compresses worse needs more space: " + space,
            "OSD_WRITES_THROTTLED": "with more free space, writes need not wait: " + space,
            "PG_RECOVERY_FULL": "copies stay missing until there is space: " + space,
            "PG_BACKFILL_FULL": "data moves only to OSDs that are less than 90 % full: " + space,
            "SPARE_SPACE_LOW": "after such a failure, some data would stay degraded: " + space,
            "PG_NOT_DEEP_SCRUBBED": "widen the hours for scrubs, unset nodeep-scrub, or run `nacre pg deep-scrub PGID`",
            "BACKLOG_GROWING":
                "add OSDs, or lower the load or the number of snapshots; `nacre osd backlog` shows all jobs",
            "POOL_FULL": quota, "POOL_NEAR_FULL": quota,
            "OSD_DISK_FAILED":
                "on its host, run `nacre disk replace OSD NEW-DISK`. To check the disk and try it again first, run "
                + "`nacre disk eject OSD` and `nacre disk add DISK`",
            "OSD_TOO_MANY_REPAIRS": "replace the disk; `nacre osd clear-repairs ID` ends this warning",
            "OSD_CLASSES_DIFFER": "give all OSDs the same libraries in their --class-dir, and restart them",
            "MDS_ALL_DOWN": "start `nacre up` or `nacre mds` on a host; each file system needs a server of its own",
            "FS_WITH_FAILED_MDS": "start `nacre up` or `nacre mds` on a host; the rank's subvolumes wait until then",
            "MDS_UP_LESS_THAN_MAX":
                "start more servers with `nacre mds`, or run `nacre fs set NAME max_mds NUMBER`",
            "FS_DEGRADED": "this ends by itself: clients that are gone are evicted after session_timeout",
            "MDS_CLIENT_LATE_RELEASE":
                "check the client's host, and the OSDs that it writes to. As a last resort, run "
                + "`nacre fs client evict NAME ID`: its unsent writes are lost",
            "MDS_CLIENT_RECALL": "close files on the client's host, or drop its caches",
            "MDS_DAMAGE": "run `nacre fs check NAME --repair`; it removes the names of files that cannot be read",
            "MDS_SLOW_METADATA_IO": "check the OSDs of the metadata pool",
            "SNAP_SCHEDULE_FAILED": "see `nacre rbd snap schedule status`",
            "SNAP_SCHEDULE_LATE": "a gateway must run whose key may write to the pool, and whose clock is right",
            "BACKUP_FAILED": "see `nacre backup schedule status`; the services retry by themselves",
            "BACKUP_LATE":
                "see `nacre backup schedule status`; raise the target's rate limit and restart the backup services, or "
                + "lengthen the interval",
            "BACKUP_IDLE": "start `nacre-backup` on a host; `journalctl -u 'nacre*'` there shows why it does not work",
            "BACKUP_TARGET_AWAY":
                "mount the share, start the server, or run `nacre backup target set TARGET --credentials FILE`",
            "BACKUP_FOREIGN_COMMIT": "remove the backup schedules of the other cluster; this one has begun a new chain",
            "BACKUP_DAMAGED":
                "`nacre backup verify TARGET` names the backups. If their files cannot be put back, save the rest with "
                + "`nacre backup export TARGET IMAGE FILE --at BACKUP --skip-damaged`, and then run "
                + "`nacre backup rm TARGET IMAGE --at BACKUP`. The next scheduled run checks again",
            "MIRROR_LAG": "see `nacre rbd mirror pool status POOL`; check the link and its rate limit",
            "MIRROR_PEER_AWAY": "check the link, and the monitors of the other site",
            "MIRROR_SPLIT": "run `nacre rbd mirror pool resync POOL` at the site that gives way; it keeps its writes",
            "MIRROR_SPACE": "snapshots wait for the other site: restore the link, or " + space,
            "MIRROR_NO_WITNESS":
                "name a monitor at a third place with `nacre rbd mirror pool witness POOL TOKEN-FILE`, or mute this check",
            "MIRROR_FAILED": "see `nacre rbd mirror pool status POOL --verbose`; the services retry by themselves",
            "MIRROR_IDLE": "start `nacre-mirror` on a host; `journalctl -u 'nacre*'` there shows why it does not work",
            "MON_DISK_LOW": "free space there: a monitor exits when its disk is full",
            "OSDMAP_FLAGS": "`nacre osd unset FLAG` clears the flag",
            "TOO_FEW_HOSTS": "copies go to different hosts automatically when there are enough",
            "TOO_FEW_DISKS": "copies go to different disks automatically when there are enough",
            "STRETCH_ONE_ROOM":
                "restore the room or the link, and it catches up by itself; `nacre stretch abandon ROOM` gives up a "
                + "room that is gone for good",
            "STRETCH_LAYOUT": "add what each line names",
            "OSD_DISK_DOWN": "check the disk: only its OSDs have failed on their host",
            "OSD_SHARED_MACHINE": "put them into one host: `nacre osd crush move osd.N host=NAME`",
            "HOST_NAME_SHARED":
                "give each machine a name of its own, and start its OSDs again: they get a host of their own",
            "DAEMON_OLD_VERSION": "upgrade them: new features stay off until all daemons and clients support them",
            "OSD_OTHER_HISTORY":
                "restore the newest copy of the monitors' maps; if there is none, see docs/troubleshooting.md",
            "MON_EVEN": "start another monitor and run `nacre mon add NAME`, or run `nacre mon rm NAME`",
            "MON_NO_REDUNDANCY":
                "three hosts need a monitor with a vote: see docs/operate/hosts.md",
            "POOL_UNPLACEABLE":
                "their copies cannot be replaced: add OSDs or hosts, put removed ones back into the CRUSH map, or run `nacre osd in OSD`",
            "MON_CLOCK_SKEW":
                "synchronize the clocks, preferably with NTP: schedules and S3 do not work on a host with a wrong one",
            "S3_GATEWAY_FAULT": "remove the cause that each line names; until then, their health URLs answer 503",
            "S3_INVALID_RULE": "the owners of these buckets must put corrected settings",
            "S3_SHORT_DAY": "when the trial is over: `nacre config rm WHO s3_lifecycle_day_seconds`",
            "CLIENT_DISPLACED":
                "stop these clients, or unmount and disconnect their disks; `nacre rbd status IMAGE` shows the writer",
            "CLIENT_AWAITS_SPACE": "remove images or snapshots, raise the quota, or add OSDs; see `nacre df`",
            "CLIENT_REQUESTS_WAIT": "remove the cause that each line names; the requests then continue",
            "CLIENT_REQUESTS_FAIL": "see the other checks, and `nacre df`; this ends 20 s after the last failure",
            "JOB_FAILING": "remove the cause that each line names; the jobs retry by themselves",
            "OSD_NETWORK_FAULT": "clients on other hosts may hang: repair the link, or stop these OSDs until then",
            "RECENT_CRASH":
                "see `nacre crash ls` and `nacre crash info ID`; `nacre crash archive-all` ends this warning",
            "POOL_MIN_SIZE_ONE":
                "one more failed disk can then lose writes: when two copies work, run `nacre osd pool set POOL min_size 2`",
            "POOL_NO_REDUNDANCY":
                "one failed disk loses data: with three OSDs, run `nacre osd pool set POOL size 3`, or mute this check",
            "GATEWAY_DOWN": "start them; `nacre gateway rm NAME` forgets one that is gone for good",
            "NVME_HOST_SHARED":
                "two machines with one NQN damage these disks: stop one, give it a new /etc/nvme/hostnqn and hostid, and "
                + "bind the disks to the other with `nacre rbd attachment add --nvme NQN --host-id ID IMAGE`",
            "ROLLBACK_INTERRUPTED": "these images cannot be opened until the command in each line has ended",
            "NVME_NO_GATEWAY":
                "start a gateway with --nvme-listen, for hosts without a key with --allow-remote; `nacre nvme prune HOST` forgets disks that are gone",
            "DASHBOARD_CERTIFICATE":
                "`nacre dashboard renew` renews a generated one; give your own with --certificate and --private-key",
            "WEBHOOK_FAILING": "`nacre webhook status` shows why; `nacre webhook set -i FILE` replaces the URL",
            "GATEWAY_REFUSED": "give them their new keys: `nacre auth get ENTITY -o KEYRING`",
            "HOST_TURN_SILENT":
                "start its daemons; if its maintenance is over, `nacre turn end HOST` lets other hosts continue",
            "TOO_FEW_OSDS": "add OSDs with `nacre disk add DISK`, or lower the size of the pools",
            "DEVICE_HEALTH": "run `nacre disk replace OSD NEW-DISK` on its host soon",
            "DEVICE_WORN": "run `nacre disk replace OSD NEW-DISK` on its host before the wear reaches 100 %",
            "DEVICE_ERRORS": "replace the disk if `nacre disk ls` shows a growing number; otherwise mute this check",
            "OSD_DOWN":
                "start the host or the OSD; `journalctl -u 'nacre*'` there shows why it has stopped. If it runs, check "
                + "its network",
            "MON_DOWN": "start the host or the monitor; `nacre mon rm NAME` removes one that is gone for good",
            "MON_COPY": "stop the copy of the monitor",
            "OSD_COPY": "stop the copy of the OSD",
            "OSD_SLOW":
                "repair the disk or the link that each line names, or lower the load; the OSD then returns by itself",
            "OSD_SLOW_LINK": "check the cables, ports and switches between these hosts",
            "OSD_SLOW_PING_TIME_BACK": "check the network between these OSDs, and the load of their hosts",
            "SLOW_OPS": "check the disks that the writes wait for: `nacre osd perf` compares them",
            "PG_AVAILABILITY": "requests for this data wait: start the OSDs that are down, mark them out, or add OSDs",
            "PG_DEGRADED":
                "the missing copies are restored automatically while enough hosts and OSDs are up, and have space",
            "PG_FOLDS_STOPPED":
                "bring missing OSDs back, or free space on full ones; until then, discards of less than an object may "
                + "free nothing",
            "POOL_SHARDS_SHARE_HOST":
                "run `nacre osd crush rule create-erasure RULE PROFILE` and `nacre osd pool set POOL crush_rule RULE`",
            "PG_DAMAGED": "repair the copies or find the objects, and check the disks with `nacre disk ls`",
            "OSD_SCRUB_ERRORS": "`nacre pg ls inconsistent` lists the PGs, and `nacre pg repair PGID` repairs them",
            "OBJECT_UNFOUND": "start the OSDs that may have them; if these are gone, see docs/troubleshooting.md",
            "POOL_TOO_FEW_PGS": scaling, "POOL_TOO_MANY_PGS": scaling,
        ]
    }()
}
