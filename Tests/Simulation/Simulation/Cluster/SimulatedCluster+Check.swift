import CRUSH
import ClusterMap
import Messenger
import Monitor
import ObjectStore
import PlacementGroup
import Protocol
import Storage
import StoreCheck
import Wire

/// The phases of a run, and the conditions that must hold at its end.
extension SimulatedCluster {
    /// Injects faults, heals the cluster, and returns the problems. There are none when every answer can be explained,
    /// all copies of every object exist and are equal, and nothing is left of them after their pool is deleted.
    public func check() throws -> [String] {
        defer { events.clear() }
        CompressionScenario(self)?.begin()
        return try options.runsFull ? checkFullCluster() : checkRandomFaults()
    }

    private func checkRandomFaults() throws -> [String] {
        let replicaFault = chooseReplicaFault()
        workload.readsClonesLocally = replicaFault != nil
        run(milliseconds: 3000)
        if let replicaFault { try inject(replicaFault) }
        for _ in 0..<options.faults {
            try injectRandomFault()
            CompressionScenario(self)?.perhapsChangeSetting()
            run(milliseconds: UInt64.random(in: 1...800, using: &random))
        }
        var problems = try settle()
        let violations = workload.violations
        hasWrongReply = !violations.isEmpty
        problems += stops + violations + healthRule.violations
        if problems.isEmpty { problems += try compareCopies() }
        // At the end, so that the random numbers of everything before stay the same. Not in runs that must show the
        // effect of lying disks or wrong clocks.
        if problems.isEmpty, !options.ignoresFlushes, !options.seeksStaleReads { problems += try deletePool() }
        if operations < 20 { problems.append("only \(operations) operations ended") }
        return problems
    }

    /// Waits until the cluster is clean, and then connects an impostor to every OSD that claims to be that OSD. Returns
    /// the number of PGs queried.
    public func connectImpostors() -> Int {
        defer { events.clear() }
        isWorking = false
        guard run(seconds: 60, until: { isClean }) else { return 0 }
        run(milliseconds: 3000)
        return osds.reduce(0) { $0 + ($1?.connectImpostor() ?? 0) }
    }

    /// Makes the disk of an OSD hang, and restarts another OSD, after which PGs would wait for the first one to store
    /// something. True when clients wait for a minute at most, and the cluster is clean when the disk works again.
    public func survivesHangingDisk() throws -> Bool {
        defer { events.clear() }
        guard run(seconds: 60, until: { isClean }) else { return false }
        run(milliseconds: 3000)
        disks[0]?.device.heldBack = 0..<UInt64.max
        run(milliseconds: 1000)
        isWorking = false
        killOSD(1)
        try startOSD(1)
        guard clients[0]?.readAll() == true else { return false }
        guard run(seconds: 60, until: { clients.allSatisfy { $0?.isIdle != false } }) else { return false }
        disks[0]?.device.heldBack = 0..<0
        return run(seconds: 60) { isClean }
    }

    /// Blocks the connections between some pairs of OSDs for two minutes, while the monitor and clients reach all of
    /// them. True when clients wait for some 45 seconds at most, no OSD comes up after that just to go down again, and
    /// the cluster is clean when the connections are restored.
    public func survivesPartition(between pairs: [(Int, Int)]) -> Bool {
        defer { events.clear() }
        guard run(seconds: 60, until: { isClean }) else { return false }
        for (one, other) in pairs.flatMap({ [$0, ($0.1, $0.0)] }) {
            network.block(from: .osd(OSDID(Int32(one))), to: .osd(OSDID(Int32(other))))
        }
        run(milliseconds: 45_000)
        let upEpochs = administrator.map?.osds.values.map(\.upFrom)
        isWorking = false
        guard clients[0]?.readAll() == true else { return false }
        guard run(seconds: 15, until: { clients.allSatisfy { $0?.isIdle != false } }) else { return false }
        run(milliseconds: 60_000)
        guard administrator.map?.osds.values.map(\.upFrom) == upEpochs else { return false }
        network.unblockAll()
        return run(seconds: 60) { isClean }
    }

    /// Starts all processes, and repairs the network and the disks. Clients begin no more requests.
    func endFaults() throws {
        endSickness()
        try startAllDaemons(likely: false)
        network.unblockAll()
        areDisksFast = true
        for disk in disks { disk?.device.isOutOfSpace = false }
        isWorking = false
    }

