import ArgumentParser
import CommandSupport
import DashboardServer
import MonitorCommands
import MonitorModel
import Reports
import Wire

/// `nacre dashboard token …`.
struct TokenCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "token", abstract: "Manage the tokens with which scripts use the API.",
        subcommands: [Create.self, Remove.self, List.self])

    struct Create: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "create", abstract: "Print a new token. It ends when its key is replaced or removed.")
        @Argument(help: "A name for the token, which the audit log shows.") var token: String
        @Argument(help: "The key whose rights it has. Default: client.TOKEN.") var entity: String?
        @Option(help: ArgumentHelp("Its lifetime, such as 12h, 90d or 52w. Default: no end.", valueName: "time"))
        var expires: String?
        @OptionGroup var clientOptions: ClientOptions

        private struct NewToken: Report {
            let name: String
            let token: String
        }

        func run() async throws {
            let (secret, arguments) = (TokenSecret(), ["name": token, "entity": entity, "expires": expires])
            try await clientOptions.withAdministration {
                try await $0.send(
                    "dashboard token create", arguments.compactMapValues(\.self), input: Bytes(secret.hash))
                clientOptions.output.show(NewToken(name: token, token: secret.text), plain: \.token)
            }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "rm", abstract: "End a token at once. Its key stays.", aliases: ["remove"])
        @Argument(help: "Its name.") var token: String
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            try await clientOptions.withAdministration {
                $0.output.printMessage(try await $0.sendChange("dashboard token rm", ["name": token]))
            }
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "ls", abstract: "List the tokens. Those of users are called USER/NAME.", aliases: ["list"])
        @OptionGroup var clientOptions: ClientOptions

        func run() async throws {
            try await clientOptions.withAdministration { administration in
                let tokens: [DashboardToken] = try await administration.report("dashboard token ls")
                clientOptions.output.show(tokens) { tokens in
                    TextFormat.table(
                        [("NAME", .left), ("KEY", .left), ("CREATED", .left), ("EXPIRES", .left)],
                        tokens.map {
                            [$0.name, $0.entity, TextFormat.time($0.created), TextFormat.time($0.expires ?? 0)]
                        })
                }
            }
        }
    }
}
