import CommandSupport
import Glibc

/// The name of a command, with its subcommands. This finds the command among the arguments before its options are
/// parsed.
package struct CommandName {
    /// The command's name, followed by its aliases. The root has no name if the program was invoked under the name of a
    /// command.
    package var names: [String]
    /// The subcommands. They are computed lazily, because the whole tree is large.
    package var below: () -> [CommandName]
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
                if !Self.switches.contains(argument), !argument.contains("="), let value = rest.popFirst() {
                    options.append(value)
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

    /// Options without a value. All others consume the next word if they come before a command.
    static let switches: Set<String> = [
        "--all", "--bulk", "--without-check", "--by-blocks", "--show-shadow",
        "--yes-i-really-really-mean-it-not-faking", "--allow-remote",
        "--allow-shrink", "--descendants", "--dry-run", "--exact", "--exclusive",
        "--experimental-dump-help", "--flatten", "--force", "--help", "--ignore-quiesce-error", "--image-shared",
        "--long", "--merge-snapshots", "--new-format", "--no-cleanup", "--no-mon", "--no-progress", "--only-exports",
        "--prepare", "--pretty-format", "--quick", "--quiesce", "--read-only", "--recursive", "--setup", "--shared",
        "--include-all", "--show-cookie", "--skip-quiesce", "--sticky", "--undo",
        "--full", "--no-read-only", "--remove", "--skip-damaged", "--verbose",
        "--encrypt", "--no-encrypt", "--services", "--start-services", "--wipe",
        "--namespace-isolated", "--namespace_isolated", "--no-mds", "--no-shrink", "--no_shrink", "--repair",
        "--data-objects", "--retain-snapshots", "--retain_snapshots",
        "--thick-provision", "--tls-verify-peer", "--version", "--wait", "--wait-for-space", "--off",
        "--whole-object", "--yes-i-really-mean-it", "--allow-existing-id", "--allow_existing_id", "--inherit-policies",
        "--no-snapshots", "--generate", "--replace",
        "--yes-i-really-really-mean-it", "-R", "-a", "-h", "-l",
    ]

    /// Commands that must not be suggested after a typing error.
    private static let destructiveCommands: Set<String> = [
        "balance", "break", "delete", "destroy", "down", "drain", "lost", "mark-unfound-lost", "move", "out", "purge",
        "remove",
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
