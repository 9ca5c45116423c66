import ArgumentParser
import CommandSupport
import DashboardServer
import Glibc
import MonitorModel
import Protocol
import Reports
import Wire

/// `nacre dashboard user …`.
struct UserCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "user", abstract: "Manage who can log in.", subcommands: [Update.self, Remove.self, List.self])

    struct Update: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "set", abstract: "Add a user, or change its password and key. This ends its sessions.")
        @Argument(help: "The name for the login.")
        var login: String
        @Argument(help: "The key whose rights the user has. Default: its current one, or client.LOGIN.")
        var entity: String?
        @Option(
            name: [.short, .customLong("in-file")],
            help: ArgumentHelp("A file with the password; - for standard input. Default: ask.", valueName: "file"))
        var input: String?
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            guard let hash = PasswordHash(of: try PasswordInput.read(from: input)) else {
                throw CommandError(errno: ENOMEM, "there is too little memory to hash the password")
            }
            let arguments = ["name": login, "entity": entity].compactMapValues { $0 }
            try await clientOptions.withCluster { connection in
                let reply = try await connection.send(["dashboard", "user", "set"], arguments, Bytes(hash.text))
                guard reply.errno == 0 else { throw CommandError(errno: reply.errno, reply.message) }
                clientOptions.output.printMessage(reply.message)
            }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rm", abstract: "Remove a user, and end its sessions. Its key stays.", aliases: ["remove"])
        @Argument(help: "The name for the login.")
        var login: String
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            try await clientOptions.withAdministration {
                $0.output.printMessage(try await $0.sendChange("dashboard user rm", ["name": login]))
            }
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "ls", abstract: "List the users, with their keys' capabilities.", aliases: ["list"])
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            try await clientOptions.withDashboard { dashboard in
                clientOptions.output.show(try await dashboard.users()) { users in
                    TextFormat.table(
                        [("NAME", .left), ("KEY", .left), ("MON", .left), ("OSD", .left)],
                        users.map { [$0.name, $0.entity, $0.caps["mon"] ?? "-", $0.caps["osd"] ?? "-"] })
                }
            }
        }
    }
}
