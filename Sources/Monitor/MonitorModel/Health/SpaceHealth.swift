import CRUSH
import ClusterMap
import ClusterState
import Glibc
import Protocol
import Wire

/// The ratios of used space at which health warns.
package enum FullRatio {
    /// `OSD_NEARFULL`.
    package static let near = 0.85
    /// The OSD takes no more copies or shards that move to it.
    package static let backfill = 0.9
    /// `OSD_FULL`: the OSD takes no more data.
    package static let full = 0.95
    /// `POOL_NEAR_FULL`: the share of a pool's quota.
    static let nearQuota = 0.9
}

/// The checks of the space on OSDs.
extension ClusterView {
    var fullOSDs: [OSDID] {
        watch.reports.filter { osd, report in
            map.osds[osd] != nil && report.statistics.capacity > 0
                && (report.statistics.isFull || usedShare(of: osd) >= FullRatio.full)
        }.keys.sorted()
    }

    func checkSpace(_ states: [PGState], _ add: AddCheck) {
        let reporting = watch.reports.filter { map.osds[$0.key] != nil && $0.value.statistics.capacity > 0 }.keys
            .sorted()
        let full = fullOSDs
        let near = reporting.filter { !full.contains($0) && usedShare(of: $0) >= FullRatio.near }
        func line(_ osd: OSDID) -> String { "\(osd) is \(Int(usedShare(of: osd) * 100)) % full" }
        add("OSD_NEARFULL", .warning, "\(near.count) nearfull osd(s)", near.count, near.map(line))
        add(
            "OSD_FULL", .error, "\(full.count) full osd(s)", full.count,
            full.map(line) + refusedOverwrites(on: full, states))
        checkOvercommitment(of: full + near, add)
        let slow = reporting.filter {
            map.isUp($0) && watch.reports[$0]?.statistics.compression.values.sum.delaysWrites == true
        }
        add(
            "OSD_WRITES_THROTTLED", .warning, "writes wait for compression to free space on \(slow.count) osd(s)",
            slow.count, slow.map(line))
        checkGrowth(of: reporting, add)
        checkStoppedRepairs(states, add)
        if full.isEmpty, near.isEmpty { checkSpareSpace(states, add) }
    }

    /// An OSD that cannot grow reports only the space that it has.
    private func checkGrowth(of osds: [OSDID], _ add: AddCheck) {
        let lines = osds.compactMap { osd -> String? in
            guard let reported = watch.reports[osd]?.statistics, let errno = reported.space?.growthError, errno != 0
            else {
                return nil
            }
            let isLevelLow = errno == EFBIG && !map.supports(.spaceCounts)
            return
                "\(osd) cannot grow beyond \(TextFormat.bytes(reported.capacity)): \(String(cString: strerror(errno)))"
                + (isLevelLow ? "; it begins another file at level \(ClusterFeature.spaceCounts.level)" : "")
        }
        add("OSD_CANNOT_GROW", .warning, "\(lines.count) osd(s) cannot use all of their disks", lines.count, lines)
    }

    /// Health details for the erasure-coded pools on full OSDs. Without compression, they refuse even overwrites,
    /// because these need new space.
    private func refusedOverwrites(on full: [OSDID], _ states: [PGState]) -> [String] {
        guard !full.isEmpty else { return [] }
        let affected = states.filter { $0.pg.placement.shardHolders.contains(where: full.contains) }
        return Dictionary(grouping: affected, by: \.id.pool).sorted { $0.key < $1.key }.compactMap { id, pgs in
            map.pools[id].map {
                "pool '\($0.name)' is erasure-coded: overwrites \($0.compression.isOn ? "are slow" : "fail too"), "
                    + "in \(pgs.count) of its \($0.groupCount) pgs"
            }
        }
    }

    /// Overwrites may compress worse than the old data. They can fail if an OSD could not store its data plain.
    private func checkOvercommitment(of osds: [OSDID], _ add: AddCheck) {
        let lines = osds.sorted().compactMap { osd -> String? in
            guard let reported = watch.reports[osd]?.statistics else { return nil }
            let usage = reported.compression.values.sum, share = usedShare(of: osd, adding: usage.savedBytes)
            guard usage.storedBytes > 0, reported.isFull || share >= FullRatio.full else { return nil }
            return "without compression, \(osd) would be \(Int(min(share, 1e6) * 100)) % full"
        }
        add(
            "OSD_OVERCOMMITTED", .warning, "overwrites of compressed data may fail on \(lines.count) osd(s)",
            lines.count, lines)
    }

