import PlacementGroup
import Wire

/// The PGs that an OSD hosts. A PG is hosted if it is mapped to the OSD, has data there, or was just queried by a peer.
struct HostedPGs<Host: PGHost> {
    typealias PG = PlacementGroup<Host>

    /// All hosted PGs in the order they were added, including those that have left the map but still have data.
    private(set) var all: [PG] = []
    private var names: [PGID: PG] = [:]
    /// Slots are never reused, so a late event for a removed PG finds no PG.
    private var slots: [PG?] = []

    /// The PGs that are in the map.
    var current: Dictionary<PGID, PG>.Values { names.values }
    /// The IDs of the PGs that are in the map.
    var ids: Dictionary<PGID, PG>.Keys { names.keys }

    subscript(id: PGID) -> PG? { names[id] }

    subscript(slot: PGSlot) -> PG? { slots[Int(slot.index)] }

    /// The slot that the next PG gets.
    var nextSlot: PGSlot { PGSlot(index: UInt32(slots.count)) }

    mutating func append(_ pg: PG) {
        precondition(pg.slot == nextSlot && names[pg.id] == nil, "group \(pg.id) comes twice")
        all.append(pg)
        slots.append(pg)
        names[pg.id] = pg
    }

    /// Records that the PG has left the map. It stays hosted until all its data is removed.
    mutating func markRemovedFromMap(_ id: PGID) -> PG? { names.removeValue(forKey: id) }

    /// Stops hosting empty strays. Returns those of them that are still in the map.
    mutating func removeUnneeded() -> [PG] {
        guard all.contains(where: \.isEmptyStray) else { return [] }
        let gone = all.filter(\.isEmptyStray)
        all.removeAll(where: \.isEmptyStray)
        for pg in gone { slots[Int(pg.slot.index)] = nil }
        return gone.filter { pg in
            guard names[pg.id] === pg else { return false }
            names[pg.id] = nil
            return true
        }
    }
}
