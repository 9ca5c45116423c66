import Glibc
import Wire

/// The queries and reports of the backup and mirror services.
enum ServiceCommands {
    /// A placeholder: the monitor core answers reports and beacons itself. The command table needs this entry for the
    /// permission check.
    struct Placeholder: QueryHandler {
        func answer(_ view: ClusterView) -> CommandResult { "" }
    }

    /// The services that have work. Hosts query this list, and start only the services on it.
    struct ListNeeded: ReportHandler {
        func reply(_ view: ClusterView) -> [ServiceReport.Service] { view.records.neededServices }
    }
}
