/// Virtual time: events in order of their time, or of their insertion if times are equal.
struct EventQueue<Event> {
    private struct Item {
        var time: UInt64
        var number: UInt64
        var event: Event

        func isBefore(_ other: Item) -> Bool { (time, number) < (other.time, other.number) }
    }

    /// A heap: no item is before its parent.
    private var items: [Item] = []
    private var number: UInt64 = 0
    /// Microseconds.
    private(set) var now: UInt64 = 0

    mutating func after(_ microseconds: UInt64, _ event: Event) {
        number += 1
        items.append(Item(time: now + microseconds, number: number, event: event))
        var index = items.count - 1
        while index > 0, items[index].isBefore(items[(index - 1) / 2]) {
            items.swapAt(index, (index - 1) / 2)
            index = (index - 1) / 2
        }
    }

    mutating func next() -> Event? {
        guard let first = items.first else { return nil }
        now = first.time
        let last = items.removeLast()
        guard !items.isEmpty else { return first.event }
        items[0] = last
        var index = 0
        while true {
            var least = index
            for child in [2 * index + 1, 2 * index + 2] where child < items.count && items[child].isBefore(items[least])
            {
                least = child
            }
            guard least != index else { return first.event }
            items.swapAt(index, least)
            index = least
        }
    }
}

/// A seeded random number generator (SplitMix64).
struct SeededGenerator: RandomNumberGenerator {
    private var state: UInt64
    init(seed: UInt64) { state = seed &* 0x9e37_79b9_7f4a_7c15 ^ 0x1234_5678 }

    mutating func next() -> UInt64 {
        state &+= 0x9e37_79b9_7f4a_7c15
        var mixed = state
        mixed = (mixed ^ mixed >> 30) &* 0xbf58_476d_1ce4_e5b9
        mixed = (mixed ^ mixed >> 27) &* 0x94d0_49bb_1331_11eb
        return mixed ^ mixed >> 31
    }

    mutating func chance(_ one: Int, in many: Int) -> Bool { Int(next() % UInt64(many)) < one }
}
