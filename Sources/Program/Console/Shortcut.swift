import ArgumentParser
import Commands

/// Finds a command that was typed in its exact form. This avoids the parser, which would build a tree of all commands
/// each time. That takes longer than most commands.
enum Shortcut {
    /// Families whose commands are not answered by monitors. To find these in the whole tree, every command would have
    /// to be examined.
    private static let families: [any ParsableCommand.Type] = [CommandTree.rbd, CommandTree.rados]

    /// The command for these arguments of a program with this name. Nil if something must be explained, such as help,
    /// or if the command is elsewhere.
    static func command(_ arguments: [String], of program: String?) -> (any ParsableCommand)? {
        func family(_ name: String?) -> (any ParsableCommand.Type)? { families.first { $0._commandName == name } }
        let called = family(program)
        guard let family = called ?? family(arguments.first),
            let ordered = try? CommandName(family).ordered(Array(arguments.dropFirst(called == nil ? 1 : 0)))
        else { return nil }
        return command(below: family, ordered)
    }

    /// The command below another one, if the arguments begin with its words.
    static func command(below family: any ParsableCommand.Type, _ arguments: [String]) -> (any ParsableCommand)? {
        let (command, rest) = find(below: family, arguments)
        // A request for help returns another command.
        guard command.configuration.subcommands.isEmpty, let parsed = try? command.parseAsRoot(rest),
            type(of: parsed) == command
        else { return nil }
        return parsed
    }

    /// The command that words lead to, and the arguments after these words.
    static func find(
        below family: any ParsableCommand.Type, _ arguments: [String]
    ) -> (command: any ParsableCommand.Type, rest: [String]) {
        var (command, rest) = (family, arguments[...])
        while let word = rest.first,
            let next = command.configuration.subcommands.first(where: { $0._commandName == word })
        {
            command = next
            rest.removeFirst()
        }
        return (command, Array(rest))
    }
}
