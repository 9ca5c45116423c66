import Protocol
import Wire

/// The reply to `osd backlog`.
struct BacklogReport: ReadableReport {
    struct Row: Codable {
        var osd: Int32
        var job: String
        var left: UInt64
        var unit: String
        /// Absent if the backlog does not shrink.
        var secondsLeft: UInt64?
        var late: Bool
        var growing: Bool

        init(_ backlog: Backlog, of osd: OSDID) {
            (self.osd, job, left, unit) = (osd.rawValue, "\(backlog.job)", backlog.amount, backlog.job.unit)
            (secondsLeft, late, growing) = (backlog.secondsLeft, backlog.isLate, backlog.keepsGrowing)
        }
    }

    var backlogs: [Row]

    var text: String {
        guard !backlogs.isEmpty else { return "no background work is in progress\n" }
        return TextFormat.table(
            [("OSD", .right), ("JOB", .left), ("LEFT", .right), ("ENDS IN", .right), ("STATE", .left)],
            backlogs.map { row in
                [
                    "\(row.osd)", row.job, row.unit == "bytes" ? TextFormat.bytes(row.left) : "\(row.left) \(row.unit)",
                    row.secondsLeft.map(TextFormat.duration) ?? "-", row.growing ? "growing" : row.late ? "late" : "",
                ]
            })
    }
}
