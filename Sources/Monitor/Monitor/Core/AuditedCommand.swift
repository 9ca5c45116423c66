import ClusterMap
import Protocol
import Wire

/// What the audit log says about a command that has succeeded. Secrets are never logged.
struct AuditedCommand {
    private let request: CommandRequest
    private let command: String
    private let peer: MonitorPeer
    private let monitor: String
    private let seconds: UInt64

    init(_ request: CommandRequest, by peer: MonitorPeer, at monitor: String, seconds: UInt64) {
        (self.request, command, self.peer) = (request, CommandTable.fullCommand(request.words), peer)
        (self.monitor, self.seconds) = (monitor, seconds)
    }

    /// Writes the line, if the command needs one. Returns what also belongs into the daemon's log, which keeps it when
    /// the channel has dropped it.
    func log(_ outcome: CommandOutcome, hasChanged: Bool, in draft: inout MapDraft) -> String? {
        guard outcome.reply.errno == 0 else { return nil }
        // These commands have written their lines.
        if [AuditEntry.words, JobUpdate.words].contains(request.words) {
            return outcome.reply.message.isEmpty ? nil : outcome.reply.message
        }
        if command == AuditedStep.command { return (try? AuditedStep(json: request.input)).map { log($0, in: &draft) } }
        let plan = outcome.plan.flatMap { $0.losses.isEmpty ? nil : $0 }
        // Programs make these changes automatically.
        guard hasChanged || plan != nil, !request.isReport, !command.hasPrefix("osd pool selfmanaged-snap ") else {
            return nil
        }
        let message = outcome.reply.message.split(separator: "\n").filter { !$0.hasPrefix("warning: ") }
        let result = plan?.summary ?? (message.isEmpty ? "finished" : Text.short(message.joined(separator: " ")))
        var line = makeLine(command + arguments, result)
        if draft.map.supports(.dashboard), command.hasPrefix("osd pool ") {
            line.pool = try? PoolReference(request).existing(in: draft.map).id
        }
        draft.audit(line, by: share(isDestructive: plan != nil))
        return plan == nil ? nil : line.text
    }

    /// Nothing in a step can be trusted, so it only follows the fields that the monitor knows itself.
    private func log(_ step: AuditedStep, in draft: inout MapDraft) -> String {
        let failure = step.failure.map { "failed: \(AuditText.cause(of: AuditText.cut($0))): " } ?? ""
        var line = makeLine(command, String(failure.unicodeScalars.prefix(MonitorBounds.line / 4)) + step.plan)
        if step.failure != nil { line.level = .warning }
        // The users of a pool see its lines. So strangers cannot add any, and an error may name other pools.
        if step.failure == nil, let pool = step.pool.flatMap({ draft.map.pool(named: $0) }) {
            let rights = peer.authenticatedPeer.map { draft.records.capabilities(of: $0) }
            if rights?.rights(in: pool.name, for: pool.application).mayWriteAnyObject != false { line.pool = pool.id }
        }
        draft.audit(line, by: share(isDestructive: true))
        return line.text
    }

    private func share(isDestructive: Bool) -> AuditShare {
        AuditShare(key: peer.authenticatedPeer?.entity ?? "", sender: peer.host ?? "", isDestructive: isDestructive)
    }

    private func makeLine(_ command: String, _ result: String) -> LogLine {
        let fields = [("from", peer.name), ("host", peer.host), ("entity", peer.authenticatedPeer?.entity)]
            .compactMap { (name: String, value: String?) in value.map { "\(name)='\(AuditText.field($0))' " } }
        let text = fields.joined() + "cmd='\(command.prefix(MonitorBounds.line / 4))': \(AuditText.cut(result))"
        return LogLine(seconds: seconds, monitor: monitor, level: .info, text: text)
    }

    private var arguments: String {
        var hidden = [Caller.argument, PlanRequest.digestArgument]
        if command.hasPrefix("auth ") || command == "osd new" { hidden.append("key") }
        if command.hasPrefix("config-key ") { hidden.append("val") }
        return request.arguments.sorted { $0.key < $1.key }.filter { !hidden.contains($0.key) && !$0.value.isEmpty }
            .map { " \(Text.short($0.key))=\(Text.short($0.value))" }.joined()
    }
}
