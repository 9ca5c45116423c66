import ArgumentParser
import CommandSupport
import MonitorCommands

/// `nacre auth …`.
struct AuthCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "auth", abstract: "Manage keys and capabilities.",
        discussion: """
            An entity has capabilities for mon, such as `allow r`, `allow rwx` or `profile rbd`, and for osd, such as \
            `allow rwx pool=vms`, `profile rbd pool=vms` or `profile rbd-read-only pool=images`. Commas separate \
            several grants.
            """,
        subcommands: ClusterCommands.subcommands("auth") + [Enable.self, Disable.self])

    struct Enable: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "enable", abstract: "Require a key from all clients and daemons from now on.",
            discussion: """
                Creates the keys of client.admin, of the monitors and of every OSD, and gives them to running OSDs. \
                The administrator's key is written to the file that --keyring names. The default is \
                /etc/nacre/nacre.client.admin.keyring, or the keyring of the service `nacre` on its host.
                """)
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws {
            try await clientOptions.withAdministration {
                try await $0.enableAuthentication(
                    keyring: clientOptions.identity.keyring, cluster: clientOptions.cluster.cluster)
            }
        }
    }

    struct Disable: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "disable", abstract: "Stop requiring keys, in a cluster on one host.")
        @OptionGroup var clientOptions: ClientOptions
        func run() async throws { try await clientOptions.withAdministration { try await $0.disableAuthentication() } }
    }
}
