import ClusterState
import Protocol
import Wire

extension PGStatistics.Counts {
    /// The denominator of the share of degraded copies. `copies` alone leaves out removed objects, and those that the
    /// primary lacks.
    package var recoveryTotal: UInt64 { max(copies, degraded) }
}

/// The numbers of objects and copies in all PGs, and the speed of recovery.
package struct DataCounts {
    package var counts = PGStatistics.Counts()
    package var scrubErrors: UInt64 = 0
    package var objectsPerSecond = 0.0
    package var bytesPerSecond = 0.0
    /// The requests of clients per second.
    package var reads = (items: 0.0, bytes: 0.0)
    package var writes = (items: 0.0, bytes: 0.0)

    /// Seconds until every copy is where it should be, at the present rate; nil when there is nothing to do, or when
    /// nothing progresses.
    package var secondsLeft: UInt64? {
        let left = Double(counts.degraded) + Double(counts.misplaced)
        guard left > 0, objectsPerSecond > 0.01, left / objectsPerSecond < 1e12 else { return nil }
        return UInt64((left / objectsPerSecond).rounded(.up))
    }

    /// Sums the statistics of these PGs. The rates stay 0.
    package init(_ states: [PGState]) { self.init(reports: states.compactMap(\.statistics)) }

    fileprivate init(reports: [PGStatistics]) {
        for reported in reports {
            counts.objects &+= reported.counts.objects
            counts.bytes &+= reported.counts.bytes
            counts.replicatedBytes &+= reported.counts.replicatedBytes
            counts.copies &+= reported.counts.recoveryTotal
            counts.degraded &+= reported.counts.degraded
            counts.misplaced &+= reported.counts.misplaced
            counts.unfound &+= reported.counts.unfound
            scrubErrors += UInt64(reported.scrubErrors)
        }
    }
}

extension ClusterView {
    /// The totals of the PG statistics. Only reports from each PG's current primary count.
    package var dataCounts: DataCounts {
        var sum = DataCounts(reports: map.poolsInOrder.flatMap(pgStates.statistics))
        for report in watch.reports.values {
            let rate = report.progress.rate
            sum.objectsPerSecond += rate.items
            sum.bytesPerSecond += rate.bytes
            let (reads, writes) = (report.reads.rate, report.writes.rate)
            sum.reads = (sum.reads.items + reads.items, sum.reads.bytes + reads.bytes)
            sum.writes = (sum.writes.items + writes.items, sum.writes.bytes + writes.bytes)
        }
        return sum
    }

    /// Reports problems with data: bad copies, and objects that no available OSD has.
    func checkData(_ states: [PGState], _ add: AddCheck) {
        let damaged = states.filter { $0.statistics.map { $0.inconsistent > 0 } ?? false }
        let errors = damaged.reduce(0) { $0 + Int($1.statistics?.scrubErrors ?? 0) }
        add("OSD_SCRUB_ERRORS", .error, "\(errors) scrub errors", errors, [], for: damaged.map(\.id).filling("PGID"))
        let lost = states.filter { ($0.statistics?.counts.unfound ?? 0) > 0 }
        let kinds = [(damaged.count, "inconsistent"), (lost.count, "with unfound objects")].filter { $0.0 > 0 }
        add(
            "PG_DAMAGED", .error,
            "Possible data damage: " + kinds.map { "\($0) \(Self.plural($0, "pg")) \($1)" }.joined(separator: ", "),
            Set((damaged + lost).map(\.id)).count,
            damaged.map { state in
                let count = Int(state.statistics?.inconsistent ?? 0)
                return "pg \(state.id) is \(state.name), acting \(state.pg.placement.actingText), "
                    + "\(count) \(Self.plural(count, "object")): `nacre pg list-inconsistent \(state.id)` names "
                    + "them, `nacre pg repair \(state.id)` repairs those that have a good copy"
            }
                + lost.map {
                    "pg \($0.id) is \($0.name), acting \($0.pg.placement.actingText), and has unfound objects"
                })
        let unfound = lost.reduce(UInt64(0)) { $0 &+ ($1.statistics?.counts.unfound ?? 0) }
        add(
            "OBJECT_UNFOUND", .warning,
            "\(unfound) \(Self.plural(Int(clamping: unfound), "object")) unfound", Int(clamping: unfound),
            lost.map { state in
                let count = Int(clamping: state.statistics?.counts.unfound ?? 0)
                return "pg \(state.id) has \(count) unfound \(Self.plural(count, "object")): `nacre pg "
                    + "list-unfound \(state.id)` lists them and the OSDs that may still have them"
            })
    }

    /// Reports PGs whose data was not verified for two intervals. A scrub is due after one and a half at most.
    func checkScrubs(_ states: [PGState], _ add: AddCheck) {
        var intervals: [OSDID: UInt64] = [:]
        let late = states.compactMap { state -> (id: PGID, line: String)? in
            guard let last = state.statistics?.lastDeepScrub, last > 0, let osd = state.pg.placement.primary else {
                return nil
            }
            let interval = intervals[osd] ?? deepScrubInterval(of: osd)
            intervals[osd] = interval
            guard wallSeconds - min(wallSeconds, last) > 2 * interval + 60 else { return nil }
            return (state.id, "pg \(state.id) was not deep-scrubbed since \(TextFormat.time(last))")
        }
        add(
            "PG_NOT_DEEP_SCRUBBED", .warning, "\(late.count) pgs not deep-scrubbed in time", late.count,
            late.map(\.line), for: late.map(\.id).filling("PGID"))
    }

    private func deepScrubInterval(of osd: OSDID) -> UInt64 {
        let set = SettingTarget("\(osd)").flatMap { records.setting(.deepScrubInterval, for: $0) }
        return set.flatMap { UInt64($0.value) } ?? DaemonSettings().number(.deepScrubInterval)
    }

    /// The missing copies, as part of a line; empty when there are none.
    func degradedText(_ counts: PGStatistics.Counts) -> String {
        guard counts.degraded > 0, counts.copies > 0 else { return "" }
        let share = Double(min(counts.degraded, counts.copies)) / Double(counts.copies) * 100
        let thousandths = Int((share * 1000).rounded())
        let fraction = String(thousandths % 1000)
        return "\(counts.degraded)/\(counts.copies) objects degraded (\(thousandths / 1000)."
            + String(repeating: "0", count: 3 - fraction.count) + fraction + " %)"
    }

    private static func plural(_ count: Int, _ word: String) -> String { count == 1 ? word : word + "s" }
}
