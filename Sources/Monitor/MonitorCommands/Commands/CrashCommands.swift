import ArgumentParser
import Glibc
import Wire

/// `crash`: the reports of daemons that have crashed.
package enum CrashCommands {
    struct List: ClusterCommand {
        typealias Reply = CephReport
        static let entry = CommandEntry(
            "crash ls", "Show the crashes of daemons.", .read { view, _ in list(view.records.crashes) })
    }

    struct ListNew: ClusterCommand {
        typealias Reply = CephReport
        static let entry = CommandEntry(
            "crash ls-new", "Show the crashes that are not archived.",
            .read { view, _ in list(view.records.crashes.filter { $0.archived == nil }) })
    }

    private static func list(_ crashes: [CrashReport]) -> CommandResult {
        let table = TextFormat.table(
            [("ID", .left), ("ENTITY", .left), ("NEW", .left)],
            crashes.map { [$0.crashId, $0.entityName, $0.archived == nil ? "*" : ""] })
        return CommandResult(CephReport(crashes.map { JSONText($0) }, text: crashes.isEmpty ? "" : table))
    }

    package struct Info: ClusterCommand {
        package typealias Reply = CephReport
        package static let entry = CommandEntry(
            "crash info", "Show the report of a crash.",
            discussion: "The backtrace has names and lines if this host has the symbols of the build that crashed.",
            .read { view, arguments throws(CommandFailure) in
                CommandResult(CephReport(JSONText(try existingCrash(arguments, in: view.records))))
            })
        @Argument(help: "Its id, as `crash ls` shows it.") var id: String
        package var arguments: [String: String] { ["id": id] }
        package init() {}
    }

    struct Count: ClusterCommand {
        typealias Reply = CephReport
        static let entry = CommandEntry(
            "crash stat", "Show the number of crashes.",
            .read { view, _ in
                let count = view.records.crashes.count
                return CommandResult(CephReport(["count": count] as JSONFields, text: "\(count) crashes recorded"))
            })
    }

    struct Archive: ClusterCommand {
        static let entry = CommandEntry(
            "crash archive", "End the warning about a crash, and keep its report.",
            .change { draft, view, arguments throws(CommandFailure) in
                archive([try existingCrash(arguments, in: draft.records)], &draft, view)
            })
        @Argument(help: "Its id, as `crash ls` shows it.") var id: String
        var arguments: [String: String] { ["id": id] }
    }

    struct ArchiveAll: ClusterCommand {
        static let entry = CommandEntry(
            "crash archive-all", "End the warning about all crashes, and keep their reports.",
            .change { draft, view, _ in archive(draft.records.crashes, &draft, view) })
    }

    private static func archive(_ crashes: [CrashReport], _ draft: inout MapDraft, _ view: ClusterView) -> CommandResult
    {
        for var crash in crashes where crash.archived == nil {
            crash.archived = CrashReport.timestamp(view.wallSeconds)
            draft.setCrash(crash.crashId, to: crash)
        }
        return CommandResult("")
    }

    struct Remove: ClusterCommand {
        static let entry = CommandEntry(
            "crash rm", "Remove the report of a crash.",
            .change { draft, _, arguments throws(CommandFailure) in
                let id = try arguments.required("id")
                guard draft.records.crash(id) != nil else { return CommandResult("there is no such crash") }
                draft.setCrash(id, to: nil)
                return CommandResult("")
            })
        @Argument(help: "Its id, as `crash ls` shows it.") var id: String
        var arguments: [String: String] { ["id": id] }
    }

    struct Prune: ClusterCommand {
        static let entry = CommandEntry("crash prune", "Remove the reports of old crashes.", .change(prune))
        @Argument(help: "For how many days reports are kept.") var keep: UInt32
        var arguments: [String: String] { ["keep": "\(keep)"] }
    }

    private static func prune(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        guard let days = try arguments.number("keep", in: 0...UInt32.max) else {
            throw CommandFailure(EINVAL, "give the number of days to keep")
        }
        for crash in draft.records.crashes where crash.seconds + UInt64(days) * 86_400 <= view.wallSeconds {
            draft.setCrash(crash.crashId, to: nil)
        }
        return CommandResult("")
    }

    /// Stores the report that a daemon has found on its host. Several daemons may send the same one.
    static func post(
        _ draft: inout MapDraft, _ view: ClusterView, _ arguments: CommandArguments
    ) throws(CommandFailure) -> CommandResult {
        try draft.require(.crashReports)
        let input = arguments.input.count <= CrashReport.byteLimit ? String(arguments.input) : ""
        if let end = UncleanEnd(text: input) {
            draft.log(
                LogLine(seconds: view.wallSeconds, monitor: view.identity.name, level: .warning, text: end.logLine),
                in: .cluster)
            return CommandResult("")
        }
        guard let crash = CrashReport(text: input) else {
            throw CommandFailure(EINVAL, "the file is not a crash report")
        }
        guard draft.records.crash(crash.crashId) == nil else { return CommandResult("") }
        let kept = draft.records.crashes
        if kept.count >= MonitorBounds.crashes { draft.setCrash(evictionCandidate(among: kept).crashId, to: nil) }
        draft.setCrash(crash.crashId, to: crash)
        let text = "\(crash.entityName) on \(crash.utsnameHostname) crashed at \(crash.timestamp): \(crash.signal)"
        draft.log(
            LogLine(seconds: view.wallSeconds, monitor: view.identity.name, level: .error, text: text), in: .cluster)
        return CommandResult("")
    }

    /// The oldest report, preferably a repetition, so that a daemon that keeps crashing does not hide other crashes.
    private static func evictionCandidate(among crashes: [CrashReport]) -> CrashReport {
        var seen: Set<String> = []
        return crashes.first { $0.archived != nil || !seen.insert($0.stackSig).inserted } ?? crashes[0]
    }

    private static func existingCrash(_ arguments: CommandArguments, in records: MonitorRecords) throws(CommandFailure)
        -> CrashReport
    {
        let id = try arguments.required("id")
        guard let crash = records.crash(id) else {
            throw CommandFailure(ENOENT, "there is no crash '\(Text.short(id))': see `nacre crash ls`")
        }
        return crash
    }
}
