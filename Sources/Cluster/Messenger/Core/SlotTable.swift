/// A slot of a `SlotTable`, and the generation of its use.
package struct SlotKey: Hashable, Sendable {
    package var index: UInt32
    package var generation: UInt32
}

/// Objects that are found by a small number, without hashing. The key of a removed object finds nothing, even when its
/// slot is reused.
package struct SlotTable<Element: AnyObject> {
    private var slots: [(generation: UInt32, element: Element?)] = []
    private var free: [UInt32] = []
    package private(set) var count = 0

    /// Inserts what `make` returns for its key.
    package mutating func insert(_ make: (SlotKey) -> Element) -> Element {
        count += 1
        if let index = free.popLast() {
            let key = SlotKey(index: index, generation: slots[Int(index)].generation)
            let element = make(key)
            slots[Int(index)].element = element
            return element
        }
        let key = SlotKey(index: UInt32(slots.count), generation: 1)
        let element = make(key)
        slots.append((1, element))
        return element
    }

    package subscript(key: SlotKey) -> Element? {
        let index = Int(key.index)
        guard index < slots.count, slots[index].generation == key.generation else { return nil }
        return slots[index].element
    }

    /// Removes the element with this key; does nothing if it is already gone.
    package mutating func remove(_ key: SlotKey) {
        let index = Int(key.index)
        guard index < slots.count, slots[index].generation == key.generation, slots[index].element != nil else {
            return
        }
        slots[index].element = nil
        count -= 1
        // A slot whose generations are used up stays empty, so that no key is ever reused.
        guard key.generation < .max else { return }
        slots[index].generation += 1
        free.append(key.index)
    }

    /// All elements, in slot order.
    package var all: [Element] { slots.compactMap { $0.element } }
}
