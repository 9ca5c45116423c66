import ClusterMap
import ClusterState
import Protocol
import Reports
import Wire

/// Says what missing, unreachable and slow OSDs do to the data and its clients. They are one problem, because an outage
/// usually needs several of them.
struct AvailabilityDiagnosis {
    private let view: ClusterView
    private let parts: FailedParts

    /// What follows when copies are missing, and when requests wait.
    private static let redundancyChecks = [
        "PG_AVAILABILITY", "PG_DEGRADED", "PG_FOLDS_STOPPED", "STRETCH_ONE_ROOM", "OBJECT_UNFOUND",
    ]
    private static let delayChecks = ["OSD_SLOW", "OSD_SLOW_LINK", "OSD_SLOW_PING_TIME_BACK", "SLOW_OPS"]
    static let outageChecks = [
        "CLIENT_REQUESTS_WAIT", "CLIENT_REQUESTS_FAIL", "JOB_FAILING", "FS_DEGRADED", "MDS_SLOW_METADATA_IO",
        "MDS_CLIENT_LATE_RELEASE", "SNAP_SCHEDULE_FAILED", "SNAP_SCHEDULE_LATE",
    ]

    init(_ view: ClusterView, _ parts: FailedParts) { (self.view, self.parts) = (view, parts) }

    /// The PGs that are not as they should be. No client uses a deleted pool.
    private struct Symptoms {
        var inactive: [PGState] = []
        var degraded: [PGState] = []
        var unfound: [PGState] = []

        init(_ view: ClusterView, _ findings: Findings) {
            guard findings.hasAnyEvenMuted("PG_AVAILABILITY", "PG_DEGRADED", "OBJECT_UNFOUND") else { return }
            for state in view.map.namedPools.flatMap(view.states) {
                if !state.isServing, !state.isAwaited { inactive.append(state) }
                if state.isDegraded { degraded.append(state) }
                if state.statistics?.counts.unfound ?? 0 > 0 {
                    unfound.append(state)
                }
            }
        }
    }

    func problems(_ findings: inout Findings) -> [HealthProblem] {
        let symptoms = Symptoms(view, findings), causes = causes(of: symptoms, findings)
        let waits = findings.hasAny("CLIENT_REQUESTS_WAIT") || findings.hasAny("SLOW_OPS") && hasBlockedWrites
        // PGs peer for a moment after each change, also after the creation of a pool.
        let inactive = causes.isEmpty && !waits ? [] : symptoms.inactive
        let hangs = !inactive.isEmpty || isPaused(findings) || waits && causes.contains(where: \.delaysRequests)
        var names = Self.redundancyChecks + (causes.isEmpty && !hangs ? [] : Self.delayChecks)
        if hangs || !symptoms.unfound.isEmpty { names += Self.outageChecks }
        var checks = findings.explainRest(names) + findings.explain(causes.flatMap(\.checks))
        if !symptoms.unfound.isEmpty, !findings.hasAny("OSD_SCRUB_ERRORS") {
            checks += findings.explain(["PG_DAMAGED"])
        }
        // `cluster start` clears the other flags too, once the OSDs are back.
        if !isStopped, !view.map.flags.words.allSatisfy({ $0.hasPrefix("pause") }) { findings.reopen("OSDMAP_FLAGS") }
        guard !checks.isEmpty else { return [] }

        let stopped = isPaused(findings) ? view.map.namedPools : pools(of: inactive)
        let waiting = view.daemonReports.flatMap { $0.waitingImages ?? [] }
        let images = hangs || !symptoms.unfound.isEmpty ? view.gateways.images(in: stopped).union(waiting) : []
        let (effect, summary) =
            loss(symptoms, causes) ?? (hangs ? (.clientsStopped, outage(of: stopped, images)) : risk(symptoms, causes))
        let explained = explanation(causes, symptoms, isLoss: effect == .dataLost)
        let problem = HealthProblem(
            "availability", effect, summary, causes: explained, images: Array(images), checks: checks)
        return [effect == .dataLost ? preservingDisks(problem) : problem]
    }

