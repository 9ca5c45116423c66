import ClusterMap
import ObjectStore
import PlacementGroup
import Protocol
import Storage
import Wire

/// What must not happen in a cluster that runs full. The text of a problem names it.
public enum RepairFault: String, CaseIterable, Sendable {
    case exit = "an OSD exits"
    case unequalSpace = "unequal space"
    case noHealing = "no healing without a command"

    func problem(_ detail: String) -> String { "\(rawValue): \(detail)" }
}

/// A cluster of small, unequal OSDs that run full, and that no administrator helps.
extension SimulatedCluster {
    /// The data that must fit on the smallest disk. That disk accepts about 22 MiB by backfill.
    private static let spaceOfSmallestDisk = 20 << 20

    /// The capacity of a disk.
    static func smallCapacity(ofDisk number: UInt64, seed: UInt64) -> ByteCount {
        var random = SeededGenerator(seed: seed << 16 ^ number)
        return ByteCount(UInt64.random(in: 28...44, using: &random) << 20)
    }

    /// Injects faults while the cluster is filled and emptied, and returns the problems. There are none if no OSD
    /// exits, the copies of each PG take about the same space, and the cluster heals without a command.
    func checkFullCluster() throws -> [String] {
        let client = newClient("images", hasWorkload: false), user = ImageWorkload(client, in: self)
        imageClient = client
        defer { refusals += user.refusals }
        configureAutomaticWork()
        run(milliseconds: 3000)
        user.preallocate()
        user.isWorking = true
        run(milliseconds: 8000)
        for _ in 0..<options.faults where stops.isEmpty {
            try injectFault(with: user)
            run(milliseconds: UInt64.random(in: 1...1500, using: &random))
        }
        let unhealed = stops.isEmpty ? try healsWithoutCommand(user) : []
        let violations = user.problems + workload.violations
        hasWrongReply = !violations.isEmpty
        var problems =
            stops.isEmpty ? violations + healthRule.violations + unhealed : stops.map(RepairFault.exit.problem)
        if problems.isEmpty { problems = try unequalCopies() }
        if problems.isEmpty { problems = try growthByReplacement() }
        return problems.isEmpty ? try compareScrubbedCopies() : problems
    }

    private func configureAutomaticWork() {
        for (name, value) in [("mon_osd_down_out_interval", "6"), ("mon_rebalance_interval", "1")] {
            administrator.command("config set", ["who": "mon", "name": name, "value": value])
        }
        limitPGCount(to: 8)
        administrator.command("osd pool set", ["pool": "rbd", "var": "pg_autoscale_mode", "val": "on"])
        administrator.command("balancer on")
    }

    /// Makes automatic `pg_num` go to this number.
    private func limitPGCount(to count: Int) {
        for (name, value) in [("pg_num_min", 1), ("pg_num_max", count), ("pg_num_min", count)] {
            administrator.command("osd pool set", ["pool": "rbd", "var": name, "val": "\(value)"])
        }
    }

    // MARK: Faults

    private func injectFault(with user: ImageWorkload) throws {
        switch RandomFault.draw(from: RandomFault.mixWhenFull, omitting: options.omittedFaults, using: &random) {
        case .filling:
            count("cluster filled")
            user.isFilling = true
            if Bool.random(using: &random) {
                _ = run(seconds: 10) { osds.contains { $0?.core.acceptsBackfill == false } }
                user.flood()
            }
            _ = run(seconds: 10) { osds.contains { $0?.core.isFull == true } }
        case .emptying:
            count("filler removed")
            user.isFilling = false
            run(milliseconds: UInt64.random(in: 0...5000, using: &random))
        case .killedOSD: killRunning(anyOSD())
        case .longDownOSD:
            // Long enough to be marked out.
            killRunning(anyOSD())
            run(milliseconds: 10_000)
        case .powerCut: cutPower()
        case .monitors: breakMonitors()
        case .connection: breakConnection()
        case .partition: partition()
        case .replacedDisk: try replaceDisk()
        case .lostDisk: try loseDisk()
        case .addedOSD: try addOSD()
        case .fullDisk: try fillDisk()
        case .pgCount:
            let pgs = Int.random(in: 2...12, using: &random)
            count("limits of pg_num changed", "to \(pgs)")
            limitPGCount(to: pgs)
        default: try startAllDaemons(likely: false)
        }
    }

