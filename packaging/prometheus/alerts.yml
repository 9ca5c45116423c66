# Alerts for a Nacre cluster. Prometheus reads this file by `rule_files: [/usr/share/nacre/prometheus/alerts.yml]`.
groups:
  - name: nacre
    rules:
      - alert: NacreSilent
        expr: absent(ceph_health_status)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No monitor reports the state of the cluster
          description: No monitor leads, or Prometheus cannot reach the leader. See `nacre status`.
      - alert: NacreError
        expr: ceph_health_status == 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The cluster has an error
          description: Data is at risk or cannot be written. See `nacre health detail`.
      - alert: NacreWarning
        expr: ceph_health_status == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The cluster has had a warning for 15 minutes
          description: See `nacre health detail`.
      - alert: NacreDisksStandStill
        expr: ceph_health_detail{name="PG_AVAILABILITY"} == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: Some data can be neither read nor written
          description: "`nacre status` says which OSDs its placement groups wait for."
      - alert: NacreDataDamaged
        expr: ceph_health_detail{name=~"PG_DAMAGED|OBJECT_UNFOUND"} == 1
        labels: {severity: critical}
        annotations:
          summary: "Data is damaged or missing ({{ $labels.name }})"
          description: See `nacre health detail`.
      - alert: NacreMonitorDown
        expr: ceph_mon_quorum_status == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.ceph_daemon }} is down"
          description: If too few monitors are left, I/O blocks when the next OSD fails.
      - alert: NacreOSDDown
        expr: ceph_osd_up == 0 and ceph_osd_in == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.ceph_daemon }} is down"
          description: Its data has fewer copies. `nacre osd tree down` names its host.
      - alert: NacreMonitorUnreachable
        expr: up == 0 and on (job) ceph_health_status
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus cannot reach the monitor at {{ $labels.instance }}"
          description: There will be no metrics and no alerts while that monitor leads.
      - alert: NacreDiskFailed
        expr: nacre_osd_disk_fault == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.device }} of {{ $labels.ceph_daemon }} on {{ $labels.hostname }} {{ $labels.cause }}"
          description: Repair or replace the disk.
      - alert: NacreDiskReturnsWrongData
        expr: nacre_osd_repairs_total > 10
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.device }} of {{ $labels.ceph_daemon }} on {{ $labels.hostname }} had {{ $value }} damaged copies"
          description: They were replaced from other OSDs. Replace the disk.
      - alert: NacreBackupsStopped
        expr: ceph_health_detail{name=~"BACKUP_FAILED|BACKUP_LATE|BACKUP_IDLE"} == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Scheduled backups are not made
          description: See `nacre backup schedule status` and `nacre health detail`.
      - alert: NacreScheduleStopped
        expr: ceph_health_detail{name=~"SNAP_SCHEDULE_FAILED|SNAP_SCHEDULE_LATE"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A schedule fails or is late ({{ $labels.name }})"
          description: Snapshots are missing. See `nacre health detail`.
      - alert: NacreDiskHealth
        expr: ceph_health_detail{name=~"DEVICE_HEALTH|DEVICE_WORN|DEVICE_ERRORS"} == 1
        labels: {severity: warning}
        annotations:
          summary: A disk expects to fail, is worn, or has errors
          description: See `nacre disk ls`, and replace it with `nacre disk replace`.
      - alert: NacrePoolNearQuota
        expr: ceph_health_detail{name=~"POOL_NEAR_FULL|POOL_FULL"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A pool is at or near its quota
          description: Writes that need space fail at the quota. See `nacre health detail`.
      - alert: NacreGatewayMissed
        expr: sum without (state) (nacre_gateways{state=~"refused|silent"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} gateways are refused or silent"
          description: Virtual machines that use them have no disks. See `nacre gateway ls`.
      - alert: NacreClusterFillsUp
        expr: ceph_cluster_total_used_raw_bytes / ceph_cluster_total_bytes > 0.75
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The cluster is {{ $value | humanizePercentage }} full"
          description: An OSD that is 95 % full takes no more writes. Add OSDs, or remove images or snapshots.
      - alert: NacreSlowWrites
        expr: >-
          histogram_quantile(0.99, sum by (ceph_daemon, le) (rate(nacre_osd_op_seconds_bucket{type="write"}[5m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "One in a hundred writes to {{ $labels.ceph_daemon }} takes longer than a second"
          description: "`nacre osd perf` says whose disk is slow."