    /// Ends the faults, and reads everything once more when the cluster has settled.
    func settle() throws -> [String] {
        try endFaults()
        guard becomesIdle() || hasFinishedWork && waitForBackoff() && becomesIdle() else {
            let pending = clients.compactMap { $0?.pendingOperations }
            return ["the cluster did not come to rest, clients wait for \(pending): \(states); \(healthText)"]
        }
        // The last fault may have restarted this client.
        guard let reader = clients[0], run(seconds: 30, until: { reader.hasMap }), reader.readAll() else {
            return ["a client never had a map"]
        }
        guard becomesIdle() else { return ["the last reads did not end: \(states)"] }
        // Reads have repaired most of the earlier damage, so the scrubs get new damage to find.
        if let rottingDisk {
            try injectBitRot()
            // A store reads its latest writes from memory, so only a restart lets a scrub see their damage.
            if disks[rottingDisk] != nil {
                killOSD(rottingDisk)
                _ = try waitUntilClean()
            }
        }
        areDisksFast = true
        return rottingDisk == nil || repairs() ? [] : ["what the disk lost was not repaired: \(states)"]
    }

    /// Runs a deep scrub with repair on every PG. True when no damage is left.
    func repairs() -> Bool {
        for _ in 0..<4 {
            let before = primaryPGs.map(\.lastDeepScrub).max() ?? 0
            run(milliseconds: 1500)
            clients[0]?.repairAll()
            var remaining: Int { primaryPGs.count { $0.lastDeepScrub <= before || $0.scrubErrors > 0 } }
            // PGs that share a slow disk take turns, so the wait continues while some of them finish.
            var earlier: Int
            repeat {
                earlier = remaining
                if run(seconds: 30, until: { isClean && remaining == 0 }) { return true }
            } while remaining < earlier
        }
        return false
    }

    private func becomesIdle() -> Bool {
        for round in 0..<12 {
            // A client that was to remove a snapshot may have been killed before the monitor got its command.
            if round == 0 {
                for snap in workload.snapshots.removed {
                    administrator.command(
                        "osd pool selfmanaged-snap rm", ["pool": "rbd", "snapid": "\(snap)"])
                }
            }
            administrator.command("osd pool set", ["pool": "rbd", "var": "min_size", "val": "\(minSizes.usual)"])
            // Repeated, because an earlier command whose answer was lost with its monitor may have been executed again
            // since.
            var commands: [UInt64] = []
            for index in disks.indices where disks[index] != nil {
                commands.append(administrator.command("osd in", ["ids": "\(index)"]))
                commands.append(administrator.command("osd reweight", ["ids": "\(index)", "weight": "1"]))
                if round == 0 {
                    administrator.command("osd crush reweight", ["name": "osd.\(index)", "weight": "1"])
                }
            }
            run(milliseconds: 500)
            // The administrator may still be looking for a monitor. Its commands would then move PGs later.
            guard commands.allSatisfy(administrator.hasReply) else {
                _ = run(seconds: 5) { commands.allSatisfy(administrator.hasReply) }
                continue
            }
            if run(seconds: 5, until: { isAtRest }) { return true }
        }
        return false
    }

    var healthText: String { send("health", [:]).map { String($0.output) } ?? "health has no answer" }

    var isAtRest: Bool { hasFinishedWork && !hasSlowOSD }

    /// True when the cluster is clean, and no trimming, rewriting or request is in progress.
    private var hasFinishedWork: Bool {
        isClean && isTrimmed && rewritingOSDs.isEmpty && clients.allSatisfy { $0?.isIdle != false }
    }

    /// The OSDs that still have data to count, compress or pack.
    var rewritingOSDs: [Int] { osds.indices.filter { osds[$0]?.store.isRewriting == true } }

    /// True when nothing is left of deleted snapshots, and the monitor knows that.
    private var isTrimmed: Bool {
        let snapshots = administrator.map?.pools[Self.pool]?.snapshots
        return snapshots?.trimming.isEmpty != false
            && workload.snapshots.removed.allSatisfy { snapshots?.removed.contains(SnapID($0)) == true }
    }

    // MARK: Copies

