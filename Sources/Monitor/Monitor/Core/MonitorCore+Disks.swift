import ClusterMap
import ClusterState
import Protocol
import Wire

/// Handles the disk faults and repair counts that OSDs report.
extension MonitorCore {
    /// Records the disk fault, or its absence, and the repair count from a report. The incarnation may be down in the
    /// map by now.
    func recordDiskReport(_ report: OSDStatistics) {
        guard map.supports(.diskFaultReports), map.osds[report.id]?.incarnation == report.incarnation else { return }
        let incarnation = OSDIncarnation(id: report.id, incarnation: report.incarnation)
        let known = records.repairs(of: incarnation.id)
        if known.adding(report.repairs, inIncarnation: incarnation.incarnation) != known {
            submitChange(.repairs(incarnation, report.repairs))
        }
        // Only the kinds are compared, because the text of a hang changes with its duration.
        if records.diskFault(of: incarnation.id)?.kind != report.diskFault?.kind {
            submitChange(.disk(incarnation, report.diskFault))
        }
        guard let fault = report.diskFault, fault.kind == .failed, map.incarnation(of: incarnation.id) == incarnation
        else { return }
        let reason = "its \(records.disk(of: incarnation.id)) \(Text.clean(fault.text))"
        failureDetector.ended(incarnation, reason, isFromOSD: true, now: process.nowMilliseconds)
        checkFailure(incarnation)
    }

    func prepareDiskFault(_ incarnation: OSDIncarnation, _ fault: DiskFault?, _ draft: inout MapDraft) {
        guard draft.map.osds[incarnation.id]?.incarnation == incarnation.incarnation,
            draft.records.diskFault(of: incarnation.id)?.kind != fault?.kind
        else { return }
        draft.setDiskFault(of: incarnation.id, to: fault)
        let trouble = draft.records.diskProblem(of: incarnation.id)
        let text = trouble ?? "its \(draft.records.disk(of: incarnation.id)) works again"
        logEvent("\(incarnation.id): \(text)", trouble == nil ? .info : .error, &draft)
    }

    func prepareRepairCount(_ incarnation: OSDIncarnation, _ repairs: UInt64, _ draft: inout MapDraft) {
        guard draft.map.osds[incarnation.id]?.incarnation == incarnation.incarnation else { return }
        let known = draft.records.repairs(of: incarnation.id),
            count = known.adding(repairs, inIncarnation: incarnation.incarnation)
        draft.setRepairs(of: incarnation.id, to: count)
        // Logs only when the count has doubled, so that a dying disk does not flood the log.
        guard count.total.leadingZeroBitCount < known.total.leadingZeroBitCount else { return }
        let disk = draft.records.disk(of: incarnation.id)
        logEvent(
            "\(incarnation.id): its \(disk) had \(count.total) damaged copies, which were replaced", .warning, &draft)
    }
}
