import Monitor
import Protocol
import Wire

extension World {
    /// Sends a command as a new client.
    func run(_ words: String, _ arguments: [String: String] = [:], input: Bytes = .empty) throws -> CommandReply {
        try command(open(.client, incarnation: 9000 + UInt64(sent.count)), 1, words, arguments, input: input)
    }

    /// The lines of a health check; nil if it finds nothing.
    func details(of check: String) throws -> [String]? {
        try HealthReport(json: try run("health").output).checks[check]?.detail.map(\.message)
    }
}
