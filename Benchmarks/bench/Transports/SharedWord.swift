import Synchronization

/// A number that two programs change; each sees the other's changes in order.
struct SharedWord {
    private let address: UnsafeMutablePointer<Atomic<UInt16>>

    init(_ address: UnsafeMutableRawPointer) { self.address = address.assumingMemoryBound(to: Atomic<UInt16>.self) }

    func load() -> UInt16 { address.pointee.load(ordering: .sequentiallyConsistent) }
    func store(_ value: UInt16) { address.pointee.store(value, ordering: .sequentiallyConsistent) }
}
