import Authentication
import ClusterMap
import ClusterState
import Glibc
import Protocol
import Wire

/// Handles the reports of failed OSDs and links, and stores the decisions of the `FailureDetector`.
extension MonitorCore {
    var failureContext: FailureDetector.Context { .init(map, pgs, watch, now: process.nowMilliseconds) }

    /// Records a failure report, and checks whether the reported OSD must be marked down.
    func handleFailureReport(_ failure: OSDFailure) {
        let incarnation = OSDIncarnation(id: failure.target, incarnation: failure.incarnation)
        guard map.incarnation(of: failure.target) == incarnation else { return }
        watch.links.record(failure, now: process.nowMilliseconds)
        checkFailure(incarnation)
    }

    /// Queues marking an incarnation down if the evidence shows that it has failed.
    func checkFailure(_ incarnation: OSDIncarnation) {
        let verdict = failureDetector.verdict(on: incarnation, failureContext) {
            arbiter.admits($0, reporters: $1, view)
        }
        if let verdict { submitChange(.down(verdict)) }
    }

    /// Records the proof that a process has ended.
    func recordEnd(of incarnation: OSDIncarnation, _ reason: String, isFromOSD: Bool) {
        failureDetector.ended(incarnation, reason, isFromOSD: isFromOSD, now: process.nowMilliseconds)
        checkFailure(incarnation)
    }

    func recordExit(_ request: CommandRequest, from session: SessionID) -> CommandReply {
        guard let notice = ExitNotice(arguments: request.arguments) else {
            return CommandReply(number: request.number, errno: EINVAL, message: "give the id and the incarnation")
        }
        if let peer = sessions[session]?.peer.authenticatedPeer, peer.entity != EntityName.osd(notice.osd.rawValue).text
        {
            return CommandReply(number: request.number, errno: EACCES, message: "only \(notice.osd) may report its end")
        }
        let incarnation = OSDIncarnation(id: notice.osd, incarnation: notice.incarnation)
        recordEnd(of: incarnation, "its process has ended", isFromOSD: false)
        return CommandReply(number: request.number, errno: 0, message: "")
    }

    func recordReachability(_ request: CommandRequest, from session: SessionID) -> CommandReply {
        guard let report = try? ReachabilityReport(decoding: request.input), let peer = sessions[session]?.peer else {
            return CommandReply(number: request.number, errno: EINVAL, message: "the input is not a list of OSDs")
        }
        let (now, up) = (process.nowMilliseconds, report.osds.filter(map.isUp))
        watch.links.record(ReachabilityReport(up), of: Text.short(peer.name), in: session, now: now)
        let gateways = up.isEmpty ? 0 : records.nvmeGateways.count { !$0.isSilent }
        let reachable = up.filter { watch.links.mayBeReached($0, byOneOf: gateways, now: now) }
        return CommandReply(
            number: request.number, errno: 0, message: "", output: ReachabilityReport(reachable).encoded)
    }

    /// False when the verdict must wait for the next epoch.
    func prepareMarkDown(_ verdict: FailureDetector.Verdict, _ draft: inout MapDraft) -> Bool {
        guard verdict.isFromOSD || !draft.map.flags.contains(.noDown) else { return true }
        let osd = verdict.incarnation.id
        if draft.settled.contains(osd) { return false }
        guard var record = draft.map.osds[osd], record.incarnation == verdict.incarnation.incarnation else {
            return true
        }
        guard record.isUp else {
            // The proof may come after the reports of peers. It ends the wait for the OSD's leases.
            guard verdict.isCertain, !record.isKnownDead, record.downAt != .none else { return true }
            record.deadAt = record.downAt
            draft.set(osd, record)
            return true
        }
        record.markDown(in: draft.epoch, isDead: verdict.isCertain)
        draft.updateOSD(osd, record)
        recordJournalEnd(of: osd, &draft)
        let reason = draft.records.diskProblem(of: osd) ?? verdict.reason
        logEvent("\(osd) is marked down in epoch \(draft.epoch): \(reason)", .warning, &draft)
        return true
    }

    /// The OSDs to avoid as primaries, if the map has other ones. Call this with every tick.
    func changedAvoidedPrimaries() -> Set<OSDID>? {
        guard map.supports(.brokenLinks) else { return nil }
        let osds = failureDetector.avoidedPrimaries(failureContext)
        return map.osds.contains { $1.isAvoided != osds.contains($0) } ? osds : nil
    }

    func prepareAvoidedPrimaries(_ osds: Set<OSDID>, _ draft: inout MapDraft) {
        for case (let osd, var record) in draft.map.osdsInOrder
        where record.isAvoided != osds.contains(osd) && !draft.settled.contains(osd) {
            record.isAvoided.toggle()
            draft.set(osd, record)
            let text =
                record.isAvoided
                ? "hands its PGs to other primaries: some clients or peers cannot reach it" : "may be primary again"
            if record.isUp { logEvent("\(osd) \(text)", record.isAvoided ? .warning : .info, &draft) }
        }
        draft.replaceAvoidedTemporaryPrimaries()
    }
}

extension MapDraft {
    /// Primary affinity does not apply to a `pg_temp`, and a primary that cannot peer never asks for another one.
    fileprivate mutating func replaceAvoidedTemporaryPrimaries() {
        var changes = PGExceptions()
        for (pg, osds) in map.exceptions.temporary {
            let up = osds.filter(map.isUp)
            guard let next = up.first(where: { map.osds[$0]?.isAvoided == false }), next != up.first else { continue }
            changes.temporary[pg] = [next] + osds.filter { $0 != next }
        }
        if !changes.isEmpty { set(changes) }
    }
}