    /// After a last power failure, opens the stores without their OSDs, and compares the copies of every PG. An OSD
    /// that should not have a copy must have nothing of the PG.
    func compareCopies() throws -> [String] {
        // Objects are folded a moment after their last write, and scrubs drop what these folds leave.
        run(milliseconds: erasure == nil ? 3000 : 12_000)
        let countProblems = compareCounts()
        guard isClean else { return ["the cluster did not stay clean: \(states)"] }
        let names = disks.indices.filter { disks[$0] != nil }
        let summaries = osds.compactMap { $0?.core }.flatMap { $0.pgSummaries }
        // The power failure may tear a superblock that is being written. The store then uses its other copy.
        let writingSuperblock = names.filter { [.mark, .superblock].contains(osds[$0]?.store.checkpointStep) }
        for index in names { killOSD(index) }
        let maps = try monitorKeys.compactMap { try MapLog.open($0)?.newestMap() }
        guard let map = maps.max(by: { $0.epoch < $1.epoch }), let pool = map.pools[Self.pool] else {
            return ["the monitor's map has no pool"]
        }
        var problems = misplacedHosts(map) + countProblems
        var readers: [OSDID: StoreReader] = [:]
        for index in names {
            guard let disk = disks[index] else { continue }
            // Nothing is left over: every key belongs to something, and every unit to one object.
            var check = try StoreCheck(device: disk.device, keys: disk.keys) { finding in
                if finding.kind == .superblock, writingSuperblock.contains(index) { return }
                problems.append("\(disk.identity.osd): \(finding.kind) \(finding.object ?? ""): \(finding.detail)")
            }
            try check.run(readingData: true) { _ in }
            readers[OSDID(Int32(index))] = try StoreReader(disk)
        }
        for pg in pool.groups {
            let range = ObjectRange(pool: pool.id, seed: pg.seed, bits: pool.bits(ofGroup: pg.seed))
            let placement = map.placement(of: pg), acting = placement.copies?.acting ?? placement.acting
            var first: PGCopy?
            for (osd, reader) in readers.sorted(by: { $0.key < $1.key }) {
                let copy = try reader.copy(of: pg, in: range)
                guard acting.contains(osd) else {
                    if !copy.isEmpty {
                        let summary = summaries.filter { $0.hasPrefix("\(pg) ") }.joined(separator: "; ")
                        problems.append("\(osd) still has \(copy) of \(pg): \(summary)")
                    }
                    continue
                }
                if let difference = first.flatMap({ copy.difference(from: $0) }) {
                    problems.append("copies of \(pg) differ on \(osd) in \(difference)")
                }
                if let first,
                    let object = copy.objects.keys.sorted().first(where: { copy.extents[$0] != first.extents[$0] }),
                    level.supports(.deltaTransfers)
                {
                    problems.append("copies of \(object) have different holes on \(osd)")
                }
                problems += copy.problems(removed: pool.snapshots?.removed ?? SnapIntervals()).map {
                    "\(pg) on \(osd): \($0)"
                }
                problems += try IndexRule.problems(of: copy, in: range, reader.store).map { "\(pg) on \(osd): \($0)" }
                first = first ?? copy
            }
            if acting.count != erasure?.copies ?? 3 { problems.append("\(pg) is on \(acting)") }
            guard let erasure, let first else { continue }
            let shards = try readers.mapValues { try $0.copy(of: pg, in: range.shards).objects }
            problems +=
                ShardCheck(scheme: erasure, shardHolders: placement.up, objects: first.objects, shards: shards).problems
        }
        return problems
    }

    /// Renamed machines whose hosts have other names in the map, or other numbers than before.
    private func misplacedHosts(_ map: OSDMap) -> [String] {
        renamedHosts.sorted { $0.key < $1.key }.compactMap { index, host in
            let machine = disks[index]?.machine, found = map.crush.parents(of: ItemID(OSDID(Int32(index)))).first
            guard found?.name != machine || found?.id != host else { return nil }
            return "osd.\(index) runs on \(machine ?? "nothing"), and the map has it in \(found?.name ?? "no host")"
        }
    }

