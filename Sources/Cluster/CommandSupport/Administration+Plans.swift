import Glibc
import Protocol
import Reports
import Wire

extension Administration {
    /// What a command of the monitors would do. Throws the refusal that the command would get.
    package func plan(
        of command: String, _ arguments: [String: String] = [:], input: Bytes = .empty
    ) async throws(CommandError) -> Plan {
        let words = command.split(separator: " ").map(String.init)
        let reply = try await asking(PlanRequest(isDryRun: true)).monitor.send(words, arguments, input)
        guard reply.errno == 0 else { throw CommandError(errno: reply.errno, reply.message) }
        return try Self.read(reply)
    }

    /// Sends only changes, each of which fails with ESTALE unless its plan has this digest. Nil expects nothing.
    package func expecting(_ digest: String?) -> Administration { asking(PlanRequest(digest: digest)) }

    /// Sends every command with this request.
    package func asking(_ request: PlanRequest) -> Administration {
        request.isEmpty ? self : Administration(monitor: PlanTransport(base: monitor, request: request), output: output)
    }
}

private struct PlanTransport: CommandTransport {
    let base: any CommandTransport
    let request: PlanRequest

    func send(_ command: [String], _ arguments: [String: String], _ input: Bytes) async throws(CommandError)
        -> CommandReply
    {
        let reply = try await base.send([PlanRequest.word] + command, request.adding(to: arguments), input)
        guard reply.errno == EINVAL, reply.message.contains("knows no command '\(PlanRequest.word) ") else {
            return reply
        }
        let feature = ClusterFeature.plans
        throw CommandError(
            errno: EOPNOTSUPP,
            "nothing was changed: \(feature.rawValue) needs \(feature.level.release), so upgrade all daemons first")
    }
}
