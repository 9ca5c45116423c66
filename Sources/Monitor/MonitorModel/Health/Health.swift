import ClusterMap
import ClusterState
import Wire

extension ClusterView {
    /// The failing health checks, under Ceph's names.
    package var health: HealthReport {
        let add = AddCheck()
        var notes: [String: HealthReport.Check]?
        if !records.requiresAuth {
            let note = HealthReport.Check.Summary(message: "authentication is none: for this host only", count: 1)
            notes = ["AUTH_NONE": HealthReport.Check(severity: .ok, summary: note, detail: [])]
        }
        let misnamed = misnamedDirectories
        if !misnamed.isEmpty {
            notes = notes ?? [:]
            notes?["OSD_DIRECTORY_NAME"] = HealthReport.Check(
                severity: .ok,
                summary: .init(
                    message: "\(misnamed.count) OSDs are in directories named after other OSDs", count: misnamed.count),
                detail: misnamed.prefix(MonitorBounds.healthDetails).map { .init(message: $0) })
        }
        let flags = map.flags.words
        // Only `pause` clears these two flags.
        let settable = Set(flags.map { $0.hasPrefix("pause") ? "pause" : $0 }).sorted()
        add(
            "OSDMAP_FLAGS", .warning, "\(flags.joined(separator: ",")) flag(s) set", flags.count, [],
            for: settable.filling("FLAG"))
        QuotaHealth(self).check(add)
        checkNoOut(add)
        checkMonitors(add)
        checkLevel(add)
        checkOSDs(add)
        DiskHealth(view: self).checkDiskFaults(add)
        DiskHealth(view: self).checkDrives(add)
        BacklogHealth.check(self, add)
        checkPGCounts(add)
        checkObjectClasses(add)
        checkHistories(add)
        checkDuplicateOSDs(add)
        checkDomains(add)
        StretchHealth.check(self, add)
        checkLock(add)
        checkMachines(add)
        checkPGs(add)
        checkGateways(add)
        NVMeHealth.check(records, add)
        checkDaemons(add)
        LinkHealth(self).check(add)
        checkCrashes(add)
        RedundancyHealth.check(map, add)
        checkPlacement(add)
        checkSchedules(add)
        checkServices(add)
        checkFileSystems(add)
        WebHealth.check(self, add)
        var checks = add.checks
        let mutes = records.mutes.filter {
            $0.covers(count: checks[$0.code]?.summary.count ?? 0, now: clocks.lowerBound)
        }
        for mute in mutes { checks[mute.code]?.muted = true }
        let worst = checks.values.filter { $0.muted != true }.map(\.severity).max() ?? .ok
        var report = HealthReport(
            status: worst, checks: checks, mutes: mutes.map { HealthReport.Mute($0, now: wallSeconds) }, notes: notes)
        report.diagnosis = Diagnosis.problems(in: self, Findings(checks, arguments: add.arguments))
        return report
    }

    /// PGs keep their old OSDs when their rule finds too few, so they look healthy until one fails.
    private func checkPlacement(_ add: AddCheck) {
        let lines = map.poolsInOrder.compactMap { pool -> String? in
            let short = (pgs.pgs[pool.id] ?? []).filter { pg in
                pg.placement.members.count >= Int(pool.size) && pg.placement.up.count { $0 != .none } < Int(pool.size)
            }
            guard let fewest = short.map({ $0.placement.up.count { $0 != .none } }).min() else { return nil }
            return "the rule of pool '\(pool.name)' finds only \(fewest) of \(pool.size) OSDs for \(short.count) pg(s)"
        }
        add(
            "POOL_UNPLACEABLE", .warning, "\(lines.count) pool(s) cannot be placed by their rule", lines.count, lines,
            for: map.osdsInOrder.filter { $0.record.isUp && !$0.record.isIn }.map(\.id).filling("OSD"))
    }

    private func checkOSDs(_ add: AddCheck) {
        let osds = map.osdsInOrder
        let down = osds.filter { !$0.record.isUp && $0.record.isIn }
        add(
            "OSD_DOWN", .warning, "\(down.count) osds down", down.count,
            down.map { id, record in
                let problem = records.diskProblem(of: id) ?? LinkHealth(self).networkProblem(of: id, record)
                let since = records.downTime(of: id).map { " since \(Text.time($0))" } ?? ""
                return (record.downAt == .none ? "\(id) was never up" : "\(id) is down\(since)")
                    + locationText(of: id) + (problem.map { ": \($0)" } ?? "")
            })
        let size = map.pools.values.map(\.size).max() ?? 0
        if osds.count < Int(size) {
            add("TOO_FEW_OSDS", .warning, "OSD count \(osds.count) < pool size \(size)", 1, [])
        }
        checkHeartbeatLatency(add)
    }

    /// Reports OSDs with slow heartbeats, according to their peers. Ceph calls their network the back network.
    private func checkHeartbeatLatency(_ add: AddCheck) {
        var slow: [(delay: UInt32, line: String)] = []
        for (id, record) in map.osdsInOrder where record.isUp {
            guard let reported = watch.reports[id]?.statistics else { continue }
            for peer in reported.slowPeers where map.osds[peer.osd]?.isUp == true {
                slow.append((peer.milliseconds, "\(peer.osd) answers \(id) after \(peer.milliseconds) ms"))
            }
        }
        slow.sort { $0.delay > $1.delay }
        add(
            "OSD_SLOW_PING_TIME_BACK", .warning,
            "Slow OSD heartbeats on back (longest \(slow.first?.delay ?? 0) ms)", slow.count, slow.map(\.line))
        checkSlowWrites(add)
        SlowOSDHealth(self).check(add)
    }

    private func checkPGs(_ add: AddCheck) {
        let states = allStates
        let inactive = states.filter { !$0.isServing && !$0.isAwaited }
        add(
            "PG_AVAILABILITY", .warning, "Reduced data availability: \(inactive.count) pgs inactive", inactive.count,
            inactive.map { "pg \($0.id) \($0.reason ?? "is \($0.name)")" })
        let degraded = states.filter(\.isDegraded)
        let copies = degradedText(dataCounts.counts)
        add(
            "PG_DEGRADED", .warning,
            "Degraded data redundancy: \(copies.isEmpty ? "" : copies + ", ")\(degraded.count) pgs degraded",
            degraded.count,
            degraded.map { state in
                "pg \(state.id) is \(state.name), acting \(state.pg.placement.actingText)"
                    + (map.pools[state.id.pool].flatMap { missingOSDsReason(of: state, in: $0) }.map { ": \($0)" } ?? "")
            })
        checkData(states, add)
        checkSpace(states, add)
        checkScrubs(states, add)
        checkBlockedEncoding(add)
        checkShardDomains(add)
    }

    /// Why a PG would lack OSDs even if all were up, and what to do; nil if its rule finds enough.
    func missingOSDsReason(of state: PGState, in pool: Pool) -> String? {
        guard state.pg.wanted.count < Int(pool.size) else { return nil }
        return "its rule finds \(state.pg.wanted.count) of \(pool.size) OSDs, so add OSDs or hosts, or mark some in"
    }
}

extension HealthReport.Mute {
    fileprivate init(_ mute: HealthMute, now: UInt64) {
        self.init(
            code: mute.code, ttl: mute.end == 0 ? nil : mute.end - min(now, mute.end), sticky: mute.isSticky,
            summary: mute.summary, count: mute.count)
    }
}
