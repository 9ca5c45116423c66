import ClusterMap
import Protocol
import Wire

/// What the audit log says about a command that has changed something. Secrets are never logged.
struct AuditedCommand {
    private let request: CommandRequest
    private let command: String

    /// Nil for changes that programs make automatically.
    init?(_ request: CommandRequest) {
        (self.request, command) = (request, CommandTable.fullCommand(request.words))
        if command.hasPrefix("osd pool selfmanaged-snap ") { return nil }
    }

    func text(by peer: MonitorPeer, _ reply: CommandReply) -> String {
        let hasKey = command.hasPrefix("auth ") || command == "osd new"
        let hasValue = command.hasPrefix("config-key ")
        let arguments = request.arguments.sorted { $0.key < $1.key }
            .filter {
                !(hasKey && $0.key == "key") && !(hasValue && $0.key == "val") && $0.key != Caller.argument
                    && !$0.value.isEmpty
            }
            .map { " \(Text.short($0.key))=\(Text.short($0.value))" }.joined()
        let entity = peer.authenticatedPeer.map { " entity='\($0.entity)'" } ?? ""
        let output = reply.message.isEmpty ? "finished" : Text.short(reply.message)
        return "from='\(Text.short(peer.name))'\(entity) cmd='\(command)\(arguments)': \(output)"
    }

    /// The pool whose users may see the line.
    func pool(in map: OSDMap) -> PoolID? {
        guard map.supports(.dashboard), command.hasPrefix("osd pool ") else { return nil }
        return try? PoolReference(request).existing(in: map).id
    }
}
