import ArgumentParser
import CommandSupport
import Commands
import Daemons
@preconcurrency import Glibc
import ImageCommands
import Monitor
import Wire

/// Parses the command line and runs the command. Errors become one line on standard error and an exit status.
package enum Program {
    /// Must be called on the main thread, before any other thread exists.
    package static func prepareProcess() {
        let arguments = CommandLine.arguments
        let keepsDevices = zip(arguments, arguments.dropFirst()).contains { $0 == ("device", "keep") }
        if keepsDevices || DaemonCommandLine(arguments)?.servesDisks == true { MemoryProtection.begin() }
    }

    /// Runs the command that this process was started for.
    package static func run() async -> Never {
        // Without root, Dispatch cannot raise the priority of its threads, and would log that to the system log.
        setenv("LIBDISPATCH_LOG", "NO", 0)
        var calling = Invocation()
        do {
            let typed = try TypedArguments.read()
            let program = ProgramName(path: typed.first)
            // If the next line fails, the error must have the format of this program.
            calling = Invocation(program)
            var arguments = Array(typed.dropFirst())
            calling = try Invocation(
                program, environment: { getenv($0).map { String(cString: $0) } }, arguments: &arguments)
            arguments = OutputFormat.splitAttachedValues(in: arguments)
            if program == .ceph { arguments = CephArguments.normal(arguments) }
            if program == .rados, arguments.isEmpty {
                throw CommandError(errno: 1, "-h or --help for usage", isUsage: true)
            }
            try await Invocation.$current.withValue(calling) { [arguments] in
                if program == .ceph, CephArguments.hasNoCommand(arguments), isatty(STDIN_FILENO) == 0 {
                    try await runLines(with: arguments, of: typed.first)
                } else {
                    try await run(arguments, of: typed.first)
                }
            }
        } catch {
            // The parser also reports requests for help and for the version as errors.
            if !(error is CommandError), NacreCommand.exitCode(for: error).isSuccess {
                NacreCommand.exit(withError: error)
            }
            fail(commandError(error), calling.program)
        }
        Terminal.exit(0)
    }

    private static func commandError(_ error: any Error) -> CommandError {
        if let error = error as? CommandError { return error }
        // The parser lists the valid values of an option, one per line.
        let lines = NacreCommand.message(for: error).split(whereSeparator: \.isNewline)
        let values = lines.filter { $0.hasPrefix("  - ") }.map { $0.dropFirst(4) }
        let text =
            lines.filter { !$0.hasPrefix("  - ") }.joined(separator: "\n")
            + (values.isEmpty ? "" : " " + values.joined(separator: ", "))
        // In Ceph's programs, the command itself reports missing arguments. All other errors are usage errors.
        return CommandError(errno: EINVAL, text, isUsage: !text.hasPrefix("Missing expected"))
    }

    /// Runs each line of standard input as a command, as `ceph` does without arguments. Continues after a line that
    /// fails, and ends with the error of the last such line.
    private static func runLines(with options: [String], of path: String?) async throws {
        var last: CommandError?
        while let line = readLine() {
            do {
                let arguments = CephArguments.normal(
                    OutputFormat.splitAttachedValues(in: try CephArguments.split(line)))
                if arguments.isEmpty { continue }
                if ["quit", "exit", "q"].contains(arguments[0]) { break }
                try await run(options + arguments, of: path)
            } catch {
                if let last { Terminal.printError(ProgramName.ceph.line(last)) }
                last = commandError(error)
            }
        }
        if let last { throw last }
    }

    /// The root of all commands.
    package static let root: any ParsableCommand.Type = NacreCommand.self

    /// Runs one command of `nacre`, and returns its error.
    package static func run(_ arguments: [String]) async -> CommandError? {
        do { try await run(arguments, of: nil) } catch { return commandError(error) }
        return nil
    }

    private static func run(_ typed: [String], of path: String?) async throws {
        var arguments = typed
        let program = Invocation.current.program
        if program.isOfCeph, ["--version", "-v"].contains(arguments.first) {
            return Terminal.show(program.version(of: Release.name) + "\n")
        }
        let settings = try CephSettings(from: &arguments)
        try await CephSettings.$current.withValue(settings) { [arguments] in
            var command = try parseCommand(arguments, of: path)
            if var command = command as? any AsyncParsableCommand {
                try await command.run()
            } else {
                try command.run()
            }
        }
    }

    /// The full names of the targets of an `rbd` command; nil for a command that has none.
    package static func targets(of typed: [String], environment: [String: String] = [:]) throws -> [String]? {
        var arguments = typed
        let calling = try Invocation(.rbd, environment: { environment[$0] }, arguments: &arguments)
        return try Invocation.$current.withValue(calling) {
            let settings = try CephSettings(from: &arguments)
            return try CephSettings.$current.withValue(settings) {
                let ordered = try CommandName(CommandTree.rbd).ordered(arguments)
                let (command, rest) = Shortcut.findSubcommand(below: CommandTree.rbd, ordered)
                return try targets(of: try command.parseAsRoot(rest))
            }
        }
    }

    private static func targets(of command: any ParsableCommand) throws -> [String]? {
        var named: [String]?
        // The targets that a command reports take precedence over those of its option groups.
        func inspect(at value: Any) throws {
            if let found = value as? any TargetArguments {
                named = try (named ?? []) + found.targets
            } else {
                for child in Mirror(reflecting: value).children { try inspect(at: child.value) }
            }
        }
        try inspect(at: command)
        return named
    }

    /// The words of every command of `rbd`.
    package static var imageCommands: [String] {
        func commandPaths(_ command: any ParsableCommand.Type, _ arguments: [String]) -> [String] {
            let commands = command.configuration.subcommands
            return commands.isEmpty
                ? [arguments.joined(separator: " ")]
                : commands.flatMap { commandPaths($0, arguments + [$0._commandName]) }
        }
        return commandPaths(CommandTree.rbd, [])
    }

    /// The command that was typed after the program's own name.
    private static func parseCommand(_ typed: [String], of program: String?) throws -> any ParsableCommand {
        var arguments = typed
        // If the program was called by the name of a command, through a link, it is that command.
        let called = program?.split(separator: "/").last.map(String.init)
        if let command = Shortcut.parseCommand(arguments, of: called) { return command }
        var root = CommandName(NacreCommand.self)
        if let called, let command = root.below().first(where: { $0.names[0] == called }) {
            arguments.insert(called, at: 0)
            root = CommandName([]) { [command] }
        }
        arguments = CephArguments.convertToPositional(try root.ordered(arguments))
        return try Shortcut.parseCommand(below: NacreCommand.self, arguments) ?? NacreCommand.parseAsRoot(arguments)
    }

    private static func fail(_ error: CommandError, _ program: ProgramName) -> Never {
        Terminal.printError(program.line(error))
        Terminal.exit(program.status(of: error))
    }
}

/// All commands.
struct NacreCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "nacre",
        abstract: "A distributed block store: replicated images, exported over NBD.",
        discussion: """
            `nacre up --data DIR` runs a whole cluster in one process. `nacre mon`, `nacre osd` and `nacre nbd` run \
            its parts as processes of their own. The other commands ask a running cluster.

            Called by the name of a command, through a link, it is that command: `rbd ls` is `nacre rbd ls`.

            The exit status is 0, or the errno of what went wrong: 2 not found, 16 in use, 17 exists, 22 bad argument, \
            110 no monitor answers. The environment variable NACRE_MON names the monitors when -m does not, or \
            NACRE_CONF a file that does.
            """,
        version: Release.name,
        subcommands: [
            UpCommand.self, MonitorCommand.self, OSDCommand.self, MetadataServerCommand.self, NBDCommand.self,
            DiskCommand.self, ResetCommand.self, KeepConnectionsCommand.self, ReportExitCommand.self,
        ] + CommandTree.commandGroups + [S3Command.self, BackupCommand.self, MirrorCommand.self, CSICommand.self]
            + [DashboardCommand.self] + CommandTree.others)
}
