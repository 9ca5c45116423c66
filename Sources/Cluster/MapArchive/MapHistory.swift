import ClusterMap
import Wire

/// The epochs of a cluster, as far as the archive of one OSD has them.
///
/// Each PG has its true placement in every epoch. So an OSD finds the past intervals, splits and merges of its PGs,
/// however long it was down. Snapshots and the blocklist are true only from the epoch of the head.
package struct MapHistory: Sendable {
    package let head: ArchiveHead
    package let first: OSDMap
    /// Later than the head, if the OSD ended between its writes of the two files.
    package let newest: OSDMap
    private var steps: [Epoch: OSDMap.Increment] = [:]

    /// Reads the files `history` and `newest`. Throws unless the history leads to the head's map.
    package init(history: Bytes, newest file: Bytes) throws(WireError) {
        let (head, values) = (try ArchiveHead(file: file), ArchiveFormat.values(in: history))
        var map = try OSDMap(decoding: values.first ?? .empty)
        guard map.epoch == Epoch(1) else { throw WireError("the history begins with epoch \(map.epoch)") }
        (self.head, first) = (head, map)
        var steps: [Epoch: OSDMap.Increment] = [:]
        for value in values.dropFirst() {
            let step = try OSDMap.Increment(decoding: value)
            steps[step.epoch] = step
        }
        for epoch in Set(steps.keys).union([head.map.epoch]).sorted() where epoch > first.epoch {
            var step = steps[epoch] ?? map.unchanged(as: epoch)
            if epoch == head.map.epoch {
                // Otherwise the head's pools would hide a lost split, and date it wrongly.
                guard map.changed(by: step).placesGroups(as: head.map) else {
                    throw WireError("the history lacks epochs before \(epoch)")
                }
                Self.addUnarchivedState(of: head.map, to: &step)
            }
            (map, steps[epoch]) = (map.changed(by: step), step)
            guard epoch != head.map.epoch || KnownEpoch(map) == KnownEpoch(head.map) else {
                throw WireError("the history does not lead to the map of epoch \(epoch)")
            }
        }
        (self.steps, newest) = (steps, map)
    }

    private static func addUnarchivedState(of head: OSDMap, to step: inout OSDMap.Increment) {
        (step.pools, step.nextPool, step.flags) = (head.poolsInOrder, head.nextPool, head.flags)
        (step.blocklist, step.blockedAddresses) = (head.blocklist, head.blockedAddresses)
    }

    /// The increment after a map of this history. Epochs after `newest` are lost, so their increments are empty. The
    /// caller sets the checksum.
    package func increment(after map: OSDMap) -> OSDMap.Increment {
        let epoch = map.epoch.next
        return steps[epoch] ?? (epoch > newest.epoch ? OSDMap.Increment(epoch: epoch) : map.unchanged(as: epoch))
    }

    /// Whether this history is of later monitors than the other one, or reaches further.
    package func isNewer(than other: MapHistory) -> Bool {
        (head.generation?.epoch ?? .none, newest.epoch) > (other.head.generation?.epoch ?? .none, other.newest.epoch)
    }
}