    /// A disk dies, and nobody replaces it.
    private func loseDisk() throws {
        guard existing.count > poolSize, try waitUntilClean() else { return }
        let index = anyOSD()
        count("disk lost", "osd.\(index)")
        killOSD(index)
        disks[index] = nil
    }

    // MARK: Checks

    /// True while members of some PG have no space for objects that they lack.
    var lacksSpaceForCopies: Bool { primaryPGs.contains { $0.state.contains([.degraded, .recoveryTooFull]) } }

    /// Ends the faults. Reads and removals must work in the full cluster. Once the data fits, the cluster must
    /// become clean and take writes.
    private func healsWithoutCommand(_ user: ImageWorkload) throws -> [String] {
        try endFaults()
        func failure(_ text: String) -> [String] {
            let pending = user.pendingObjects + clients.flatMap { $0?.pendingOperations ?? [] }
            let usage = osds.compactMap { $0 }.map {
                "\($0.store.usage.used >> 10) of \($0.store.usage.total >> 10) KiB"
            }
            return [RepairFault.noHealing.problem("\(text); waiting: \(pending); used: \(usage); \(states)")]
        }
        user.isWorking = false
        user.isFilling = false
        guard run(seconds: 120, until: { !user.hasFiller && user.isIdle }) else {
            return failure("the filler cannot be removed")
        }
        var isHealed = run(seconds: 120) { isAtRest }
        if try leastSpaceOfPool() > Self.spaceOfSmallestDisk {
            count("snapshots removed because the data does not fit")
            user.removeOlderSnapshots()
            run(milliseconds: 3000)
            isHealed = run(seconds: 120) { isAtRest }
        }
        guard isHealed else { return failure("the cluster does not become clean") }
        // Stores reuse freed space after a checkpoint.
        run(milliseconds: 3000)
        let refusals = user.refusals
        user.writeEverywhere()
        guard run(seconds: 60, until: { user.isIdle }), user.refusals == refusals else { return failure("writes fail") }
        user.readAll()
        guard clients[0]?.readAll() == true, run(seconds: 60, until: { user.isIdle && isAtRest }) else {
            return failure("the last reads do not end")
        }
        return []
    }

    /// Compares the space of the copies of each PG, and of its shards. No deep scrub has run yet, which would share
    /// equal blocks again.
    private func unequalCopies() throws -> [String] {
        administrator.command("osd pool set", ["pool": "rbd", "var": "pg_autoscale_mode", "val": "off"])
        administrator.command("balancer off")
        run(milliseconds: 3000)
        guard run(seconds: 60, until: { isAtRest }), let map = administrator.map, let pool = map.pools[Self.pool] else {
            return ["the cluster did not stay clean: \(states)"]
        }
        return try pool.groups.flatMap { pg in
            let range = ObjectRange(pool: pool.id, seed: pg.seed, bits: pool.bits(ofGroup: pg.seed))
            let placement = map.placement(of: pg)
            let (copies, shards) = try space(of: range, placed: placement)
            trace("space of \(pg): copies \(copies), shards \(shards)")
            for osd in placement.up where options.keepsTrace {
                for range in [range, range.shards] { try traceSpace(of: range, on: osd) }
            }
            // Data shards of thin objects differ, but a parity shard is as large as the largest of each stripe.
            let parity = shards.dropFirst(erasure?.dataShards ?? 0).min() ?? 0
            let data = shards.prefix(erasure?.dataShards ?? 0).reduce(0, +)
            return (Self.isNear(copies.max() ?? 0, to: copies.min() ?? 0) ? [] : ["copies of \(pg) take \(copies)"])
                + (Self.isNear(shards.max() ?? 0, to: min(parity, data)) ? [] : ["shards of \(pg) take \(shards)"])
        }.map(RepairFault.unequalSpace.problem)
    }

