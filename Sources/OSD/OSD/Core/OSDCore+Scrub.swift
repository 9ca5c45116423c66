import PlacementGroup
import Protocol
import Wire

/// The PGs that have a step of background work to run, such as a scrub. This work runs in short steps, so that no turn
/// of the event loop takes long.
struct ScrubSteps {
    /// PGs that continue in the next turn, because writes may wait for them.
    var urgent: [PGSlot] = []
    /// PGs that nothing waits for. If clients are busy, they continue at the next tick.
    var deferrable: [PGSlot] = []
}

/// Scrubs, alongside the OSD's other work.
extension OSDCore {
    public func recovered(bytes: UInt64) {
        recovered.objects += 1
        recovered.bytes &+= bytes
    }

    public func requestScrubStep(for pg: PGSlot, isUrgent: Bool) {
        if isUrgent {
            if !scrubSteps.urgent.contains(pg) { scrubSteps.urgent.append(pg) }
        } else if !scrubSteps.deferrable.contains(pg) {
            scrubSteps.deferrable.append(pg)
        }
        if isUrgent || !reservations.isBusy { environment.requestTurn() }
    }

    /// Called at the end of a turn, and with every tick.
    func runScrubSteps(isTick: Bool = false) {
        guard !scrubSteps.urgent.isEmpty || !scrubSteps.deferrable.isEmpty else { return }
        var slots = scrubSteps.urgent
        scrubSteps.urgent.removeAll()
        if isTick || !reservations.isBusy {
            slots += scrubSteps.deferrable.filter { !slots.contains($0) }
            scrubSteps.deferrable.removeAll()
        }
        for slot in slots { hosted[slot]?.scrubMayResume() }
    }
}
