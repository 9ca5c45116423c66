import ClusterMap
import Glibc
import Protocol
import Wire

/// Why a command is refused: an errno, and a line that names the item, the limit and what to do.
package struct CommandFailure: Error {
    package var errno: Int32
    package var message: String
    /// The output that scripts get although the command is refused.
    var reply: CephReport?
    /// True if the command only has to wait, and is evaluated again in the next epoch.
    var isLater = false
    /// The argument that the request lacks. The table then writes the message, because it knows the command's words.
    package var missingArgument: String?

    package init(_ errno: Int32, _ message: String, reply: CephReport? = nil) {
        self.errno = errno
        self.message = message
        self.reply = reply
    }

    static let later: CommandFailure = {
        var failure = CommandFailure(EAGAIN, "")
        failure.isLater = true
        return failure
    }()

    /// The refusal of a request in which this argument is missing or empty.
    static func missing(_ argument: String) -> CommandFailure {
        var failure = CommandFailure(EINVAL, "")
        failure.missingArgument = argument
        return failure
    }
}

/// The result of a successful command. A string literal is a result with only a message.
package struct CommandResult: ExpressibleByStringInterpolation {
    var message: String
    var output: Bytes

    init(_ message: String = "", output: Bytes = .empty) { (self.message, self.output) = (message, output) }
    init(_ report: some Report, message: String = "") { self.init(message, output: report.json()) }
    package init(stringLiteral message: String) { self.init(message) }
}

/// The command handlers, by their words.
package enum CommandTable {
    /// Who answers a command.
    package enum Function: Sendable {
        case read(any QueryHandler.Type)
        case change(any ChangeHandler.Type)
        case metadataServer
    }

    private static let handlers: [String: any CommandHandler.Type] = {
        let others = [ClusterCommands.others, MirrorCommands.handlers, OverviewCommands.handlers].joined()
        var handlers = Dictionary(others.map { ($0, $1) }) { $1 }
        for command in ClusterCommands.all + ClusterCommands.ofPeers {
            for words in command.entry.spellings { handlers[words] = command }
        }
        return handlers
    }()

    /// The handlers for Ceph's output formats.
    private static let formats: [String: CephFormat.Handler] = {
        var formats: [String: CephFormat.Handler] = [:]
        for entry in ClusterCommands.all.map({ $0.entry }) {
            guard let handler = entry.script?.handler else { continue }
            for words in entry.spellings + [entry.wireCommand] { formats[words] = handler }
        }
        return formats
    }()

    /// See `CommandHandler.needsCounts`.
    package static func needsCounts(_ words: [String]) -> Bool {
        switch find(words) {
        case .read(let query): query.needsCounts
        case .change(let change): change.needsCounts
        case .metadataServer, nil: false
        }
    }

    /// The handler for these words; `pool …` is short for `osd pool …`.
    package static func find(_ words: [String]) -> Function? {
        handlers[fullCommand(words)]?.function
    }

    /// See `CommandHandler.hasPlan`.
    package static func hasPlan(_ words: [String]) -> Bool { handlers[fullCommand(words)]?.hasPlan == true }

    /// Whether a metadata server makes the plan. Its `PlannedResult` becomes the input of the queued command.
    package static func isPlannedByServer(_ words: [String]) -> Bool {
        if case .metadataServer = find(words) { hasPlan(words) } else { words == SubvolumeKeyCommands.removeCommand }
    }

    /// The request without `PlanRequest.word`. Throws if that precedes a command that has no plan.
    package static func unwrap(_ request: CommandRequest) throws(CommandFailure) -> CommandRequest {
        guard request.words.first == PlanRequest.word else { return request }
        var inner = request
        inner.words.removeFirst()
        guard hasPlan(inner.words) else {
            throw CommandFailure(EINVAL, "'\(Text.short(fullCommand(inner.words)))' is not a change with a plan")
        }
        return inner
    }

    /// The full words under which a handler is registered.
    package static func fullCommand(_ words: [String]) -> String {
        (words.first == "pool" ? "osd " : "") + words.joined(separator: " ")
    }

    package static func unknown(_ request: CommandRequest) -> CommandReply {
        let words = Text.short(request.words.joined(separator: " "))
        return CommandReply(
            number: request.number, errno: EINVAL, message: "the monitor knows no command '\(words)'")
    }

    /// Executes a query.
    package static func read(_ request: CommandRequest, _ query: any QueryHandler.Type, _ view: ClusterView)
        -> CommandReply
    {
        do throws(CommandFailure) {
            if try Caller(request).form != nil, let handler = formats[fullCommand(request.words)] {
                return reply(request, CommandResult(try handler(view, request)))
            }
            return reply(request, try query.init(request).answer(view))
        } catch {
            return reply(request, error)
        }
    }

    /// Executes a queued command on the draft. Nil if it must wait for the next epoch.
    package static func change(_ request: CommandRequest, _ draft: inout MapDraft, context view: ClusterView)
        -> CommandOutcome?
    {
        do throws(CommandFailure) {
            let run = try CommandRun(request, on: draft, view)
            draft = run.draft
            return CommandOutcome(reply(request, run.result), plan: run.plan)
        } catch {
            return error.isLater ? nil : CommandOutcome(reply(request, error))
        }
    }

    package static func reply(_ request: CommandRequest, _ failure: CommandFailure) -> CommandReply {
        let missing = failure.missingArgument.map {
            "'\(request.words.joined(separator: " "))' needs the argument '\($0)'"
        }
        return CommandReply(
            number: request.number, errno: failure.errno, message: Text.truncated(missing ?? failure.message),
            output: failure.reply?.json() ?? .empty)
    }

    private static func reply(_ request: CommandRequest, _ result: CommandResult) -> CommandReply {
        guard result.output.count <= MonitorLimits.output else {
            let message = "the answer has \(result.output.count) bytes, the limit is \(MonitorLimits.output)"
            return CommandReply(number: request.number, errno: EMSGSIZE, message: message)
        }
        let message = Text.truncated(result.message)
        return CommandReply(number: request.number, errno: 0, message: message, output: result.output)
    }
}
