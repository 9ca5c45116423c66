import ClusterMap
import Wire

/// Decides what an OSD stores of the maps that it receives, and when. A state machine without I/O.
///
/// An OSD gets the whole history at each start, so it replaces its archive then. It takes the first update only once
/// it is up. Before that, the monitors may be an older copy with another history, which must not replace the true one.
package struct MapRecorder {
    package struct Update: Sendable {
        /// The frames to append to the history. Those of the first update replace it.
        package var frames: [Bytes]
        package var head: ArchiveHead
    }

    /// The head that an earlier process has stored, until the monitors' history has reached its epoch.
    private var former: ArchiveHead?
    private var map: OSDMap?
    private var frames: [Bytes] = []
    private var lastLayoutChange = Epoch.none
    /// The first of the lost epochs that are being received.
    private var lostSince: Epoch?
    private var lastUpdate: (epoch: Epoch, seconds: UInt64)?

    package init(former: ArchiveHead?) { self.former = former }

    /// Records the next map of monitors of this generation. Returns false if they were rebuilt from maps that do not
    /// account for this OSD's data. The OSD must then stop before it applies the map.
    package mutating func record(
        _ next: OSDMap, _ increment: OSDMap.Increment?, from generation: MonitorGeneration?
    ) -> Bool {
        guard next.epoch > map?.epoch ?? .none else { return true }
        lostSince = increment?.isEmpty == true ? lostSince ?? next.epoch : nil
        guard fitsFormerHead(next, generation) else { return false }
        defer { map = next }
        guard let before = map else {
            frames = [ArchiveFormat.frame(next.encoded)]
            return true
        }
        // A full map skips only epochs that move no PG.
        var step = increment ?? next.unchanged(as: next.epoch)
        let mayMove = step.mayMoveGroups(after: before)
        guard mayMove || step.isEmpty || next.flags != before.flags else { return true }
        if mayMove, next.hasOtherLayout(than: before, changedOSDs: step.changedOSDs) { lastLayoutChange = next.epoch }
        // Only their newest state matters, which is in the head.
        (step.blocklist, step.blockedAddresses, step.monitors) = ([:], [:], nil)
        if next.flags != before.flags { step.flags = next.flags }
        frames.append(ArchiveFormat.frame(step.encoded))
        return true
    }

    private mutating func fitsFormerHead(_ next: OSDMap, _ generation: MonitorGeneration?) -> Bool {
        guard let head = former, let generation, head.generation != generation else { return true }
        guard head.map.epoch < generation.epoch else { return false }
        guard next.epoch >= head.map.epoch else { return true }
        // A rebuilt history has other checksums, so the placement is compared.
        guard lostSince.map({ head.lastLayoutChange < $0 }) ?? next.placesGroups(as: head.map) else { return false }
        former = nil
        return true
    }

    /// True if the archive lacks a change of the layout. It should be on disk before the OSD acts on that change.
    package var isUrgent: Bool { lastLayoutChange > lastUpdate?.epoch ?? .none }

    /// What to store now; nil if nothing is due. There is at most one update in a second, unless it is forced.
    package mutating func takeUpdate(at seconds: UInt64, of generation: MonitorGeneration?, isForced: Bool) -> Update? {
        guard let map, map.supports(.monitorRebuild), map.epoch != lastUpdate?.epoch,
            isForced || seconds != lastUpdate?.seconds
        else { return nil }
        defer { (frames, lastUpdate, former) = ([], (map.epoch, seconds), nil) }
        let head = ArchiveHead(map: map, seconds: seconds, generation: generation, lastLayoutChange: lastLayoutChange)
        return Update(frames: frames, head: head)
    }
}

extension OSDMap {
    /// An increment that changes nothing. It is not empty, because an empty one stands for a lost epoch.
    func unchanged(as epoch: Epoch) -> Increment {
        var increment = Increment(epoch: epoch)
        increment.nextPool = nextPool
        return increment
    }
}
