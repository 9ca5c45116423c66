/// Which units of the data region are free.
///
/// Each search continues where the last one ended. So data that is written together is stored together, and recently
/// freed units are reused late.
struct UnitMap {
    private var words: [UInt64] = []
    private(set) var count = 0
    private(set) var free = 0
    private var cursor = 0

    /// Units in use.
    var used: Int { count - free }
    var memoryBytes: Int { words.memoryBytes }

    /// Adds free units up to `total`.
    mutating func grow(to total: Int) {
        precondition(total >= count, "\(total) units, there are \(count)")
        words.append(contentsOf: repeatElement(0, count: (total + 63) / 64 - words.count))
        for unit in count..<total { words[unit >> 6] |= 1 << UInt64(unit & 63) }
        free += total - count
        count = total
    }

    func isFree(_ unit: UInt32) -> Bool { words[Int(unit) >> 6] & (1 << UInt64(unit & 63)) != 0 }

    /// Claims a given unit. False when it does not exist or is taken.
    mutating func claim(_ unit: UInt32) -> Bool {
        guard Int(unit) < count, isFree(unit) else { return false }
        words[Int(unit) >> 6] &= ~(1 << UInt64(unit & 63))
        free -= 1
        return true
    }

    mutating func release(_ unit: UInt32) {
        precondition(Int(unit) < count && !isFree(unit), "unit \(unit) of \(count) is free already")
        words[Int(unit) >> 6] |= 1 << UInt64(unit & 63)
        free += 1
    }

    /// Takes up to `wanted` adjacent units; nil when none is free.
    mutating func allocate(_ wanted: Int) -> (first: UInt32, count: Int)? {
        guard free > 0, let first = nextFree(from: cursor) ?? nextFree(from: 0) else { return nil }
        var taken = 0
        while taken < wanted, first + taken < count, claim(UInt32(first + taken)) { taken += 1 }
        cursor = first + taken
        return (UInt32(first), taken)
    }

    // MARK: - Hole-sized ranges

    private static let rangeLength = StoreLimits.unitsPerHole
    private static let mask = (UInt64(1) << UInt64(rangeLength)) - 1

    /// Takes ranges of units that are completely free, beginning at the end.
    mutating func takeFreeRanges(atMost limit: Int) -> [UInt32] {
        var taken: [UInt32] = []
        for word in words.indices.reversed() where words[word] != 0 {
            for part in (0..<64 / Self.rangeLength).reversed() where taken.count < limit {
                let number = UInt32(word * (64 / Self.rangeLength) + part)
                if claim(hole: number) { taken.append(number) }
            }
            if taken.count == limit { break }
        }
        return taken
    }

    /// Claims a range of units. False when one of them does not exist or is in use.
    mutating func claim(hole: UInt32) -> Bool {
        let first = Int(hole) * Self.rangeLength
        guard first + Self.rangeLength <= count else { return false }
        let bits = Self.mask << UInt64(first & 63)
        guard words[first >> 6] & bits == bits else { return false }
        words[first >> 6] &= ~bits
        free -= Self.rangeLength
        return true
    }

    /// Frees a range of units that was taken.
    mutating func release(hole: UInt32) {
        let first = Int(hole) * Self.rangeLength
        let bits = Self.mask << UInt64(first & 63)
        precondition(words[first >> 6] & bits == 0, "units from \(first) on are free already")
        words[first >> 6] |= bits
        free += Self.rangeLength
    }

    private func nextFree(from start: Int) -> Int? {
        var word = start >> 6
        guard word < words.count else { return nil }
        var bits = words[word] & (UInt64.max << UInt64(start & 63))
        while bits == 0 {
            word += 1
            guard word < words.count else { return nil }
            bits = words[word]
        }
        return word << 6 + bits.trailingZeroBitCount
    }
}
