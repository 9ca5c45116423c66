import ClusterMap
import Protocol
import Wire

/// Says who cannot write because an OSD or a pool is full.
struct SpaceDiagnosis {
    private let view: ClusterView

    private static let refusalChecks = ["CLIENT_AWAITS_SPACE", "CLIENT_REQUESTS_FAIL", "POOL_FULL"]
    private static let shortageChecks = [
        "OSD_FULL", "OSD_NEARFULL", "OSD_OVERCOMMITTED", "OSD_WRITES_THROTTLED", "PG_RECOVERY_FULL", "PG_BACKFILL_FULL",
    ]

    init(_ view: ClusterView) { self.view = view }

    func problems(_ findings: inout Findings) -> [HealthProblem] {
        let osds = findings.hasAny("OSD_FULL") ? view.fullOSDs : []
        let limited = findings.hasAny("POOL_FULL") ? QuotaHealth(view).fullPools : []
        let short = view.map.namedPools.filter { pool in
            !osds.isEmpty && view.pgs.copyCounts(in: [pool.id]).keys.contains(where: osds.contains)
        }
        let causes = [cause(ofFull: osds, short), cause(ofLimited: limited)].compactMap(\.self)
        guard !causes.isEmpty else { return [] }
        let pools = view.map.namedPools.filter { pool in (short + limited).contains { $0.id == pool.id } }
        let images = view.gateways.images(in: pools).union(view.gateways.currentReports.flatMap(\.waiting).map(\.image))
        var names = Self.refusalChecks + causes.flatMap(\.checks)
        // A write that waits for space is reported as a wait, too.
        if findings.hasAny("CLIENT_AWAITS_SPACE"), !findings.hasAny("PG_AVAILABILITY") {
            names.append("CLIENT_REQUESTS_WAIT")
        }
        let clients = pools.isEmpty ? "clients" : "clients of \(Wording.pools(pools))"
        let summary =
            images.isEmpty
            ? "\(clients) cannot write new data"
            : Wording.count(images.count, "image", "cannot", "cannot") + " write new data, like all \(clients)"
        return [
            HealthProblem(
                "space", .clientsStopped, summary, causes: causes, images: Array(images),
                checks: findings.explain(names))
        ]
    }

    private func cause(ofFull osds: [OSDID], _ pools: [Pool]) -> Cause? {
        guard !osds.isEmpty else { return nil }
        let largest = pools.max { view.usedBytes(of: $0) < view.usedBytes(of: $1) }
        let hosts = Set(osds.compactMap { view.map.osds[$0]?.machine }).sorted()
        return Cause(
            text: Wording.list(osds) + (hosts.isEmpty ? "" : " on \(Wording.list(hosts))")
                + (osds.count == 1 ? " is full" : " are full"),
            remedy: "Add a disk with `nacre disk add DISK`, or remove data." + (largest.map(contents) ?? ""),
            subjects: osds.map(\.description), checks: Self.shortageChecks)
    }

    private func cause(ofLimited pools: [Pool]) -> Cause? {
        guard let pool = pools.first else { return nil }
        let limit = QuotaHealth(view).closestLimit(of: pool)?.name ?? "max_bytes"
        return Cause(
            text: Wording.pools(pools) + (pools.count == 1 ? " has reached its quota" : " have reached their quotas"),
            remedy: "Raise the quota with \(Wording.command("osd pool set-quota", pool.name.text, limit, "VALUE")), or "
                + "remove data." + contents(of: pool), subjects: pools.map(\.name.text), checks: [])
    }

    private func contents(of pool: Pool) -> String {
        guard pool.application == "rbd" else { return " `nacre df` shows what takes the space." }
        return " \(Wording.command("rbd du --pool", pool.name.text)) shows what takes the space."
    }
}
