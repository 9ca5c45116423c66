import ArgumentParser
import CommandSupport
import Glibc
import MonitorCommands
import Reports

/// Adapts a monitor command to the argument parser.
struct MonitorCommandAdapter<Command: ClusterCommand>: AsyncParsableCommand {
    static var configuration: CommandConfiguration {
        let entry = Command.entry
        return CommandConfiguration(
            commandName: entry.name, abstract: entry.help, discussion: entry.discussion, shouldDisplay: entry.isShown,
            subcommands: ClusterCommands.subcommands(entry.words), aliases: entry.aliases)
    }

    @OptionGroup var command: Command
    @Option(
        name: [.short, .customLong("in-file")],
        help: ArgumentHelp(
            Command.inputKind.map { "\($0.first?.uppercased() ?? "")\($0.dropFirst()); - for standard input." } ?? "",
            valueName: "file", visibility: Command.inputKind == nil ? .private : .default))
    var input: String?
    @Option(
        name: [.short, .customLong("out-file"), .customLong("out")],
        help: ArgumentHelp("The file for the answer. Default: standard output.", valueName: "file"))
    var output: String?
    @OptionGroup var clientOptions: ClientOptions

    /// Errors that can be found without a cluster are reported before connecting.
    func validate() throws { _ = try command.arguments }

    func run() async throws { try await run(PlanRequest()) }

    func run(_ plan: PlanRequest) async throws {
        let files = CommandFiles(input: input, output: output)
        try await clientOptions.withAdministration { administration in
            // A long command reports its progress, and is then sent again.
            while true {
                do throws(CommandError) { return try await administration.run(command, files: files, plan: plan) } catch
                {
                    guard error.errno == EINPROGRESS else { throw error }
                    Terminal.printError(error.description + "\n")
                }
            }
        }
    }
}

/// Adapts a monitor command that has a plan.
struct PlannedCommandAdapter<Command: ClusterCommand>: AsyncParsableCommand {
    static var configuration: CommandConfiguration { MonitorCommandAdapter<Command>.configuration }

    @OptionGroup var adapter: MonitorCommandAdapter<Command>
    @OptionGroup var planOptions: PlanOptions

    func run() async throws {
        try await adapter.run(PlanRequest(isDryRun: planOptions.dryRun, digest: planOptions.expectedDigest))
    }
}

extension ClusterCommands {
    /// The commands by the words before their last one. Each start of the program asks for dozens of groups.
    private static let byGroup = Dictionary(grouping: all) { $0.entry.group }

    /// The direct subcommands of `group`.
    package static func subcommands(_ group: String) -> [any ParsableCommand.Type] {
        func adapter<Command: ClusterCommand>(_ command: Command.Type) -> any ParsableCommand.Type {
            Command.hasPlan ? PlannedCommandAdapter<Command>.self : MonitorCommandAdapter<Command>.self
        }
        return byGroup[group, default: []].map { adapter($0) }
    }
}
