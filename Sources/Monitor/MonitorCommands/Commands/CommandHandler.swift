/// A command as the monitor gets it: its arguments, and the function that answers it.
package protocol CommandHandler: CommandArguments {
    /// The report that is returned in addition to the message.
    associatedtype Reply: Report = NoReport
    static var function: CommandTable.Function { get }
    /// True if the command reports or judges how much data there is. A new leader then waits for the counts.
    static var needsCounts: Bool { get }
    /// Whether the command takes a `PlanRequest`. All changes do, except the reports of programs.
    static var hasPlan: Bool { get }
}

extension CommandHandler {
    package static var needsCounts: Bool { false }
    package static var hasPlan: Bool { if case .change = function { true } else { false } }
}

/// A query, answered immediately from the committed state.
package protocol QueryHandler: CommandHandler {
    func answer(_ view: ClusterView) throws(CommandFailure) -> CommandResult
}

/// A query that returns a report and no message.
package protocol ReportHandler: QueryHandler {
    associatedtype Reply
    func reply(_ view: ClusterView) throws(CommandFailure) -> Reply
}

/// A change, evaluated in the next epoch.
package protocol ChangeHandler: CommandHandler {
    func apply(to draft: inout MapDraft, _ view: ClusterView) throws(CommandFailure) -> CommandResult
    /// Clauses for a dry run about what the change itself does not show.
    func notes(_ view: ClusterView) -> [String]
}

extension ChangeHandler {
    package func notes(_ view: ClusterView) -> [String] { [] }
}

/// A command whose arguments the monitor decodes as those of `Handler`.
package protocol CommandAlias: CommandHandler where Reply == Handler.Reply {
    associatedtype Handler: CommandHandler
}

/// A command that the active server of the file system `vol_name` executes.
protocol RelayedCommand: ClusterCommand where Reply == CephReport {}

extension QueryHandler { package static var function: CommandTable.Function { .read(Self.self) } }
extension ChangeHandler { package static var function: CommandTable.Function { .change(Self.self) } }
extension CommandAlias { package static var function: CommandTable.Function { Handler.function } }
extension RelayedCommand { static var function: CommandTable.Function { .metadataServer } }

extension ReportHandler {
    package func answer(_ view: ClusterView) throws(CommandFailure) -> CommandResult { CommandResult(try reply(view)) }
}

/// The report of commands that return only a message.
package struct NoReport: ReadableReport {
    package var text: String { "" }
}
