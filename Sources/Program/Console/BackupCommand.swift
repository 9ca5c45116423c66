import ArgumentParser
import BackupCommands

/// `nacre backup`.
struct BackupCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup", abstract: "Back up images to an S3 server or a directory, and restore them.",
        subcommands: BackupSubcommands.all)
}
