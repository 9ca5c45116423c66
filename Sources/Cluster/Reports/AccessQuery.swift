import Wire

/// Asks the monitors which clients of an object could not use the objects that replace it. The reply is `[Client]`.
package struct AccessQuery: Report, Sendable {
    package static let command = "client access"

    package struct Object: Codable, Sendable {
        package var pool: Int64
        package var namespace: Name
        package var name: String

        package init(pool: Int64, namespace: Name, name: String) {
            (self.pool, self.namespace, self.name) = (pool, namespace, name)
        }
    }

    package struct Client: Report, Hashable, Sendable {
        /// The client's name, as its watch shows it.
        package var name: String
        /// The entity of its key.
        package var entity: String

        package init(name: String, entity: String) { (self.name, self.entity) = (name, entity) }
    }

    package var clients: [String]
    package var present: Object
    package var future: [Object]

    package init(clients: [String], present: Object, future: [Object]) {
        (self.clients, self.present, self.future) = (clients, present, future)
    }
}
