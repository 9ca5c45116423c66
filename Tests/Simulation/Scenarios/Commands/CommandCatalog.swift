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

    package init() throws {
        struct Dump: Decodable { var command: Node }
        all = try JSONDecoder().decode(Dump.self, from: Data(Program.root._dumpHelp().utf8)).command.commands(below: [])
        covered = all.filter { command in !Self.exclusions.keys.contains { command.name.beginsWithWords($0) } }
    }

    private static let (daemon, files, devices) = ("runs a daemon", "needs files", "needs the host's devices")
    private static let (endless, fileSystem) = ("runs until it is interrupted", "needs a metadata server")
    private static let unexplained = "writes bytes that no history explains"

    /// The commands and groups that the administrator leaves out, each with the reason.
    package static let exclusions: [String: String] = [
        "up": daemon, "mon run": daemon, "osd run": daemon, "mds run": daemon, "nbd": daemon,
        "keep-connections": daemon,
        "mirror": daemon, "csi": daemon, "dashboard": daemon, "s3": "needs a gateway for S3",
        "crushtool": files, "osd store": files, "osd setcrushmap": files, "osd getmap": files, "osd getcrushmap": files,
        "auth import": files, "auth enable": files, "disk key import": files, "webhook set": files, "backup": files,
        "rbd import": files, "rbd import-diff": files, "rbd export": files, "rbd export-diff": files,
        "rbd merge-diff": files, "rbd mirror": "needs a second cluster",
        "disk add": devices, "disk check": devices, "disk eject": devices, "disk open": devices,
        "disk replace": devices,
        "disk rm": devices, "disk scan": devices, "rbd device": devices, "rbd map": devices, "rbd unmap": devices,
        "rbd showmapped": devices, "reset": devices, "upgrade": "needs the host's services",
        "turn run": "runs another program",
        "watch": endless, "top": endless, "rbd watch": endless, "rbd perf image iotop": endless,
        "fs": fileSystem, "rados": "changes objects behind the back of their images",
        "rbd bench": unexplained, "rbd bench-write": unexplained,
    ]
}

extension String {
    /// True if it is these words, or begins with them.
    package func beginsWithWords(_ words: String) -> Bool { self == words || hasPrefix(words + " ") }
}
