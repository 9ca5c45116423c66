import ArgumentParser
import BackupCommands
import Reports

/// `nacre backup …`.
struct BackupCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup", abstract: "Back up images to an S3 server or a directory, and restore them.",
        subcommands: BackupSubcommands.all + [Serve.self])

    struct Serve: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "serve", abstract: "Run the schedules of backups.",
            discussion: """
                `nacre up` does this by itself. Several services share the work, and take over from each other. Its key \
                needs mon 'profile backup' and osd 'profile rbd'. Prints `ready backup NAME` when it has connected. \
                SIGTERM or SIGINT stop it cleanly.
                """)
        @OptionGroup var options: ServiceOptions
        func run() async throws { try await options.run(.backup) }
    }
}
