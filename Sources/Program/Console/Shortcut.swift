import ArgumentParser
import Commands

/// Finds a command that was typed in its exact form. This bypasses the parser's tree of all commands, which takes
/// longer to build than most commands take to run.
enum Shortcut {
    /// The command groups that monitors do not handle. Finding them in the whole tree would examine every command.
    private static let commandGroups: [any ParsableCommand.Type] = [CommandTree.rbd, CommandTree.rados]

    /// Parses the arguments of the program with this name. Nil if the full parser is needed: for help, for errors, or
    /// for other command groups.
    static func parseCommand(_ arguments: [String], of program: String?) -> (any ParsableCommand)? {
        func commandGroup(_ name: String?) -> (any ParsableCommand.Type)? {
            commandGroups.first { $0._commandName == name }
        }
        let called = commandGroup(program)
        guard let commandGroup = called ?? commandGroup(arguments.first),
            let ordered = try? CommandName(commandGroup).ordered(Array(arguments.dropFirst(called == nil ? 1 : 0)))
        else { return nil }
        return parseCommand(below: commandGroup, ordered)
    }

    /// Parses the subcommand of `group` that the arguments begin with.
    static func parseCommand(below group: any ParsableCommand.Type, _ arguments: [String]) -> (any ParsableCommand)? {
        let (command, rest) = findSubcommand(below: group, arguments)
        // A request for help returns another command.
        guard command.configuration.subcommands.isEmpty, let parsed = try? command.parseAsRoot(rest),
            type(of: parsed) == command
        else { return nil }
        return parsed
    }

    /// The subcommand that the leading words name, and the remaining arguments.
    static func findSubcommand(
        below group: any ParsableCommand.Type, _ arguments: [String]
    ) -> (command: any ParsableCommand.Type, rest: [String]) {
        var (command, rest) = (group, arguments[...])
        while let argument = rest.first,
            let next = command.configuration.subcommands.first(where: { $0._commandName == argument })
        {
            command = next
            rest.removeFirst()
        }
        return (command, Array(rest))
    }
}
