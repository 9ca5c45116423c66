import ClusterMap
import Consensus
import KeyValueStore
import MapArchive
import Wire

extension MapLog {
    /// Appends the epochs of a rebuild to a log that has only the first map. They are durable when this returns.
    package func append(_ rebuild: MonitorRebuild) throws {
        var (map, entries) = (try newestMap(), [MapLogEntry]())
        while let entry = try rebuild.entry(after: map) {
            map = entry.map
            entries.append(entry)
            guard entries.count == MonitorBounds.epochsBetweenFullMaps || map.epoch == rebuild.generation.epoch else {
                continue
            }
            try store.write([prepare(entries).batch], .durable)
            markDurable(map.epoch)
            entries = []
            while let drop = try prepareDrop() { try store.write([drop.batch], .durable) }
        }
        var batch = KeyBatchWriter()
        QuorumRecords.putIdentity(MemberID(rebuild.inputs.monitor.number), isJoining: false, into: &batch)
        try store.write([batch.finish()], .durable)
    }
}
