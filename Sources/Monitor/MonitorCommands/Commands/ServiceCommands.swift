import Glibc
import Wire

/// The queries and reports of the backup and mirror services.
enum ServiceCommands {
    /// The monitor itself answers reports and beacons. The table has this entry for the check of rights.
    static func report(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure) -> CommandResult {
        CommandResult("")
    }

    /// The services that have work. Hosts ask this, and start a service only then.
    static func neededServices(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure) -> CommandResult {
        CommandResult(view.records.neededServices)
    }
}

extension CommandArguments {
    /// Decodes the input file. The error shows no part of it, since it may have secrets.
    func record<Record: Report>(_ type: Record.Type) throws(CommandFailure) -> Record {
        guard let record = try? Record(json: input) else {
            throw CommandFailure(EINVAL, "the input cannot be read: are the program and the monitor of one version?")
        }
        return record
    }
}
