import ClusterMap
import ClusterState
import Protocol
import Wire

/// What OSDs report about their disks.
extension MonitorCore {
    /// Records the disk fault, or its absence, and the repair count from a report. The incarnation may be down in the
    /// map by now.
    func hearDisk(_ report: OSDStatistics) {
        guard map.level >= .third, map.osds[report.id]?.incarnation == report.incarnation else { return }
        let run = OSDIncarnation(id: report.id, incarnation: report.incarnation)
        let known = records.repairs(of: run.id)
        if known.adding(report.repairs, ofRun: run.incarnation) != known { want(.repairs(run, report.repairs)) }
        // Only the kinds are compared, because the text of a hang changes with its duration.
        if records.diskFault(of: run.id)?.kind != report.diskFault?.kind { want(.disk(run, report.diskFault)) }
        guard let fault = report.diskFault, fault.kind == .failed, map.run(of: run.id) == run else { return }
        let reason = "its \(records.disk(of: run.id)) \(Text.clean(fault.text))"
        life.ended(run, reason, isFromOSD: true, now: process.nowMilliseconds)
        judge(run)
    }

    func judgeDisk(_ run: OSDIncarnation, _ fault: DiskFault?, _ draft: inout MapDraft) {
        guard draft.map.osds[run.id]?.incarnation == run.incarnation,
            draft.records.diskFault(of: run.id)?.kind != fault?.kind
        else { return }
        draft.setDiskFault(of: run.id, to: fault)
        let trouble = draft.records.troubleOfDisk(of: run.id)
        let text = trouble ?? "its \(draft.records.disk(of: run.id)) works again"
        logEvent("\(run.id): \(text)", trouble == nil ? .info : .error, &draft)
    }

    func judgeRepairs(_ run: OSDIncarnation, _ repairs: UInt64, _ draft: inout MapDraft) {
        guard draft.map.osds[run.id]?.incarnation == run.incarnation else { return }
        let known = draft.records.repairs(of: run.id), count = known.adding(repairs, ofRun: run.incarnation)
        draft.setRepairs(of: run.id, to: count)
        // Logs only when the count has doubled, so that a dying disk does not flood the log.
        guard count.total.leadingZeroBitCount < known.total.leadingZeroBitCount else { return }
        let disk = draft.records.disk(of: run.id)
        logEvent("\(run.id): its \(disk) had \(count.total) damaged copies, which were replaced", .warning, &draft)
    }
}
