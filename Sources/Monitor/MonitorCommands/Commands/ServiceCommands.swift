import Glibc
import Wire

/// The queries and reports of the backup and mirror services.
enum ServiceCommands {
    /// A placeholder: the monitor core answers reports and beacons itself. The command table needs this entry for the
    /// permission check.
    static func report(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure) -> CommandResult {
        CommandResult("")
    }

    /// The services that have work. Hosts query this list, and start only the services on it.
    static func neededServices(_ view: ClusterView, _ arguments: CommandArguments) throws(CommandFailure)
        -> CommandResult
    {
        CommandResult(view.records.neededServices)
    }
}

extension CommandArguments {
    /// Decodes the input file. The error shows no part of it, since it may have secrets.
    func decodeInput<Record: Report>(_ type: Record.Type) throws(CommandFailure) -> Record {
        guard let record = try? Record(json: input) else {
            throw CommandFailure(EINVAL, "the input cannot be read: are the program and the monitor of one version?")
        }
        return record
    }
}
