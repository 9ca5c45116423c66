import Authentication
import ClusterMap
import Glibc
import Protocol
import Wire

/// Finds the connected clients that a change cuts off. Capabilities name pools, so a key does not follow its data.
enum ClientAccess {
    private static let mostNames = 5

    /// Answers an `AccessQuery`. Clients without a key may do everything.
    struct Query: ReportHandler {
        var input = CommandInput()

        func reply(_ view: ClusterView) throws(CommandFailure) -> [AccessQuery.Client] {
            guard let query = try? AccessQuery(json: input.bytes) else {
                throw CommandFailure(EINVAL, "the query of clients' access cannot be read")
            }
            let names = Set(query.clients)
            return view.clientsWithKeys().filter { client in
                guard names.contains(client.name) else { return false }
                let capabilities = view.records.capabilities(ofEntity: client.entity)
                func rights(on object: AccessQuery.Object) -> OSDRights {
                    guard let pool = view.map.pools[PoolID(object.pool)] else { return [] }
                    let prefix = object.namespace.isEmpty ? [] : object.namespace.utf8 + [ObjectName.namespaceSeparator]
                    let all: OSDRights = [.read, .write]
                    return all.subtracting(
                        capabilities.rights(in: pool.name, for: pool.application).missing(
                            all, on: prefix + object.name.utf8))
                }
                return query.future.contains { !rights(on: $0).isSuperset(of: rights(on: query.present)) }
            }
        }
    }

    /// A clause for each key of connected clients that may do less in a pool after a command.
    static func warnings(after: MapDraft, before: MapDraft, _ view: ClusterView) -> [String] {
        guard after.changes != before.changes else { return [] }
        let pools = before.map.poolsInOrder.compactMap { old in after.map.pools[old.id].map { (old: old, new: $0) } }
            .filter { !$0.old.isKept && !$0.new.isKept }
        let changed = pools.filter { ($0.old.name, $0.old.application) != ($0.new.name, $0.new.application) }
        return Dictionary(grouping: view.clientsWithKeys(), by: \.entity).sorted { $0.key < $1.key }.compactMap {
            entity, clients in
            let words = [before, after].map { draft in EntityName(entity).flatMap(draft.records.entity)?.capabilities }
            let candidates = words[0] == words[1] ? changed : pools
            guard !candidates.isEmpty else { return nil }
            let (had, has) = (
                before.records.capabilities(ofEntity: entity), after.records.capabilities(ofEntity: entity)
            )
            let lost = candidates.filter { old, new in
                let (was, now) = (
                    had.rights(in: old.name, for: old.application), has.rights(in: new.name, for: new.application)
                )
                return was.mayWriteAnyObject && !now.mayWriteAnyObject || was.mayReadAnyObject && !now.mayReadAnyObject
            }
            guard !lost.isEmpty else { return nil }
            return "\(entity) loses access to \(list(lost.map { "pool '\($0.new.name)'" })), and is in use by "
                + list(clients.map { Text.short($0.name) }) + ": `nacre auth caps` changes what a key may do"
        }
    }

    private static func list(_ names: [String]) -> String {
        names.prefix(mostNames).joined(separator: ", ")
            + (names.count > mostNames ? " and \(names.count - mostNames) more" : "")
    }
}
