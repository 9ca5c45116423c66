import Authentication
import ClusterMap
import Protocol
import Wire

/// Checks whether images need a pool. A monitor knows nothing of images, so this runs as a client of its cluster.
package struct PoolInspector {
    /// Calls back later, on the monitor's event loop: with the reason why the pool must stay, or with nil.
    package var inspect: (_ pool: Name, _ key: Keyring.Entry?, _ done: @escaping (CommandFailure?) -> Void) -> Void

    package init(_ inspect: @escaping (Name, Keyring.Entry?, @escaping (CommandFailure?) -> Void) -> Void) {
        self.inspect = inspect
    }
}

extension MonitorCore {
    /// Queues a command that may change the map. A pool deletion first waits for the inspection, regardless of its
    /// sender.
    func submitAfterInspection(_ request: CommandRequest, from session: SessionID) {
        guard let inspector = process.poolInspector, !map.osds.isEmpty,
            let name = PoolInspection.pool(CommandTable.fullCommand(request.words), request.arguments),
            let pool = map.pool(named: name)
        else { return submitChange(request, from: session) }
        // Use an OSD's key: unlike the sender, OSDs may read every pool.
        let key = map.osdsInOrder.lazy.compactMap { [records] in records.entity(.osd($0.id.rawValue)) }.first
        // The name may belong to another pool by the end of the inspection.
        var inspected = request
        inspected.arguments["poolid"] = request.arguments["poolid"] ?? "\(pool.id.rawValue)"
        inspector.inspect(name, key) { [weak self] denial in
            guard let self else { return }
            guard let denial else { return submitChange(inspected, from: session) }
            let reply = CommandReply(
                number: request.number, errno: denial.errno, message: Text.truncated(denial.message))
            process.send(.commandReply(reply), to: session)
        }
    }
}
