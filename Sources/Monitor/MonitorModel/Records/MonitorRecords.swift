import Wire

/// Data that only monitors see, and that is never in maps, such as the keys of entities. Ordered keys with values,
/// which change with an epoch and are stored in the same commit.
///
/// | key | value |
/// |---|---|
/// | `auth/` + entity | its section of a keyring |
/// | `auth-former/` + entity | its previous key, until its daemon has the new one |
/// | `auth-required` | empty; exists once authentication is enabled |
/// | `service-keys/` + word of the service | `ServiceKeys` |
/// | `service-turns` | how many more times these rotate without waiting for their regular time |
/// | `host-turn` | `MaintenanceLock` as JSON; exists while a host holds the lock to stop its daemons |
/// | `host-removal` | `HostRemoval`; exists while a host is being removed |
/// | `mon-volunteers/` + name | its address, or empty; exists for each monitor that gets a vote as soon as there are enough |
/// | `mon-host/` + name | the host of a monitor; from level 11 on |
/// | `stretch-survivor` | the bucket ID of the room that last served alone; from level 11 on |
/// | `config/` + option + `/` + target | the value that is set |
/// | `blocklisted/` + instance id | the address of that client of Ceph's; from `FormatLevel` 3 on |
/// | `mute/` + check | `HealthMute` |
/// | `snapshots/` + pool + `/` + index | `SnapshotNamespaces` |
/// | `pool/` + number + `/` + name | an administrator's setting for a pool, such as `nodelete` |
/// | `erasure-profile/` + name | the given values of an `ErasureProfile`, as `key=value` lines; from level 7 on |
/// | `osd-place/` + OSD | the device and the directory of its store |
/// | `osd-class/` + OSD | its device class, while that is the detected one; from level 6 on |
/// | `osd-drive/` + OSD | `DriveReport` as JSON; from level 6 on |
/// | `disk-key/` + id of a disk | `DiskKey` as JSON; from level 6 on |
/// | `mirror-link/`, `mirror-fence/`, `mirror-witness/` | see `Voter`; from level 8 on |
/// | `backup-target/` + name | `BackupTargetRecord` as JSON; from level 8 on |
/// | `backup-schedule/` + id | `BackupScheduleRecord` as JSON; from level 8 on |
/// | `backup-monitors/` + target | `MonitorBackupSchedule` as JSON; from level 12 on |
/// | `mon-generation` | `MonitorGeneration`; exists after a rebuild |
/// | `fs/` + name | `FileSystemRecord` as JSON; from level 10 on |
/// | `balancer` | `on` or `off`; from level 6 on |
/// | `usage/hour/` or `usage/day/` + index | samples of `UsageHistory`; from level 6 on |
/// | `usage-month/` + index | its hourly averages of one day; from level 11 on |
/// | `osd-journal/` + OSD | the newest record that its journal had |
/// | `estranged/` + OSD | an epoch in which its history differs from the monitors', for which it was refused |
/// | `noout/` + OSD, bucket or class | empty; there while these OSDs stay in |
/// | `gateway/` + name | `GatewayRecord` |
/// | `gateway-images/` + name | the images of a silent gateway, as JSON; from level 12 on |
/// | `nvme-host/` + NQN | `NVMeHost` as JSON; from level 11 on |
/// | `nvme-keys/` + NQN | its TLS keys as JSON; from level 11 on |
/// | `dashboard` | `DashboardStatus` as JSON; from level 11 on |
/// | `dashboard-user/` + name | `DashboardUser` as JSON; from level 11 on |
/// | `dashboard-job/` + id | `JobRecord` as JSON; from level 12 on |
/// | `dashboard-token/` + hash | `DashboardToken` as JSON; from level 12 on |
/// | `webhook` | `WebhookRecord` as JSON; from level 11 on |
/// | `webhook/` + name | that of a named receiver; from level 12 on |
/// | `undo/pool/` + number | `UndoStatus.KeptPool` as JSON; from level 12 on, like the next three |
/// | `undo/saved/` + number + `/` + key | a record that the deletion of that pool has removed |
/// | `undo/space` | the `UndoStatus.Space` that quotas leave out, as JSON |
/// | `undo/given-up` | when entries were last given up for their space, in seconds since 1970 |
/// | `key/` + name | a value of `config-key set` |
/// | `time/` + what | when OSDs went up or down last, or in or out, in seconds since 1970 |
/// | `time/down/` + OSD | since when it is down; from level 12 on |
/// | `log/` + channel | how many lines it has had |
/// | `log/` + channel + `/` + index | one of the latest lines, a `LogLine` |
/// | `log/audit-share/` + index | that line's number and `AuditShare`; from level 12 on |
package struct MonitorRecords: Sendable {
    private var values: [Bytes: Bytes]

    /// The records of a log.
    package init(_ values: [Bytes: Bytes]) { self.values = values }

    package init() { values = [:] }

    /// The number of records.
    package var count: Int { values.count }

    /// The value of a key; nil if there is none. Only `MapDraft` and the log change values.
    package subscript(key: Bytes) -> Bytes? { values[key] }

    /// All records as changes, in order.
    package var all: [RecordChange] {
        values.map { RecordChange(key: $0.key, value: $0.value) }.sorted { $0.key < $1.key }
    }

    package mutating func apply(_ change: RecordChange) { values[change.key] = change.value }

    /// The records whose keys have this prefix, in order, with the prefix removed from the keys.
    package func withPrefix(_ prefix: Bytes) -> [(key: Bytes, value: Bytes)] {
        values.filter { $0.key.count >= prefix.count && $0.key[0..<prefix.count] == prefix }
            .map { ($0.key[prefix.count..<$0.key.count], $0.value) }.sorted { $0.key < $1.key }
    }
}

/// The change of a record in an epoch.
package struct RecordChange: Hashable, Sendable {
    /// The key of the record.
    package var key: Bytes
    /// The new value; nil when the record is removed.
    package var value: Bytes?

    package init(key: Bytes, value: Bytes?) {
        self.key = key
        self.value = value
    }
}

extension RecordChange {
    /// Reads the changes of an epoch.
    package static func list(from reader: inout ByteReader) throws(WireError) -> [RecordChange] {
        try reader.readArray(atMost: MonitorBounds.records) { r throws(WireError) in
            RecordChange(
                key: try r.readBytes(atMost: MonitorBounds.record).compacted(),
                value: try r.readOptional { r throws(WireError) in
                    try r.readBytes(atMost: MonitorBounds.record).compacted()
                })
        }
    }

    package func encode(into writer: inout ByteWriter) {
        writer.writeBytes(key)
        writer.writeOptional(value) { $0.writeBytes($1) }
    }
}
