import Protocol
import RADOS
import RBD
import Reports
import Wire

extension Cluster {
    /// The clients of an image whose keys cannot follow its migration, for a message. Nil if there are none.
    func clientsCutOff(byMigrationOf name: Name, in images: Images) async throws -> String? {
        guard let (source, old) = try? await images.store.leading(to: name), let move = old.header.move, move.isOld,
            let (target, new) = try await source.image(at: move.other)
        else { return nil }
        let watchers = try await source.watchers(of: old)
        guard !watchers.isEmpty else { return nil }
        func object(_ name: ObjectName, in store: ImageStore, pool: PoolID? = nil) -> AccessQuery.Object {
            AccessQuery.Object(pool: (pool ?? store.poolID).rawValue, namespace: store.namespace, name: "\(name)")
        }
        let query = AccessQuery(
            clients: watchers.map(\.name), present: object(old.headerObject, in: source),
            future: [
                object(new.headerObject, in: target), object(new.object(at: 0), in: target, pool: new.header.dataPool),
            ])
        let reply = try await command(AccessQuery.command.split(separator: " ").map(String.init), input: query.json())
        // Monitors of earlier releases do not know the command.
        guard reply.errno != Errno.invalid else { return nil }
        guard reply.errno == 0 else { throw RBDError(errno: reply.errno, reply.message) }
        var descriptions: [String] = []
        for client in try [AccessQuery.Client](json: reply.output) {
            let own = watchers.filter { $0.name == client.name }
            descriptions.append(
                "\(await ImageClients(source).describeWatchers(own, ofHeader: old.id, old.name)), with the key \(client.entity)"
            )
        }
        return descriptions.isEmpty ? nil : descriptions.joined(separator: "; ")
    }
}
