import ArgumentParser
import Console
import Foundation

/// The commands of `nacre`, as its parser describes them.
package struct CommandCatalog {
    package struct Argument: Decodable {
        enum Kind: String, Decodable { case positional, option, flag }
        struct Name: Decodable { var name: String }

        var kind: Kind
        var isOptional: Bool
        var shouldDisplay: Bool
        var valueName: String?
        var preferredName: Name?
        var allValues: [String]?

        package var name: String { (kind == .positional ? valueName : preferredName?.name) ?? "" }
    }

    package struct Command {
        /// Such as `rbd snap create`.
        package var name: String
        package var arguments: [Argument]
    }

    private struct Node: Decodable {
        var commandName: String
        var subcommands: [Node]?
        var arguments: [Argument]?

        func commands(below words: [String]) -> [Command] {
            let below = (subcommands ?? []).filter { $0.commandName != "help" }
            guard below.isEmpty else { return below.flatMap { $0.commands(below: words + [$0.commandName]) } }
            return [Command(name: words.joined(separator: " "), arguments: arguments ?? [])]
        }
    }

    package let all: [Command]
    /// Those that the administrator draws from.
    package let covered: [Command]
    /// The commands and groups that it leaves out.
    package let exclusions: [String]

    package init() throws {
        struct Dump: Decodable { var command: Node }
        all = try JSONDecoder().decode(Dump.self, from: Data(Program.root._dumpHelp().utf8)).command.commands(below: [])
        let list = URL(filePath: #filePath).appending(path: "../../../excluded-commands.txt").standardized
        let lines = try String(contentsOf: list, encoding: .utf8).split(separator: "\n").filter { !$0.hasPrefix("#") }
        let excluded = lines.map { String($0.prefix { $0 != ":" }) }
        (exclusions, covered) = (
            excluded, all.filter { command in !excluded.contains(where: command.name.beginsWithWords) }
        )
    }
}

extension String {
    /// True if it is these words, or begins with them.
    package func beginsWithWords(_ words: String) -> Bool { self == words || hasPrefix(words + " ") }
}
