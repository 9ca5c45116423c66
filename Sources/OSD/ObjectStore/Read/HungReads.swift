/// Reads that hung and then failed.
struct HungReads {
    /// For each such read, the addresses that it requested. At least one of them cannot be read.
    private var addresses: [Set<UInt64>] = []
    /// True after the first hang: reads no longer span addresses that they do not need.
    private(set) var hasHung = false

    var isEmpty: Bool { addresses.isEmpty }

    mutating func recordHang() { hasHung = true }

    /// A read of these addresses has failed again.
    mutating func add(_ blocks: Set<UInt64>) {
        if addresses.count == StoreLimits.maxRememberedHungReads { addresses.removeFirst() }
        addresses.append(blocks)
    }

    /// Whether the device would hang again. It is not known which addresses of a read are bad, so this holds only for a
    /// read that covers all of them.
    func wouldHang(_ wanted: Set<UInt64>) -> Bool { addresses.contains { $0.isSubset(of: wanted) } }

    /// The address is overwritten or freed.
    mutating func invalidate(_ address: UInt64) {
        if !addresses.isEmpty { addresses.removeAll { $0.contains(address) } }
    }
}
