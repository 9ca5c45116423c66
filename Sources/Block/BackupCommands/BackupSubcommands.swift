import ArgumentParser
import CommandSupport

/// The commands of `nacre backup`, apart from the one that runs the service.
package enum BackupSubcommands {
    package static let all: [any ParsableCommand.Type] = [
        CreateCommand.self, ListCommand.self, RestoreCommand.self, ExportCommand.self, VerifyCommand.self,
        RemoveCommand.self, BackupTargetCommand.self, BackupScheduleCommand.self,
    ]
}

/// A command whose errors keep their errno, whichever module throws them.
protocol BackupSubcommand: AsyncParsableCommand {
    func perform() async throws
}

extension BackupSubcommand {
    func run() async throws {
        do { try await perform() } catch { throw CommandError(error) }
    }
}
