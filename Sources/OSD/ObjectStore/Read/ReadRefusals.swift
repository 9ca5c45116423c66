/// Reads that the device hung in and then refused.
struct ReadRefusals {
    /// For each such read, the places that it wanted. At least one of them cannot be read.
    private var places: [Set<UInt64>] = []
    /// True after the first hang: reads no longer span places that they do not want.
    private(set) var hasHung = false

    var isEmpty: Bool { places.isEmpty }

    mutating func noteHang() { hasHung = true }

    /// A read of these places was refused again.
    mutating func add(_ refused: Set<UInt64>) {
        if places.count == StoreLimits.refusedReads { places.removeFirst() }
        places.append(refused)
    }

    /// Whether the device would hang again. It is not known which places of a read are bad, so this holds only for a
    /// read that wants all of them.
    func contain(_ wanted: Set<UInt64>) -> Bool { places.contains { $0.isSubset(of: wanted) } }

    /// The place is overwritten or freed.
    mutating func forget(_ place: UInt64) {
        if !places.isEmpty { places.removeAll { $0.contains(place) } }
    }
}
