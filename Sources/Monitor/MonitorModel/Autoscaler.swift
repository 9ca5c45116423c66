import CRUSH
import ClusterMap
import ClusterState
import Protocol
import Wire

/// Computes a suitable `pg_num` for each pool. A pool's share of the PGs equals its share of the space on its OSDs.
package struct Autoscaler {
    package enum Mode: String { case on, warn, off }

    /// The metrics of one pool.
    package struct Estimate {
        package var pool: Pool
        package var mode: Mode
        package var stored: UInt64
        /// The size of the OSDs that the pool uses.
        package var capacity: UInt64
        /// The part of that capacity that the pool has or expects.
        package var share: Double
        /// The power of two that suits the share.
        package var ideal: UInt32
        /// The `pg_num` to reach; nil while the present one is near enough.
        package var target: UInt32?
    }

    /// The names of the pool's options.
    package static let modeOption = "pg_autoscale_mode", targetOption = "pg_num_target"
    /// `pg_num` changes only if it is off by this factor, because each change moves data.
    private static let threshold = 3.0
    private static let minimumPGs = 32.0

    private let view: ClusterView

    package init(_ view: ClusterView) { self.view = view }

    package static func mode(of pool: PoolID, _ records: MonitorRecords, _ flags: MapFlags) -> Mode {
        records.option(modeOption, of: pool).flatMap(Mode.init) ?? (flags.contains(.automaticByDefault) ? .on : .off)
    }

    /// Autoscaling is paused while there is only one monitor. That monitor may have to be restored from a backup, and a
    /// change of `pg_num` makes the backup useless.
    package var isPaused: Bool { view.quorum.count(where: \.isMember) <= 1 }

    /// Why a pool takes no step towards its target, although the cluster is healthy.
    package func blockingReason(for pool: Pool, reaching target: UInt32) -> String? {
        if isPaused { return "only one monitor votes" }
        if view.map.flags.contains(.noAutoscale) { return "the flag noautoscale is set" }
        if view.records.option("nopgchange", of: pool.id) != nil { return "nopgchange is set" }
        if let osd = view.watch.reports.keys.filter({ view.usedShare(of: $0) > FullRatio.near }).min() {
            return "\(osd) is nearly full"
        }
        let copies = UInt64(ClusterView.stepSize(of: pool.groupCount)) * UInt64(pool.size)
        let fits =
            target < pool.groupCount || view.groupsPerOSD(adding: copies, to: view.map) <= view.setting(.groupsPerOSD)
        guard fits else { return "the OSDs have reached mon_max_pg_per_osd" }
        var (next, after) = (step(of: pool, towards: target), view.map)
        next.placementGroupCount = next.wantedPlacementGroupCount
        after.pools[pool.id] = next
        after = after.withRepairedPlacement(after: view.map, view.records, pools: [next])
        if after.fewestOSDs(of: next) ?? 0 < Int(pool.size) { return "its rule would find too few OSDs for a PG" }
        return view.overfilledOSD(in: after).map { "\($0.osd) would be nearly full" }
    }

    /// The pool after one step towards its target.
    package func step(of pool: Pool, towards target: UInt32) -> Pool {
        let (count, step) = (pool.groupCount, ClusterView.stepSize(of: pool.groupCount))
        var next = pool
        next.setGroupCount(target > count ? min(target, count + step) : max(target, count - step))
        return next
    }

    /// A numeric option of a pool. Earlier releases did not validate it, so the stored value can be any text.
    package func number(_ name: String, of pool: Pool) -> Double? {
        guard let text = view.records.option(name, of: pool.id) else { return nil }
        let number = Double(text) ?? Self.size(text).map { Double($0) }
        return number.flatMap { (0..<0x1p63).contains($0) ? $0 : nil }
    }

    /// The bytes of a size such as `10T`.
    package static func size(_ text: String) -> UInt64? {
        DaemonSettings([DaemonOption.memoryTarget.name: text]).size(.memoryTarget)
    }

    package func estimate(_ pool: Pool) -> Estimate {
        func option(_ name: String) -> Double? { number(name, of: pool) }
        let osds = osds(of: pool)
        let capacity = osds.reduce(UInt64(0)) { $0 &+ (view.watch.reports[$1]?.statistics.capacity ?? 0) }
        let contents = view.contents(of: pool)
        // The holes of erasure-coded objects take no space. Overlays are temporary, so they never add to the size.
        let estimated =
            pool.erasure == nil ? contents.bytes : min(contents.bytes, UInt64(Double(contents.rawBytes) / pool.rawRate))
        let stored =
            view.measuredSpace(of: pool).map { UInt64(min(Double($0.usedBytes) / pool.rawRate, 0x1p62)) } ?? estimated
        let bytes = max(Double(stored), option("target_size_bytes") ?? 0) * pool.rawRate
        let share = min(1, max(capacity == 0 ? 0 : bytes / Double(capacity), expectedShare(of: pool)))
        let copies = share * Double(osds.count) * Double(view.setting(.targetPGsPerOSD))
        let wanted = copies / Double(pool.size) * (option("pg_autoscale_bias") ?? 1)
        // The value 0 removes a limit.
        let lowest = option("pg_num_min").flatMap { $0 >= 1 ? $0 : nil } ?? Self.minimumPGs
        let highest = min(
            option("pg_num_max").flatMap { $0 >= 1 ? $0 : nil } ?? .infinity, Double(MapLimits.pgsPerPool))
        let ideal = min(highest, max(lowest, Self.nearestPowerOfTwo(to: min(highest, wanted))))
        let present = Double(pool.groupCount)
        let isOff = ideal >= present * Self.threshold || ideal * Self.threshold <= present
        let isOutOfLimits = present > highest || option("pg_num_min") != nil && present < min(lowest, highest)
        // A change in progress continues, but never past the pool's current ideal.
        let begun = option(Self.targetOption).map { min(max(ideal, min(present, $0)), max(present, $0)) }
            .flatMap { $0 == present ? nil : UInt32($0) }
        return Estimate(
            pool: pool, mode: Self.mode(of: pool.id, view.records, view.map.flags), stored: stored, capacity: capacity,
            share: share, ideal: UInt32(ideal), target: isOff || isOutOfLimits ? UInt32(ideal) : begun)
    }

    private func osds(of pool: Pool) -> Set<OSDID> {
        Set((view.pgs.pgs[pool.id] ?? []).flatMap(\.wanted)).subtracting([.none])
    }

    /// The share that `target_size_ratio` or `bulk` announces. Ratios are relative to those of the pools on the same OSDs.
    private func expectedShare(of pool: Pool) -> Double {
        func ratio(_ pool: Pool) -> Double {
            let given = number("target_size_ratio", of: pool) ?? 0
            return given > 0 ? given : view.records.option("bulk", of: pool.id) == "true" ? 1 : 0
        }
        let own = ratio(pool)
        guard own > 0 else { return 0 }
        let used = osds(of: pool)
        let rivals = view.map.poolsInOrder.filter {
            ratio($0) > 0 && ($0.rule == pool.rule || !osds(of: $0).isDisjoint(with: used))
        }
        return own / max(1, rivals.reduce(0) { $0 + ratio($1) })
    }

    private static func nearestPowerOfTwo(to value: Double) -> Double {
        value >= 1 ? (value >= value.binade * 1.5 ? 2 : 1) * value.binade : 1
    }
}

extension ClusterView {
    /// Reports the pools in mode `warn` whose `pg_num` should change.
    func checkPGCounts(_ add: AddCheck) {
        var few: [(pool: Pool, target: UInt32)] = [], many = few
        for pool in map.poolsInOrder where Autoscaler.mode(of: pool.id, records, map.flags) == .warn {
            guard let target = Autoscaler(self).estimate(pool).target else { continue }
            if target > pool.groupCount { few.append((pool, target)) } else { many.append((pool, target)) }
        }
        for (name, word, pools) in [("POOL_TOO_FEW_PGS", "few", few), ("POOL_TOO_MANY_PGS", "many", many)] {
            add(
                name, .warning, "\(pools.count) pools have too \(word) placement groups", pools.count,
                pools.map { "pool '\($0.name)' has \($0.groupCount) placement groups, and should have \($1)" },
                for: pools.map { ["POOL": $0.name.text, "NUMBER": "\($1)"] })
        }
    }
}
