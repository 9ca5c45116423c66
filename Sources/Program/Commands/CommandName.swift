import CommandSupport
import Glibc

/// The name of a command, with its subcommands. This finds the command among the arguments before its options are
/// parsed.
package struct CommandName {
    package enum OptionKind: String { case flag, option }

    /// The command's name, followed by its aliases. The root has no name if the program was invoked under the name of a
    /// command.
    package var names: [String]
    /// The subcommands. They are computed lazily, because the whole tree is large.
    package var below: () -> [CommandName]
    /// The command's own options, by each of their names. They are computed lazily, too.
    package var options: () -> [String: OptionKind] = { [:] }
    /// True if the command also accepts arbitrary words.
    package var takesPositionals = false
    /// True for `pg`: the PG id may come before the action, as with `ceph`.
    package var takesGroupFirst = false

    package init(_ names: [String], below: @escaping () -> [CommandName] = { [] }) {
        self.names = names
        self.below = below
    }

    /// Moves the command's words before its options, which may be typed first as with `rbd` and `ceph`. Throws if a
    /// word is not a command, and suggests the most similar one.
    package func ordered(_ arguments: [String]) throws(CommandError) -> [String] {
        var words: [String] = []
        var options: [String] = []
        var group: [String] = []
        var rest = arguments[...]
        var command = self, choices = below()
        // Scripts may also put `--` before the command.
        if rest.first == "--", choices.contains(where: { $0.names.contains(rest.dropFirst().first ?? "") }) {
            rest.removeFirst()
        }
        while !choices.isEmpty, let argument = rest.first, argument != "--" {
            rest.removeFirst()
            // Some names consist of two words, and the first one alone is also a command.
            let both = "\(argument) \(rest.first ?? "")"
            let longer = choices.first { $0.names.contains(both) }
            if longer != nil { rest.removeFirst() }
            if let selected = longer ?? choices.first(where: { $0.names.contains(argument) }) {
                words.append(selected.names[0])
                (command, choices) = (selected, selected.below())
            } else if argument == "help" {
                return ["help"] + words + rest
            } else if argument.hasPrefix("-") {
                options.append(argument)
                if !argument.contains("="), !rest.isEmpty, command.isSwitch(argument, before: rest) != true {
                    options.append(rest.removeFirst())
                }
            } else if command.takesPositionals {
                return words + options + [argument] + rest
            } else if command.takesGroupFirst, group.isEmpty, argument.first?.isNumber == true, !rest.isEmpty {
                group = [argument]
            } else {
                throw unknownCommandError(words, argument)
            }
        }
        return words + options + group + rest
    }

    /// Whether an option before the command takes no value. The first command that declares the option decides. Reading
    /// a command's options is slow, so the commands whose names follow are asked first. Nil if no command declares it.
    private func isSwitch(_ option: String, before rest: ArraySlice<String>) -> Bool? {
        if let declared = options()[option] { return declared == .flag }
        func position(_ command: CommandName) -> Int { rest.firstIndex(where: command.names.contains) ?? .max }
        for choice in below().sorted(by: { position($0) < position($1) }) {
            if let found = choice.isSwitch(option, before: rest) { return found }
        }
        return nil
    }

    /// Commands that must not be suggested after a typing error.
    private static let destructiveCommands: Set<String> = [
        "balance", "break", "delete", "destroy", "down", "drain", "lost", "mark-unfound-lost", "move", "out", "purge",
        "rebuild", "remove",
        "reweight", "reweight-subtree", "rm", "rollback", "setcrushmap", "truncate", "tunables",
    ]

    private func unknownCommandError(_ parents: [String], _ argument: String) -> CommandError {
        // A typing error must not lead the user to a command that moves or removes data.
        let known = commandPaths(below: []).filter { Self.destructiveCommands.isDisjoint(with: $0) }
        // Compares only the first characters. A word longer than any command is not a typing error, and the time grows
        // with the square of the length.
        let typed = argument.prefix(32)
        func distance(_ other: [String]) -> Int {
            // A command of another group is suggested only if its name is the same, or nearly so.
            (other.last ?? "").difference(from: typed).count + 2 * other.dropLast().difference(from: parents).count
        }
        let nearest = known.min { distance($0) < distance($1) } ?? []
        // Exit as `rbd`, `rados` and `ceph` do for an unknown command.
        let status = parents.first == "rbd" || parents.first == "rados" ? 1 : EINVAL
        func line(_ words: [String]) -> String { words.joined(separator: " ") }
        return CommandError(
            errno: status,
            "unknown command '\(line(parents + [argument]))', the nearest is '\(line(nearest))': see "
                + "`\(line(names + parents + ["--help"]))`", isUsage: true)
    }

    /// The words of every command below this one, each after its parents.
    private func commandPaths(below parents: [String]) -> [[String]] {
        below().flatMap { command in
            let words = parents + [command.names[0]]
            return [words] + command.commandPaths(below: words)
        }
    }
}
