import Wire

/// A change by a user of the dashboard, for the audit log. Monitors see no changes of images by themselves.
package struct AuditEntry: Report, Hashable, Sendable {
    /// The command that takes the entry as its input.
    package static let words = ["dashboard", "audit"]

    package var user: String
    package var entity: String
    /// Where the user's request came from.
    package var address: String
    /// The users of this pool and namespace see the line, so it must name nothing outside them.
    package var pool: Name?
    package var namespace: Name?
    package var command: String
    package var outcome: String
    package var isFailure: Bool

    package init(
        user: String, entity: String, address: String, pool: Name? = nil, namespace: Name? = nil, command: String,
        outcome: String, isFailure: Bool = false
    ) {
        (self.user, self.entity, self.address) = (user, entity, address)
        (self.pool, self.namespace) = (pool, namespace)
        (self.command, self.outcome, self.isFailure) = (command, outcome, isFailure)
    }
}