    /// Replaces a disk of the idle cluster. This finds repairs that inflate all copies alike.
    private func growthByReplacement() throws -> [String] {
        let all = ObjectRange(pool: Self.pool, seed: 0, bits: 0)
        func total() throws -> Int {
            try existing.map { OSDID(Int32($0)) }.reduce(0) {
                try $0 + space(of: all, on: $1) + space(of: all.shards, on: $1)
            }
        }
        let before = try total()
        try replaceDisk()
        run(milliseconds: 3000)
        guard run(seconds: 120, until: { isAtRest }) else {
            return [RepairFault.noHealing.problem("after the last new disk: \(states)")]
        }
        run(milliseconds: 8000)
        let after = try total()
        return Self.isNear(after, to: before)
            ? [] : [RepairFault.unequalSpace.problem("\(before) bytes have become \(after)")]
    }

    /// The space of an OSD that has all PGs. It counts the smallest copy of each, since others may be inflated.
    private func leastSpaceOfPool() throws -> Int {
        guard let map = administrator.map, let pool = map.pools[Self.pool] else { return 0 }
        return try pool.groups.reduce(0) { sum, pg in
            let range = ObjectRange(pool: pool.id, seed: pg.seed, bits: pool.bits(ofGroup: pg.seed))
            let (copies, shards) = try space(of: range, placed: map.placement(of: pg))
            return sum + (copies.min() ?? 0) + (shards.min() ?? 0)
        }
    }

    private func space(
        of range: ObjectRange, placed placement: OSDMap.Placement
    ) throws -> (copies: [Int], shards: [Int]) {
        try (
            (placement.copies?.acting ?? placement.acting).map { try space(of: range, on: $0) },
            placement.shardHolders.map { try space(of: range.shards, on: $0) }
        )
    }

    /// A part of a unit counts as a whole one: an object that has shrunk keeps its unit, but its new copies get parts.
    /// Compressed and packed data counts in blocks.
    private func space(of range: ObjectRange, on osd: OSDID) throws -> Int {
        guard let store = osds[Int(osd.rawValue)]?.store else { return 0 }
        return try space(of: store.list(range, limit: 100_000), in: store)
    }

    private func space(of objects: [ObjectID], in store: ObjectStore<SimulatedDevice, SimulatedKeys>) throws -> Int {
        try options.compresses || store.spaceByPool != nil
            ? store.allocatedBytes(of: objects)
            : store.extentCount(of: objects) * StoreLimits.unitSize
    }

    /// Traces how many bytes each version adds to the older ones.
    private func traceSpace(of range: ObjectRange, on osd: OSDID) throws {
        guard let store = osds[Int(osd.rawValue)]?.store else { return }
        let objects = try store.list(range, limit: 100_000)
        let sums = try (0...objects.count).map { try space(of: Array(objects.prefix($0)), in: store) }
        for (index, object) in objects.enumerated() {
            let older = objects.prefix(index).filter { $0.isSameObject(as: object) }
            let bytes = try store.allocatedBytes(of: older + [object]) - store.allocatedBytes(of: older)
            let data = try store.extents(object, offset: 0, length: StorageLimits.objectSize)
            let delta = try store.delta(of: object, fromClosestOf: older.reversed())
            trace(
                "space on \(osd): \(object) \(sums[index + 1] - sums[index]), allocated \(bytes), data \(data), "
                    + (delta.map { "differs from \($0.base) in \($0.differences)" } ?? "shares no block"))
        }
    }

    /// In a small PG, a few units are more than the share that may differ.
    private static func isNear(_ bytes: Int, to least: Int) -> Bool {
        bytes <= least * 115 / 100 + 2 * StoreLimits.unitSize
    }

    /// Scrubs drop the shards that interrupted folds have left.
    private func compareScrubbedCopies() throws -> [String] {
        repairs() ? try compareCopies() : ["the scrubs did not end: \(states)"]
    }
}
