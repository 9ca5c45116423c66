import Glibc
import Wire

/// What clients and dashboards tell the monitors about their own changes.
enum AuditCommands {
    /// Only checks an `AuditedStep`. The monitor's core knows the sender, and writes the line.
    struct Step: ChangeHandler {
        static let hasPlan = false
        var input = CommandInput()

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try draft.require(.auditedSteps)
            try requireSize(of: input)
            guard try !input.decode(AuditedStep.self).plan.isEmpty else { throw .missing("plan") }
            return ""
        }
    }

    /// Writes an `AuditEntry`. The message is its line.
    struct Entry: ChangeHandler {
        static let hasPlan = false
        var input = CommandInput()

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try draft.require(.dashboard)
            return log(try input.decode(AuditEntry.self), in: &draft, view)
        }
    }

    /// Stores a `JobUpdate` together with its entry, unless the cluster knows better.
    struct Job: ChangeHandler {
        static let hasPlan = false
        var input = CommandInput()

        func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult {
            try draft.require(.clusterJobs)
            try requireSize(of: input)
            let update = try input.decode(JobUpdate.self), id = update.job.id
            guard (1...32).contains(id.utf8.count), id.allSatisfy(\.isHexDigit) else {
                throw CommandFailure(EINVAL, "'\(Text.short(id))' is not the id of a job")
            }
            let known = draft.records.job(id)
            guard let job = update.job.merged(into: known) else { return "" }
            if known == nil, !draft.makeRoomForJob() {
                throw CommandFailure(ENOSPC, "\(JobRecord.runningLimit) jobs are running: wait for some to end")
            }
            draft.set(job)
            guard let entry = update.entry, known == nil || !job.isRunning else { return "" }
            return log(entry, in: &draft, view)
        }
    }

    private static func requireSize(of input: CommandInput) throws(CommandFailure) {
        guard input.bytes.count > MonitorBounds.auditInput else { return }
        throw CommandFailure(
            EMSGSIZE, "the input has \(input.bytes.count) bytes, the limit is \(MonitorBounds.auditInput)")
    }

    private static func log(_ entry: AuditEntry, in draft: inout MapDraft, _ view: ClusterView) -> CommandResult {
        let cut = AuditText.cut
        var line = LogLine(
            seconds: view.wallSeconds, monitor: view.identity.name, level: entry.isFailure ? .warning : .info,
            text: "from='\(cut(entry.address))' user='\(cut(entry.user))' entity='\(cut(entry.entity))' "
                + "cmd='\(cut(entry.command))': \(cut(entry.outcome))")
        line.user = cut(entry.user)
        line.pool = entry.pool.flatMap { draft.map.pool(named: $0)?.id }
        line.namespace = entry.namespace.flatMap { $0.isEmpty ? nil : Name(cut($0.text)) }
        draft.audit(line, by: AuditShare(key: entry.entity, sender: "user " + entry.user, isDestructive: false))
        return CommandResult(line.text)
    }
}
