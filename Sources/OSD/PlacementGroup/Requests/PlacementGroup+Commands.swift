import Protocol
import Storage
import Wire

/// Commands of administrators to one PG.
extension PlacementGroup {
    /// Executes a command, in any state of the PG.
    func executeAdminCommand(_ command: PGCommand, _ request: OperationRequest, _ client: SessionID) {
        guard request.steps.count == 1 else { return scheduler.sendReply(request, client, errno: Errno.invalid) }
        var output = Bytes.empty
        switch command {
        case .scrub: scrubber.requestScrub(.shallow)
        case .deepScrub: scrubber.requestScrub(.deep)
        case .repair: scrubber.requestScrub(.repair)
        case .query: output = report.encoded
        case .listInconsistent(let after): output = inconsistencies(after: after).encoded
        case .listUnfound(let after): output = resolver.listUnfound(after: after).encoded
        case .giveUpUnfound(let decision): return resolver.giveUpUnfound(decision, request, client) { statistics }
        }
        host.reply(
            OperationReply(
                number: request.id.number, outcome: .done(errno: 0), version: info.lastUpdate, outputs: [output]),
            to: client)
    }

    private func inconsistencies(after: ObjectID?) -> InconsistencyListing {
        let listed = damage.objects.values.filter { found in after.map { found.object > $0 } ?? true }
        let page = listed.sorted { $0.object < $1.object }.prefix(ScrubLimits.listing)
        return InconsistencyListing(objects: Array(page), hasMore: page.count < listed.count)
    }

    private var report: PGReport {
        PGReport(
            statistics: statistics, info: info, interval: interval, up: up, acting: acting, phase: "\(phase)",
            members: members.map { member in
                PGReport.Member(
                    osd: member.osd, committed: member.committed, position: member.position,
                    missing: UInt32(member.osd == me ? missing.count : member.missing.count))
            }, logEntries: UInt32(log.entries.count), scrub: damage.record)
    }
}
