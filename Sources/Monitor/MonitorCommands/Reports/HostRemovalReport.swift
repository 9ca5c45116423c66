/// The progress of a host's removal.
package struct HostRemovalReport: Report, Hashable, Sendable {
    /// The name of the host.
    package var host: String
    /// What must happen before the next step; empty when everything is done.
    package var waiting: [String]
    /// The administrator's entity with its new key, in the step that creates the key.
    package var administrator: EntityReport?
    /// At the end: clients whose keys the host could read, and that have not been changed since.
    package var clients: [String]?
    /// At the end: the commands that replace the other secrets which the host could read.
    package var renewals: [String]?
}
