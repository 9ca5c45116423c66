/// The receivers of open channels, by `RequestToken.owner`.
///
/// A lookup is one access to an array, whose size depends only on how many channels are open at once. An id returns
/// only after all other 32-bit values, so a late reply to a closed channel reaches nobody. No id is 0.
package struct ReceiverTable<Receiver> {
    /// The count is a power of two, and at least half of the slots are empty.
    private var slots: ContiguousArray<(id: UInt32, receiver: Receiver)?> = [nil]
    private var count = 0
    private var lastID: UInt32 = 0

    package init() {}

    package var capacity: Int { slots.count }

    package subscript(id: UInt32) -> Receiver? {
        guard let entry = slots[index(of: id)], entry.id == id else { return nil }
        return entry.receiver
    }

    package mutating func add(_ receiver: Receiver) -> UInt32 {
        count += 1
        if 2 * count > slots.count { grow() }
        repeat { lastID &+= 1 } while lastID == 0 || slots[index(of: lastID)] != nil
        slots[index(of: lastID)] = (lastID, receiver)
        return lastID
    }

    package mutating func remove(_ id: UInt32) {
        guard self[id] != nil else { return }
        count -= 1
        slots[index(of: id)] = nil
    }

    private func index(of id: UInt32) -> Int { Int(id) & (slots.count - 1) }

    /// Ids that had different slots still have different ones.
    private mutating func grow() {
        let former = slots
        slots = ContiguousArray(repeating: nil, count: 2 * former.count)
        for case let entry? in former { slots[index(of: entry.id)] = entry }
    }
}
