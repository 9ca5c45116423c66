import ObjectStore
import PlacementGroup
import Protocol
import Storage
import Wire

/// The PGs that have a step of background work to run, such as a scrub. This work runs in short steps, so that no turn
/// of the event loop takes long.
struct ScrubSteps {
    /// PGs that continue in the next turn, because writes may wait for them.
    private var urgent: [PGSlot] = []
    /// PGs that nothing waits for. If clients are busy, they continue at the next tick.
    private var deferrable: [PGSlot] = []

    var isEmpty: Bool { urgent.isEmpty && deferrable.isEmpty }

    mutating func add(_ pg: PGSlot, isUrgent: Bool) {
        if isUrgent, !urgent.contains(pg) { urgent.append(pg) }
        if !isUrgent, !deferrable.contains(pg) { deferrable.append(pg) }
    }

    /// The urgent steps, or all.
    mutating func take(all: Bool) -> [PGSlot] {
        let first = exchange(&urgent, with: [])
        return all ? first + exchange(&deferrable, with: []).filter { !first.contains($0) } : first
    }
}

/// Scrubs, alongside the OSD's other work.
extension OSDCore {
    public func recovered(bytes: UInt64) {
        recovered.objects += 1
        recovered.bytes &+= bytes
    }

    public func requestScrubStep(for pg: PGSlot, isUrgent: Bool) {
        scrubSteps.add(pg, isUrgent: isUrgent)
        if isUrgent || !reservations.isBusy { environment.requestTurn() }
    }

    /// Called at the end of a turn, and with every tick.
    func runScrubSteps(all: Bool) { for slot in scrubSteps.take(all: all) { hosted[slot]?.scrubMayResume() } }

    public func checkIndex(of object: ObjectID) {
        guard readOrStop({ () throws(StoreError) in try environment.store.repairIndex(of: object) }) == true else {
            return
        }
        repairs += 1
        environment.warn("\(id): its index lacked \(object), which is repaired: make a full backup of that image")
    }
}
