import Authentication
import ClusterMap
import MapArchive
import MonitorBackup
import Wire

extension MonitorRebuild {
    /// What is gone, and which keys come back. `source` is the directory from which the maps were read.
    package func plan(source: String) -> Plan {
        let stored = Text.time(inputs.history.head.seconds)
        let targets = [
            Plan.Item("cluster", id: "\(map.cluster)", name: Name("\(map.cluster)")),
            Plan.Item("maps", id: "\(map.epoch)", name: Name(source), "up to epoch \(map.epoch), stored at \(stored)"),
        ]
        let stops = [
            "OSDs refuse all earlier monitors for good, also if these are only cut off.",
            "All earlier clients are fenced, and must be started again.",
            "PGs serve when every OSD has started again, or was declared lost with `nacre osd lost`.",
            "Mirrors get no vote until their sites are paired, and their witness is chosen, again.",
        ]
        return Plan("mon rebuild", targets: targets, losses: losses, stops: stops, notes: notes)
    }

    private var losses: [Plan.Item] {
        func item(_ kind: String, _ name: String, _ detail: String? = nil) -> Plan.Item {
            Plan.Item(kind, id: name, name: Name(name), detail)
        }
        let saved = saved, old = inputs.history.head.map.monitors.map(\.name)
        var items = (old.isEmpty ? [inputs.monitor.name] : old).map { item("monitor", $0) }
        items.append(item("maps", "after epoch \(map.epoch)"))
        let period = inputs.backup.map { "changed after \(Text.time($0.seconds))" } ?? "all"
        if records.requiresAuth { items.append(item("keys", period, "except those that come back")) }
        items.append(item("settings", period, "with the options of pools, erasure code profiles and values of keys"))
        items.append(item("records", period, "backup targets, users of the dashboard, NVMe hosts and the webhook"))
        items.append(item("records", "of work", "logs, schedules of backups, and peers and witnesses of mirrors"))
        items += saved.backupSchedules.map { schedule in
            let path = [schedule.pool, schedule.namespace, schedule.subject?.name ?? ""].map(\.text)
            return Plan.Item(
                "backup schedule", id: schedule.id, name: Name(path.filter { !$0.isEmpty }.joined(separator: "/")),
                "to '\(schedule.target)' every \(schedule.interval), keeping \(schedule.keep)")
        }
        return items
            + saved.monitorBackupSchedules.map {
                item("schedule of monitor backups", $0.target, "every \($0.interval), keeping \($0.keep)")
            }
    }

    private var notes: [String] {
        func list(_ names: [String]) -> String { names.isEmpty ? "none" : names.joined(separator: ", ") }
        var notes = ["Pools: \(list(map.poolsInOrder.map(\.name.text)))."]
        let down = map.osdsInOrder.filter { !$0.record.isUp }.map { "\($0.id)" }
        if !down.isEmpty { notes.append("These OSDs were down already: \(list(down)).") }
        if records.requiresAuth {
            let hasAdministrator = inputs.administrator != nil || saved.entity(.administrator) != nil
            let names = records.entities.map(\.name).filter {
                $0 != EntityName.monitor(inputs.monitor.name) && ($0 != .administrator || hasAdministrator)
            }
            notes.append("Keys that come back: \(list(names.map(\.text))).")
            if inputs.backup != nil { notes.append("Remove those again that were revoked after the backup.") }
            if !hasAdministrator { notes.append("client.admin gets a new key, which all other hosts need.") }
            let waiting = map.osdsInOrder.filter { records.entity(.osd($0.id.rawValue)) == nil }.map { "\($0.id)" }
            if !waiting.isEmpty {
                notes.append("These OSDs register their keys again with their hosts' client.admin: \(list(waiting)).")
            }
        }
        let disks = records.diskKeys.map { "\($0.id) (\($0.origin))" }
        notes.append(
            "Keys of encrypted disks that come back: \(list(disks)). Any other encrypted disk needs "
                + "`nacre disk key import -i FILE`.")
        return notes
            + records.fileSystems.map {
                "File system '\($0.name)' comes back with max_mds \($0.wantedRanks): raise that if it was higher."
            }
    }
}