    private func pools(of states: [PGState]) -> [Pool] {
        let ids = Set(states.map(\.id.pool))
        return view.map.namedPools.filter { ids.contains($0.id) }
    }

    private var isStopped: Bool { view.records[Bytes("key/" + ClusterStopKey.name)] != nil }

    private func isPaused(_ findings: Findings) -> Bool {
        !view.map.flags.isDisjoint(with: .pause) && findings.hasAny("OSDMAP_FLAGS", "CLIENT_REQUESTS_WAIT")
    }

    /// Only this shows the waits of clients that use no gateway.
    private var hasBlockedWrites: Bool {
        view.watch.reports.values.contains { UInt64($0.statistics.oldestWrite) >= ClusterView.slowRequestSeconds }
    }

    // MARK: Causes

    private func causes(of symptoms: Symptoms, _ findings: Findings) -> [Cause] {
        var needed = Set((symptoms.inactive + symptoms.unfound).flatMap(\.waitingFor))
        if !symptoms.degraded.isEmpty || !symptoms.unfound.isEmpty {
            needed.formUnion(view.map.osdsInOrder.filter(\.record.isAutomaticallyOut).map(\.id))
        }
        let half = HalfFailures(view, parts), failed = parts.causes(needed: needed) + [half.network].compactMap(\.self)
        let pause = Cause(
            text: isStopped ? "the cluster is stopped" : "the OSDs are paused",
            remedy: isStopped ? "Run `nacre cluster start`." : "Run `nacre osd unpause`.", subjects: ["pause"],
            checks: ["OSDMAP_FLAGS"],
            delaysRequests: true)
        return (isPaused(findings) ? [pause] : []) + failed + shortage(symptoms)
            + half.slowness(findings, besideOthers: !failed.isEmpty)
    }

    /// The pools that would lack OSDs even if all were up.
    private func shortage(_ symptoms: Symptoms) -> [Cause] {
        let short = (symptoms.inactive + symptoms.degraded).filter { state in
            view.map.pools[state.id.pool].map { state.pg.wanted.count < Int($0.size) } ?? false
        }
        guard case let pools = pools(of: short), let pool = pools.first else { return [] }
        let fewest = short.filter { $0.id.pool == pool.id }.map(\.pg.wanted.count).min() ?? 0
        let others = pools.count > 1 ? " (like \(Wording.pools(Array(pools.dropFirst()))))" : ""
        let out = view.map.osdsInOrder.first { $0.record.isUp && !$0.record.isIn }
        let choices =
            ["Add a disk or a host with `nacre disk add DISK`"]
            + (out.map { ["run `nacre osd in \($0.id)`"] } ?? [])
            + (pool.erasure == nil && fewest > 1 && fewest < pool.minCopies
                ? ["run " + Wording.command("osd pool set", pool.name.text, "size", "\(fewest)")] : [])
        return [
            Cause(
                text: "pool '\(pool.name)' finds only \(fewest) OSDs for its \(pool.size) \(pool.partsName)\(others)",
                remedy: choices.joined(separator: ", or ") + ".", subjects: [],
                checks: ["TOO_FEW_OSDS", "POOL_UNPLACEABLE"])
        ]
    }

    /// Unfound objects come first unless an OSD may return with them.
    private func explanation(_ causes: [Cause], _ symptoms: Symptoms, isLoss: Bool) -> [Cause] {
        let unfound = unfoundAdvice(symptoms)
        if causes.isEmpty, unfound.isEmpty { return [consequence(symptoms)] }
        return isLoss ? unfound + causes : causes + unfound
    }

    /// What is going on if nothing is broken any more.
    private func consequence(_ symptoms: Symptoms) -> Cause {
        let (text, remedy) =
            if let state = symptoms.inactive.first {
                (
                    "pg \(state.id) \(state.reason ?? "is \(state.name)")",
                    "If that lasts, see `nacre pg query \(state.id)`."
                )
            } else if let flag = view.map.flags.words.first(where: ["norecover", "nobackfill"].contains) {
                ("the flag \(flag) stops the recovery", "Run `nacre osd unset \(flag)`.")
            } else {
                ("the recovery is under way", "It ends by itself.")
            }
        return Cause(text: text, remedy: remedy, subjects: [], checks: [])
    }

