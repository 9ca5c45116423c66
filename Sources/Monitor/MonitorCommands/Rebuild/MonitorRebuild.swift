import Authentication
import CRUSH
import ClusterMap
import Glibc
import MapArchive
import MonitorBackup
import Protocol
import Wire

/// Decides with which epochs and records a monitor begins after all monitors were lost. It does no I/O.
///
/// The maps come from the archive of an OSD. Lost epochs follow them, because other OSDs may know newer maps. So each PG
/// waits for every OSD before it serves. The last epoch begins a new `MonitorGeneration`, and has all records.
package struct MonitorRebuild: Sendable {
    /// Why the monitors cannot be rebuilt from these inputs, in one line. The errno is EINVAL.
    package struct Refusal: Error, CustomStringConvertible {
        package let description: String
    }

    package struct Inputs: Sendable {
        package var history: MapHistory
        /// The new monitor.
        package var monitor: MonitorRecord
        package var backup: MonitorBackup?
        /// The first epoch of the newest generation that an OSD has met.
        package var newestGeneration = Epoch.none
        /// The administrator's key on this host. It is at least as new as that in a backup.
        package var administrator: Secret?
        /// The keys that OSDs have, by the ids of their disks.
        package var osdKeys: [UniqueID: Secret] = [:]
        /// Exported keys of encrypted disks.
        package var diskKeys: [DiskKey] = []

        package init(history: MapHistory, monitor: MonitorRecord) { (self.history, self.monitor) = (history, monitor) }
    }

    package let inputs: Inputs
    package let generation: MonitorGeneration
    package private(set) var records: MonitorRecords

    /// The newest known map.
    var map: OSDMap { inputs.history.newest }

    /// The prefixes of the records that come back from a backup as they are. Any other record describes a state that has
    /// passed, or could start a deletion or a vote that the administrator has since revoked.
    private static let restoredPrefixes = [
        "backup-target/", "balancer", "config/", "dashboard", "disk-key/", "erasure-profile/", "key/", "nvme-host/",
        "nvme-keys/", "subvolume-key/", "webhook",
    ]

    /// `random` returns that many unpredictable bytes.
    package init(_ inputs: Inputs, seconds: UInt64, random: (Int) -> Bytes) throws(Refusal) {
        let map = inputs.history.newest
        if let saved = inputs.backup?.map {
            guard saved.cluster == map.cluster else {
                throw Refusal(description: "the backup is of cluster \(saved.cluster), and the OSDs of \(map.cluster)")
            }
            guard saved.epoch <= map.epoch || !saved.hasOtherLayout(than: map) else {
                throw Refusal(
                    description: "the maps of these OSDs end at epoch \(map.epoch), and the backup of epoch "
                        + "\(saved.epoch) has other pools or OSDs: give --osd with an OSD that has run longer")
            }
        }
        guard (1...MonitorBounds.name).contains(inputs.monitor.name.utf8.count),
            let entity = EntityName.monitor(inputs.monitor.name), !inputs.monitor.name.contains("/")
        else { throw Refusal(description: "'\(Text.short(inputs.monitor.name))' cannot be the name of a monitor") }
        let known = max(map.epoch, inputs.newestGeneration, inputs.backup?.map.epoch ?? .none)
        let numbers = random(16).array.map(UInt64.init)
        let id = UniqueID(
            high: numbers[..<8].reduce(0) { $0 << 8 | $1 }, low: numbers[8...].reduce(0) { $0 << 8 | $1 })
        self.inputs = inputs
        generation = MonitorGeneration(epoch: Epoch(known.rawValue + MonitorBounds.epochsLeftOut), id: id)
        records = MonitorRecords()

        var draft = MapDraft(after: map)
        restoreRecords(&draft)
        restoreKeys(&draft, monitor: entity, seconds: seconds, random: random)
        restoreFileSystems(&draft)
        draft.setRecord(MonitorRecords.generationKey, to: generation.encoded)
        let text = "the monitors were rebuilt in epoch \(generation.epoch), from the maps up to epoch \(map.epoch)"
        for channel in LogLine.Channel.allCases {
            draft.log(LogLine(seconds: seconds, monitor: inputs.monitor.name, level: .warning, text: text), in: channel)
        }
        records = draft.records
    }

    // MARK: Records

    /// The records of the backup.
    var saved: MonitorRecords { MonitorRecords(inputs.backup?.records ?? [:]) }

    private func restoreRecords(_ draft: inout MapDraft) {
        // A fence only refuses votes, so an old one is safe.
        let ofPools = map.poolsInOrder.filter { $0.name == inputs.backup?.map.pools[$0.id]?.name }.flatMap { pool in
            ["pool", "snapshots", "mirror-fence"].map { "\($0)/\(pool.id.rawValue)/" }
        }
        let prefixes = Self.restoredPrefixes + ofPools
        for record in saved.all {
            let key = String(record.key)
            if prefixes.contains(where: key.hasPrefix) { draft.setRecord(record.key, to: record.value) }
        }
        // A deleted pool gets only its name back. It may have been deleted again since, with a later expiry.
        for kept in saved.keptPools(in: map) {
            let named = UndoStatus.KeptPool(poolId: kept.poolId, name: kept.name, deleted: nil, expires: nil)
            draft.setRecord(MonitorRecords.keptPoolKey(PoolID(kept.poolId)), to: named.json())
        }
        for key in inputs.diskKeys {
            if let id = UniqueID(key.id) { draft.setRecord(MonitorRecords.diskKey(id), to: key.json()) }
        }
        for pool in map.poolsInOrder where pool.erasure != nil && inputs.backup?.map.pools[pool.id]?.rule != pool.rule {
            let count = map.shardsPerDomain(under: RuleID(pool.rule))
            let key = MonitorRecords.key(of: MonitorRecords.shardsPerDomainOption, of: pool.id)
            draft.setRecord(key, to: count > 1 ? Bytes("\(count)") : nil)
        }
    }

    /// The keys of monitors and of tickets are new, so no old monitor and no old ticket is admitted.
    private func restoreKeys(_ draft: inout MapDraft, monitor: EntityName, seconds: UInt64, random: (Int) -> Bytes) {
        func newSecret(_ size: Int = Secret.standardSize) -> Secret {
            let made = Secret.Moment(seconds: UInt32(truncatingIfNeeded: seconds))
            guard let secret = Secret(random(size), made: made) else { preconditionFailure("a key of \(size) bytes") }
            return secret
        }
        let saved = saved
        for entry in saved.entities where !entry.name.isOfDaemon && !entry.name.isInvited { draft.set(entry) }
        let isOpen =
            !inputs.monitor.endpoint.isLoopback || map.osds.values.contains { $0.endpoint?.isLoopback == false }
        guard isOpen || saved.requiresAuth || !inputs.osdKeys.isEmpty else { return }
        for (id, record) in map.osdsInOrder {
            let name = EntityName.osd(id.rawValue), isSameDisk = inputs.backup?.map.osds[id]?.uuid == record.uuid
            guard let secret = inputs.osdKeys[record.uuid] ?? (isSameDisk ? saved.entity(name)?.secret : nil) else {
                continue
            }
            draft.set(Keyring.Entry(name: name, secret: secret, capabilities: AccessCommands.osdCapabilities))
        }
        let former = saved.entity(.administrator)
        let capabilities = (former?.capabilities ?? [:]).merging(["mon": "allow *", "osd": "allow *"]) { $1 }
        let secret = inputs.administrator ?? former?.secret ?? newSecret(Secret.clientSize)
        draft.set(Keyring.Entry(name: .administrator, secret: secret, capabilities: capabilities))
        draft.set(Keyring.Entry(name: monitor, secret: newSecret(), capabilities: AccessCommands.monitorCapabilities))
        let keys = ServiceKeys((0..<ServiceKeys.count).map { _ in newSecret() }, now: seconds)
        draft.setRecord(MonitorRecords.serviceKeys, to: keys.encoded)
        draft.setRecord(MonitorRecords.required, to: .empty)
    }

    /// A file system is known by its two pools. It counts as formatted, so no server ever begins an empty one there.
    private func restoreFileSystems(_ draft: inout MapDraft) {
        for pool in map.poolsInOrder {
            guard let part = FileSystemPool(pool.name, application: pool.application), part.role == .metadata,
                let data = map.pool(named: FileSystemPool(of: part.fileSystem, .data).name)
            else { continue }
            var record = FileSystemRecord(
                name: part.fileSystem, metadataPool: pool.id, dataPool: data.id, epoch: generation.epoch)
            record.ranks[0].isFormatted = true
            if let former = saved.fileSystem(part.fileSystem), former.id == record.id {
                (record.sessionTimeout, record.wantedRanks) = (former.sessionTimeout, former.wantedRanks)
            }
            draft.setRecord(MonitorRecords.fileSystemKey(record.name), to: record.json())
            draft.setRecord(MonitorRecords.key(of: DaemonOption.cephClients.name, for: "global"), to: Bytes("true"))
        }
    }

    // MARK: Epochs

    /// The epoch after `before`, which is the first map or the result of an earlier call. Nil after the last one.
    package func entry(after before: OSDMap) throws(WireError) -> MapLogEntry? {
        guard before.epoch < generation.epoch else { return nil }
        guard before.epoch.next < generation.epoch else { return try lastEntry(after: before) }
        var increment = inputs.history.increment(after: before), map = before.changed(by: increment)
        increment.resultChecksum = map.checksum()
        return MapLogEntry(
            increment: increment.encoded, map: map,
            mayMoveGroups: increment.isEmpty || increment.mayMoveGroups(after: before))
    }

    private func lastEntry(after before: OSDMap) throws(WireError) -> MapLogEntry {
        var draft = MapDraft(after: before)
        for record in records.all { draft.setRecord(record.key, to: record.value) }
        draft.skipIDs(ofEpochs: generation.epoch.rawValue - map.epoch.rawValue)
        // Each PG begins a new interval, and so rejects the requests of clients with earlier maps. The processes may
        // still run, so their leases count.
        for (id, var record) in before.osdsInOrder where record.isUp {
            record.markDown(in: draft.epoch, isDead: false)
            draft.updateOSD(id, record)
        }
        if !inputs.history.head.map.monitors.isEmpty { draft.set([inputs.monitor]) }
        return try draft.finish()
    }
}
