import Glibc
import Protocol
import Reports
import Wire

/// Answers an administrator's commands.
package protocol CommandTransport: Sendable {
    /// Returns the monitor's reply, even if it reports a failure. Throws when no reply arrives.
    func send(_ command: [String], _ arguments: [String: String], _ input: Bytes) async throws(CommandError)
        -> CommandReply
}

/// Sends administrators' commands to the monitors, and shows the replies.
package struct Administration: Sendable {
    /// Receives the commands.
    package let monitor: any CommandTransport
    package let output: Output

    /// Sends commands to `monitor`, and prints the results to `output`.
    package init(monitor: any CommandTransport, output: Output) {
        self.monitor = monitor
        self.output = output
    }

    /// Sends a read-only command, and returns the monitor's report.
    package func report<Reply: Report>(
        _ command: String, _ arguments: [String: String] = [:]
    ) async throws(CommandError) -> Reply {
        try Self.read(try await fetchReply(command, arguments))
    }

    /// Sends a command that changes something, and returns the monitor's message.
    package func sendChange(_ command: String, _ arguments: [String: String] = [:]) async throws(CommandError) -> String
    {
        try await fetchReply(command, arguments).message
    }

    /// Sends a command with a file.
    package func send(_ command: String, _ arguments: [String: String], input: Bytes) async throws(CommandError) {
        _ = try await fetchReply(command, arguments, input)
    }

    /// Decodes the report in a reply.
    package static func read<Reply: Report>(_ reply: CommandReply) throws(CommandError) -> Reply {
        do throws(WireError) { return try Reply(json: reply.output) } catch {
            throw CommandError(errno: EPROTO, "\(error): are this program and the monitor of the same version?")
        }
    }

    private func fetchReply(
        _ command: String, _ arguments: [String: String], _ input: Bytes = .empty
    ) async throws(CommandError) -> CommandReply {
        let reply = try await monitor.send(command.split(separator: " ").map(String.init), arguments, input)
        guard reply.errno == 0 else { throw CommandError(errno: reply.errno, reply.message) }
        return reply
    }
}
