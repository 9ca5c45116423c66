import Protocol
import Wire

/// Lets an OSD follow only the newest generation of monitors that it has ever met. A state machine without I/O.
///
/// The OSD sends `query` first on each session with a monitor, so the answer comes before any map or ticket.
package struct GenerationFilter {
    package enum Verdict: Equatable {
        /// Hand the message to the monitor client.
        case pass
        case drop
        /// The monitors were rebuilt. Store this generation durably before the next message.
        case follow(MonitorGeneration)
        /// Leave this monitor, because that generation has replaced it.
        case refuse(replacedBy: MonitorGeneration)
    }

    /// The monitor client counts its own commands from 1.
    package static let query = CommandRequest(
        number: .max, words: MonitorGeneration.command.split(separator: " ").map(String.init))

    package private(set) var generation: MonitorGeneration?
    /// The session whose monitor has shown that it belongs to `generation`.
    private var confirmed: SessionID?

    package init(_ generation: MonitorGeneration?) { self.generation = generation }

    /// A connection with a monitor has been opened. Another process may answer at the same address now.
    package mutating func opened(resumed: Bool) { if !resumed { confirmed = nil } }

    package mutating func check(_ message: MonitorMessage, from session: SessionID) -> Verdict {
        if case .noQuorum = message { return .pass }
        guard case .commandReply(let reply) = message, reply.number == Self.query.number else {
            return generation == nil || confirmed == session ? .pass : .drop
        }
        // Monitors of earlier releases do not know the command.
        let theirs = reply.errno == 0 ? try? MonitorGeneration(decoding: reply.output) : nil
        if let generation, theirs != generation, (theirs?.epoch ?? .none) <= generation.epoch {
            confirmed = nil
            return .refuse(replacedBy: generation)
        }
        confirmed = session
        guard let theirs, theirs != generation else { return .drop }
        generation = theirs
        return .follow(theirs)
    }
}