    private func unfoundAdvice(_ symptoms: Symptoms) -> [Cause] {
        symptoms.unfound.prefix(1).map { state in
            Cause(
                text: "pg \(state.id) has unfound objects",
                remedy: "`nacre pg list-unfound \(state.id)` lists the objects, and the OSDs that may have them.",
                subjects: [],
                checks: [])
        }
    }

    /// A failed disk may hold the last copy, so its replacement is not the first step.
    private func preservingDisks(_ problem: HealthProblem) -> HealthProblem {
        guard let osd = view.map.osdsInOrder.map(\.id).first(where: hasFailedDisk) else { return problem }
        var problem = problem
        problem.remedy =
            "Keep the failed disks. Try \(parts.name(of: osd)) again with `nacre disk eject \(osd)` and "
            + "`nacre disk add DISK`. If no copy returns, see docs/troubleshooting.md."
        return problem
    }

    // MARK: Effects

    private func hasFailedDisk(_ osd: OSDID) -> Bool { view.records.diskFault(of: osd)?.kind == .failed }

    /// Unfound objects are not lost while an OSD may return with them.
    private func loss(_ symptoms: Symptoms, _ causes: [Cause]) -> (HealthProblem.Effect, String)? {
        let destroyed = symptoms.inactive.filter { state in
            guard let pool = view.map.pools[state.id.pool], state.pg.wanted.contains(where: hasFailedDisk) else {
                return false
            }
            return state.pg.wanted.count { !hasFailedDisk($0) } < pool.erasure?.dataShards ?? 1
        }
        if !destroyed.isEmpty { return (.dataLost, "data of \(Wording.pools(pools(of: destroyed))) may be lost") }
        guard !symptoms.unfound.isEmpty else { return nil }
        let count = symptoms.unfound.reduce(UInt64(0)) { $0 &+ ($1.statistics?.counts.unfound ?? 0) }
        let objects = "object\(count == 1 ? "" : "s") of \(Wording.pools(pools(of: symptoms.unfound)))"
        let subjects = Set(causes.flatMap(\.subjects))
        let mayReturn = view.map.osdsInOrder.contains { !$1.isUp && !hasFailedDisk($0) && subjects.contains("\($0)") }
        guard mayReturn else { return (.dataLost, "\(count) \(objects) may be lost") }
        return symptoms.inactive.isEmpty ? (.clientsStopped, "requests for \(count) \(objects) hang") : nil
    }

    private func outage(of pools: [Pool], _ images: Set<String>) -> String {
        guard images.isEmpty else {
            return Wording.count(images.count, "image", "hangs", "hang")
                + (pools.isEmpty ? "" : ", like all clients of \(Wording.pools(pools))")
        }
        return pools.isEmpty ? "requests of clients hang" : "clients of \(Wording.pools(pools)) hang"
    }

    private func risk(_ symptoms: Symptoms, _ causes: [Cause]) -> (HealthProblem.Effect, String) {
        if case let degraded = pools(of: symptoms.degraded), !degraded.isEmpty {
            let isAtLimit = symptoms.degraded.contains { state in
                view.map.pools[state.id.pool].map { state.pg.placement.members.count <= Int($0.minSize) } ?? false
            }
            return (
                .redundancyReduced,
                "data of \(Wording.pools(degraded)) lacks copies"
                    + (isAtLimit ? ", and one more failure stops its clients" : "")
            )
        }
        if causes.contains(where: { $0.checks.contains("MON_DOWN") }) {
            return (.redundancyReduced, DaemonDiagnosis.quorumRisk(view))
        }
        if causes.contains(where: \.delaysRequests) { return (.advice, "clients may be slow") }
        if !symptoms.inactive.isEmpty {
            return (.advice, "\(Wording.pools(pools(of: symptoms.inactive))) will serve in a moment")
        }
        return (.advice, "no client is affected")
    }
}
