import Protocol

/// Says what missing monitors and gateways mean, and names the waits that no fault of an OSD explains.
struct DaemonDiagnosis {
    private let view: ClusterView
    private let parts: FailedParts

    init(_ view: ClusterView, _ parts: FailedParts) { (self.view, self.parts) = (view, parts) }

    func problems(_ findings: inout Findings) -> [HealthProblem] {
        [waits(&findings), gateways(&findings), monitors(&findings)].compactMap(\.self)
    }

    static func quorumRisk(_ view: ClusterView) -> String {
        let voters = view.quorum.filter(\.isMember), spare = voters.count(where: \.isReady) - (voters.count / 2 + 1)
        return spare > 0
            ? "only \(Wording.count(spare, "more monitor", "may", "may")) fail"
            : "one more failed monitor stops the cluster"
    }

    private func monitors(_ findings: inout Findings) -> HealthProblem? {
        let covered = Set(parts.downHosts.flatMap(\.monitors))
        let missing = view.quorum.filter { $0.isMember && !$0.isReady && !covered.contains($0) }
        guard findings.hasAny("MON_DOWN"), !missing.isEmpty else { return nil }
        let causes = missing.map { member in
            let (name, address) = ("mon.\(member.monitor.name)", member.monitor.endpoint)
            let (state, remedy) =
                if !member.copies.isEmpty {
                    ("runs twice", "Stop the copy of \(name).")
                } else if member.isCutOff {
                    ("is cut off from the leader", "Check the network between the monitors.")
                } else {
                    (
                        "is down",
                        "Start \(name). If it is gone for good, run \(Wording.command("mon rm", member.monitor.name))."
                    )
                }
            return Cause(text: "\(name) at \(address) \(state)", remedy: remedy, subjects: [name], checks: [])
        }
        return HealthProblem(
            "monitors", .redundancyReduced, Self.quorumRisk(view), causes: causes,
            checks: findings.explain(["MON_DOWN"]))
    }

    /// The images of a gateway are unknown if it has failed together with the leader.
    private func gateways(_ findings: inout Findings) -> HealthProblem? {
        guard findings.hasAny("GATEWAY_DOWN") else { return nil }
        let silent = view.records.gateways.filter { $0.record.silentSince != 0 && !view.records.refuses($0.record) }
        let served = Set(view.gateways.currentReports.flatMap(\.exports).map(\.image))
        let known = silent.map { name, record in
            view.records.lastImages(ofGateway: name) ?? view.gateways.seen[name]?.report.exports.map(\.image)
                ?? (record.addresses.contains { $0.hasPrefix("http") } ? [] : nil)
        }
        let isUnknown = known.contains(nil),
            lost = Set(known.flatMap { $0 ?? [] }).subtracting(
                served)
        let covered = parts.gatewaysOfDownHosts, names = silent.map(\.name)
        guard let first = names.first, !lost.isEmpty || isUnknown || !names.allSatisfy(covered.contains) else {
            return nil
        }
        let isOne = names.count == 1, hosts = names.allSatisfy(covered.contains) ? parts.downHosts.map(\.name) : []
        let cause = Cause(
            text: hosts.isEmpty
                ? "\(Wording.named("gateway", names)) \(isOne ? "does" : "do") not report"
                : "\(Wording.named("host", hosts)) \(hosts.count == 1 ? "is" : "are") down",
            remedy: "Start \(hosts.isEmpty ? (isOne ? "it" : "them") : Wording.list(hosts)). "
                + "\(Wording.command("gateway rm", first)) forgets a gateway that is gone for good.",
            subjects: names.map { "gateway \($0)" }, checks: [], since: silent.map(\.record.silentSince).min())
        let summary =
            lost.isEmpty
            ? "\(isUnknown ? "any clients have lost" : "new clients cannot use") \(Wording.named("gateway", names))"
            : Wording.count(lost.count, "image", "has lost its gateway", "have lost their gateway")
        return HealthProblem(
            "gateways", lost.isEmpty && !isUnknown ? .redundancyReduced : .clientsStopped, summary, causes: [cause],
            images: Array(lost),
            checks: findings.explain(["GATEWAY_DOWN"]))
    }

    private func waits(_ findings: inout Findings) -> HealthProblem? {
        guard findings.unexplained.contains("CLIENT_REQUESTS_WAIT") else { return nil }
        let reports = view.daemonReports, images = Set(reports.flatMap { $0.waitingImages ?? [] })
        var problem = HealthProblem(
            id: "requests", effect: .clientsStopped,
            summary: images.isEmpty
                ? "Requests of clients hang." : Wording.count(images.count, "image", "hangs", "hang") + ".",
            cause: findings.cause(of: "CLIENT_REQUESTS_WAIT"), remedy: "",
            since: reports.compactMap(\.wait?.seconds).max().map { view.wallSeconds - min(view.wallSeconds, $0) },
            checks: findings.explainRest(["CLIENT_REQUESTS_WAIT", "CLIENT_REQUESTS_FAIL", "SLOW_OPS", "JOB_FAILING"]))
        problem.name(Array(images))
        // The OSDs of a host with a wrong MTU are down, but its clients still report. They name a healthy OSD.
        let hosts = parts.unreachableHosts
        let waits = reports.compactMap(\.wait).filter { $0.seconds >= ClusterView.slowRequestSeconds }
        if !hosts.isEmpty, waits.contains(where: { view.reportedCause(of: $0) == nil }) {
            let suspects = "\(Wording.named("host", hosts)) \(hosts.count == 1 ? "is" : "are") down or cut off"
            problem.cause = "\(Wording.sentence(suspects)) \(problem.cause)"
            problem.remedy =
                "If these clients run on \(Wording.list(hosts)), repair the network there, and check its MTU."
        }
        return problem
    }
}