    /// Deletes the pool while OSDs start after the power failure, and some fail again: no disk may keep any part of it.
    private func deletePool() throws -> [String] {
        // The checks may have left work for the disks.
        for disk in disks.compactMap({ $0 }) {
            disk.device.crash(using: &random)
            disk.keys.crash(using: &random)
        }
        try startAllDaemons(likely: false)
        run(milliseconds: UInt64.random(in: 0...2000, using: &random))
        administrator.command(
            "osd pool delete", ["pool": "rbd", "pool2": "rbd", "yes-i-really-really-mean-it": "true"])
        guard run(seconds: 30, until: { administrator.map?.pools.isEmpty == true }) else {
            return ["the pool was not deleted"]
        }
        for index in osds.indices where Bool.random(using: &random) { killOSD(index) }
        try startAllDaemons(likely: false)
        let isGone = run(seconds: 30) {
            osds.compactMap { $0?.core }.allSatisfy {
                $0.isServing && $0.pgSummaries.isEmpty && !$0.isRemovingShards
            } && rewritingOSDs.isEmpty
        }
        guard isGone else { return ["copies of a deleted pool stay: \(states)"] }
        var problems = stops
        for osd in osds.compactMap({ $0 }) {
            let all = ObjectRange(pool: Self.pool, seed: 0, bits: 0)
            let objects = try osd.store.list(all, limit: 10) + osd.store.list(all.shards, limit: 10)
            let pgs = try osd.store.groups()
            if osd.store.compressionUsage.values.contains(where: { $0.storedBytes > 0 }) {
                problems.append("\(osd.identity.entity) still counts compressed data of a deleted pool")
            }
            guard !objects.isEmpty || !pgs.isEmpty else { continue }
            problems.append("\(osd.identity.entity) still has \(objects) and \(pgs) of a deleted pool")
        }
        return problems
    }
}

/// The data of a PG in a store.
struct PGCopy: CustomStringConvertible {
    struct Object: Equatable {
        var data: Bytes
        var attributes: [Attribute]
        var omap: [KeyValue]
    }

    var objects: [ObjectID: Object] = [:]
    var extents: [ObjectID: [Range<UInt64>]] = [:]
    /// Log entries by key.
    var log: [Bytes: Bytes] = [:]
    var keys: [KeyValue] = []

    var isEmpty: Bool { objects.isEmpty && keys.isEmpty }
    var description: String { "\(objects.count) objects and \(keys.count) keys" }

    /// Inconsistencies in its snapshot data.
    func problems(removed: SnapIntervals) -> [String] {
        let attributes = objects.mapValues { object in
            Dictionary(object.attributes.map { ($0.name, $0.value) }) { $1 }
        }
        return VersionCheck.problems(attributes: attributes, keys: keys, trimmed: removed)
    }

    /// How this copy differs from `other`. Logs may reach back to different versions, and are equal if they agree where
    /// they overlap.
    func difference(from other: PGCopy) -> String? {
        for object in Set(objects.keys).union(other.objects.keys).sorted()
        where objects[object] != other.objects[object] {
            return "\(object)"
        }
        let begin = max(log.keys.min() ?? .empty, other.log.keys.min() ?? .empty)
        let local = log.filter { $0.key >= begin }, remote = other.log.filter { $0.key >= begin }
        return local == remote ? nil : "their logs of \(local.count) and \(remote.count) entries"
    }
}

/// Reads a store without an OSD.
private struct StoreReader {
    let store: ObjectStore<SimulatedDevice, SimulatedKeys>
    private let device: SimulatedDevice

    init(_ disk: SimulatedDisk) throws {
        disk.keys.isCold = false
        store = try ObjectStore.open(disk.device, disk.keys, options: disk.options)
        device = disk.device
    }

    func copy(of pg: PGID, in range: ObjectRange) throws -> PGCopy {
        var result = PGCopy()
        for object in try store.list(range, after: nil, limit: 10_000) {
            guard let size = try store.stat(object) else { continue }
            result.extents[object] = try store.extents(object)
            result.objects[object] = PGCopy.Object(
                data: read(object, size),
                attributes: try store.attributes(object).map { Attribute($0.name, $0.value) },
                omap: try store.omap(object, from: .empty, limit: 10_000))
        }
        result.keys = try store.pgKeys(pg, limit: .max)
        for pair in result.keys where pair.key[0] == UInt8(ascii: "l") { result.log[pair.key] = pair.value }
        return result
    }

    private func read(_ object: ObjectID, _ size: UInt64) -> Bytes {
        var random = SeededGenerator(seed: 1)
        var data = Bytes("unreadable")
        store.read(object, offset: 0, length: Int(size), token: 0)
        store.endOfTurn()
        while device.pendingOperations > 0 {
            device.step(using: &random)
            store.poll()
        }
        store.drainCompletions { completion in
            if case .read(_, .success(let bytes)) = completion { data = bytes }
        }
        return data
    }
}
