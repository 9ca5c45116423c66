import ArgumentParser
import Reports
import Wire

/// Reads which options a command declares. The parser reveals their names only in its description of the command.
enum DeclaredOptions {
    /// A command without its subcommands, which the description would include.
    private struct Alone<Command: ParsableArguments>: ParsableArguments {
        @OptionGroup var command: Command
    }

    private struct Description: Report {
        struct Command: Codable { let arguments: [Argument] }
        struct Argument: Codable { let kind: String, names: [Spelling]? }
        struct Spelling: Codable { let kind: String, name: String }

        let command: Command
    }

    /// The flags that the parser adds to every command.
    private static let builtIn: [String: CommandName.OptionKind] = [
        "-h": .flag, "--help": .flag, "--version": .flag, "--experimental-dump-help": .flag,
    ]

    static func of<Command: ParsableCommand>(_ command: Command.Type) -> [String: CommandName.OptionKind] {
        var found = builtIn
        // Most groups of commands have no properties.
        guard MemoryLayout<Command>.size > 0 else { return found }
        for argument in (try? Description(json: Bytes(Alone<Command>._dumpHelp())))?.command.arguments ?? [] {
            for spelling in argument.names ?? [] {
                found[(spelling.kind == "long" ? "--" : "-") + spelling.name] = .init(rawValue: argument.kind)
            }
        }
        return found
    }
}