    private func checkStoppedRepairs(_ states: [PGState], _ add: AddCheck) {
        let stopped = states.filter { $0.reported?.isDisjoint(with: [.recoveryTooFull, .backfillTooFull]) == false }
        func isRecovery(_ state: PGState) -> Bool {
            state.isDegraded && state.reported?.contains(.recoveryTooFull) == true
        }
        func line(_ state: PGState) -> String {
            // Only the primary knows which member lacks space. A small OSD stops well below the usual limit.
            let members = state.pg.placement.up.filter { $0 != .none }
            let most = members.map { usedShare(of: $0) }.max() ?? 0
            let fullest = members.filter { usedShare(of: $0) >= min(FullRatio.near, 0.95 * most) }
            return "pg \(state.id) is \(state.name): "
                + fullest.map { "\($0) is \(Int(usedShare(of: $0) * 100)) % full" }.joined(separator: ", ")
        }
        let (recoveries, backfills) = (stopped.filter(isRecovery), stopped.filter { !isRecovery($0) })
        add(
            "PG_RECOVERY_FULL", .error, "Low space blocks the recovery of \(recoveries.count) pgs", recoveries.count,
            recoveries.map(line))
        add(
            "PG_BACKFILL_FULL", .warning, "Low space blocks the backfill of \(backfills.count) pgs", backfills.count,
            backfills.map(line))
    }

    /// Warns if the copies of one OSD, disk or host could not be restored elsewhere. That is only estimated for a cluster in
    /// which all data is in place.
    private func checkSpareSpace(_ states: [PGState], _ add: AddCheck) {
        guard states.allSatisfy({ $0.reported?.contains(.clean) == true }) else { return }
        let osds = map.osdsInOrder.filter(\.record.isIn).map { FailureUnit("\($0.id)", [$0.id]) }
        let buckets = map.crush.buckets.filter { $0.type == .host || $0.type == map.crush.diskType }.map {
            FailureUnit("\(map.crush.types[$0.type] ?? "") \($0.name)", Set(map.crush.osds(in: $0)))
        }
        let (units, loads) = (largest(of: osds) + largest(of: buckets.filter { $0.osds.count > 1 }), poolLoads(states))
        let lines = units.compactMap { name, lost -> String? in
            var coming: [OSDID: Double] = [:]
            for (spread, bytes) in loads {
                coming.merge(spread.estimateIncomingBytes(bytes, without: lost), uniquingKeysWith: +)
            }
            let shares = coming.map {
                (share: usedShare(of: $0.key, adding: UInt64(min($0.value, 0x1p62))), osd: $0.key)
            }
            guard let worst = shares.max(by: <), worst.share > FullRatio.backfill else { return nil }
            return "without \(name), \(worst.osd) would be \(Int(worst.share * 100)) % full"
        }
        add(
            "SPARE_SPACE_LOW", .warning, "the data of \(lines.count) osds, disks or hosts would not fit elsewhere",
            lines.count, lines)
    }

    private typealias FailureUnit = (name: String, osds: Set<OSDID>)

    /// The failure units with the most data. Their number is limited, because each estimate visits every OSD.
    private func largest(of units: [FailureUnit]) -> [FailureUnit] {
        let used = units.map { $0.osds.reduce(UInt64(0)) { $0 &+ (watch.reports[$1]?.statistics.used ?? 0) } }
        return units.indices.sorted { used[$0] > used[$1] }.prefix(32).map { units[$0] }
    }

    /// The space that new copies of each pool's data on each OSD would take. Below level 12, PG statistics count
    /// thin objects at their full size. So they only serve to apportion an OSD's used space among pools.
    private func poolLoads(_ states: [PGState]) -> [(spread: RecoverySpread, bytes: [OSDID: Double])] {
        var counted: [PoolID: [OSDID: Double]] = [:], totals: [OSDID: Double] = [:]
        let allSavings = map.pools.mapValues { PoolSavings(of: $0, self) }
        for state in states {
            guard let pool = map.pools[state.id.pool], let savings = allSavings[pool.id],
                let counts = state.statistics?.counts
            else { continue }
            let plain = pool.rawBytes(of: counts), bytes = Double(savings.spaceUsed(by: plain)) / Double(pool.size)
            for osd in state.pg.placement.up where bytes > 0 {
                counted[pool.id, default: [:]][osd, default: 0] +=
                    Double(savings.spaceNeeded(toCopy: plain)) / Double(pool.size)
                totals[osd, default: 0] += bytes
            }
        }
        return map.poolsInOrder.compactMap { pool in
            guard var bytes = counted[pool.id], let spread = RecoverySpread(of: pool, in: map) else { return nil }
            for (osd, total) in totals { bytes[osd]? *= Double(watch.reports[osd]?.statistics.used ?? 0) / total }
            return (spread, bytes)
        }
    }
}
