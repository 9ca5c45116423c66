import ArgumentParser
import Glibc
import Wire

/// `crash`: the reports of daemons that have crashed.
package enum CrashCommands {
    struct List: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("crash ls", "Show the crashes of daemons.")

        func reply(_ view: ClusterView) -> CephReport { list(view.records.crashes) }
    }

    struct ListNew: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("crash ls-new", "Show the crashes that are not archived.")

        func reply(_ view: ClusterView) -> CephReport { list(view.records.crashes.filter { $0.archived == nil }) }
    }

    private static func list(_ crashes: [CrashReport]) -> CephReport {
        let table = TextFormat.table(
            [("ID", .left), ("ENTITY", .left), ("NEW", .left)],
            crashes.map { [$0.crashId, $0.entityName, $0.archived == nil ? "*" : ""] })
        return CephReport(crashes.map { JSONText($0) }, text: crashes.isEmpty ? "" : table)
    }

    package struct Info: ClusterCommand, ReportHandler {
        package static let entry = CommandEntry(
            "crash info", "Show the report of a crash.",
            discussion: "The backtrace has names and lines if this host has the symbols of the build that crashed.")
        @Argument(help: "Its id, as `crash ls` shows it.") var id: String
        package init() {}

        package func reply(_ view: ClusterView) throws(CommandFailure) -> CephReport {
            CephReport(JSONText(try existingCrash(id, in: view.records)))
        }
    }

    struct Count: ClusterCommand, ReportHandler {
        static let entry = CommandEntry("crash stat", "Show the number of crashes.")

        func reply(_ view: ClusterView) -> CephReport {
            let count = view.records.crashes.count
            return CephReport(["count": count] as JSONFields, text: "\(count) crashes recorded")
        }
    }

    struct Archive: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("crash archive", "End the warning about a crash, and keep its report.")
        @Argument(help: "Its id, as `crash ls` shows it.") var id: String

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            archive([try existingCrash(id, in: draft.records)], &draft, view)
        }
    }

    struct ArchiveAll: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry(
            "crash archive-all", "End the warning about all crashes, and keep their reports.")

        func apply(to draft: inout MapDraft, _ view: ClusterView) -> CommandResult {
            archive(draft.records.crashes, &draft, view)
        }
    }

    private static func archive(_ crashes: [CrashReport], _ draft: inout MapDraft, _ view: ClusterView) -> CommandResult
    {
        for var crash in crashes where crash.archived == nil {
            crash.archived = CrashReport.timestamp(view.wallSeconds)
            draft.setCrash(crash.crashId, to: crash)
        }
        return ""
    }

    struct Remove: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("crash rm", "Remove the report of a crash.")
        @Argument(help: "Its id, as `crash ls` shows it.") var id: String

        func apply(to draft: inout MapDraft, _ view: ClusterView) -> CommandResult {
            guard draft.records.crash(id) != nil else { return "there is no such crash" }
            draft.setCrash(id, to: nil)
            return ""
        }
    }

    struct Prune: ClusterCommand, ChangeHandler {
        static let entry = CommandEntry("crash prune", "Remove the reports of old crashes.")
        @Argument(help: "For how many days reports are kept.") var keep: NumberArgument<UInt32>

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            let days = try keep.value(in: 0...UInt32.max)
            for crash in draft.records.crashes where crash.seconds + UInt64(days) * 86_400 <= view.wallSeconds {
                draft.setCrash(crash.crashId, to: nil)
            }
            return ""
        }
    }

    /// Stores the report that a daemon has found on its host. Several daemons may send the same one.
    struct Post: ChangeHandler {
        static let hasPlan = false
        var input = CommandInput()

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try draft.require(.crashReports)
            let input = input.bytes.count <= CrashReport.byteLimit ? String(input.bytes) : ""
            if let end = UncleanEnd(text: input) {
                draft.log(end.logLine, level: .warning, view)
                return ""
            }
            guard let crash = CrashReport(text: input) else {
                throw CommandFailure(EINVAL, "the file is not a crash report")
            }
            guard draft.records.crash(crash.crashId) == nil else { return "" }
            let kept = draft.records.crashes
            if kept.count >= MonitorBounds.crashes { draft.setCrash(evictionCandidate(among: kept).crashId, to: nil) }
            draft.setCrash(crash.crashId, to: crash)
            let text = "\(crash.entityName) on \(crash.utsnameHostname) crashed at \(crash.timestamp): \(crash.signal)"
            draft.log(text, level: .error, view)
            return ""
        }
    }

    /// The oldest report, preferably a repetition, so that a daemon that keeps crashing does not hide other crashes.
    private static func evictionCandidate(among crashes: [CrashReport]) -> CrashReport {
        var seen: Set<String> = []
        return crashes.first { $0.archived != nil || !seen.insert($0.stackSig).inserted } ?? crashes[0]
    }

    private static func existingCrash(_ id: String, in records: MonitorRecords) throws(CommandFailure)
        -> CrashReport
    {
        guard let crash = records.crash(id) else {
            throw CommandFailure(ENOENT, "there is no crash '\(Text.short(id))': see `nacre crash ls`")
        }
        return crash
    }
}
