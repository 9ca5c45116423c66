import Synchronization

/// The location of a queue, in addresses of the front end.
package struct RingAddresses: Hashable, Sendable {
    package var descriptors: UInt64
    package var used: UInt64
    package var available: UInt64
    /// Entries of the table and of both rings, a power of two.
    package var count: UInt16
    /// How many chains have been taken, in a counter that wraps.
    package var taken: UInt16

    package init(descriptors: UInt64, used: UInt64, available: UInt64, count: UInt16, taken: UInt16 = 0) {
        (self.descriptors, self.used, self.available) = (descriptors, used, available)
        (self.count, self.taken) = (count, taken)
    }
}

/// A split virtqueue in shared memory: a table of descriptors, the chains that the driver has made available, and those that the
/// device has used ("Split Virtqueues" of the virtio specification, version 1).
struct SplitRing {
    let count: UInt16
    let descriptors: UnsafeMutableRawPointer
    private let available: UnsafeMutableRawPointer
    private let used: UnsafeMutableRawPointer
    /// The number of chains taken, and the number completed. Both counters wrap.
    var taken: UInt16
    private(set) var usedCount: UInt16

    /// Nil when the memory does not contain the ring.
    init?(_ addresses: RingAddresses, in memory: GuestMemory) {
        let entries = Int(addresses.count)
        guard addresses.count.nonzeroBitCount == 1, entries <= Limits.maxQueueSize,
            let descriptors = memory.bytes(user: addresses.descriptors, 16 * entries),
            let available = memory.bytes(user: addresses.available, 6 + 2 * entries),
            let used = memory.bytes(user: addresses.used, 6 + 8 * entries),
            Int(bitPattern: descriptors) % 16 == 0, Int(bitPattern: available) % 2 == 0, Int(bitPattern: used) % 4 == 0
        else { return nil }
        (count, taken) = (addresses.count, addresses.taken)
        (self.descriptors, self.available, self.used) = (descriptors, available, used)
        usedCount = (used + 2).load(as: UInt16.self)
    }

    /// Chains that wait to be taken. More than `count` if the driver is faulty.
    var waiting: UInt16 { atomicUInt16(available + 2).pointee.load(ordering: .acquiring) &- taken }

    /// Takes the next available chain, and returns its first descriptor. A chain must be waiting.
    mutating func popAvailable() -> UInt16 {
        let head = (available + 4 + 2 * Int(taken & (count - 1))).load(as: UInt16.self)
        taken &+= 1
        return head
    }

    /// Completes a chain into which `written` bytes were written.
    mutating func pushUsed(_ head: UInt16, written: UInt32) {
        let entry = used + 4 + 8 * Int(usedCount & (count - 1))
        entry.storeBytes(of: UInt32(head), as: UInt32.self)
        (entry + 4).storeBytes(of: written, as: UInt32.self)
        usedCount &+= 1
        atomicUInt16(used + 2).pointee.store(usedCount, ordering: .releasing)
    }

    /// Sets whether the driver should notify the device when it has made more chains available. After enabling this,
    /// check `waiting` again.
    func setKicksEnabled(_ wanted: Bool) {
        atomicUInt16(used).pointee.store(wanted ? 0 : 1, ordering: .relaxed)
        if wanted { atomicMemoryFence(ordering: .sequentiallyConsistent) }
    }

    /// Whether the driver wants to be notified of completed chains.
    var wantsCalls: Bool {
        atomicMemoryFence(ordering: .sequentiallyConsistent)
        return atomicUInt16(available).pointee.load(ordering: .relaxed) & 1 == 0
    }
}

/// A 16-bit number in shared memory; the address must be aligned.
func atomicUInt16(_ address: UnsafeMutableRawPointer) -> UnsafeMutablePointer<Atomic<UInt16>> {
    address.assumingMemoryBound(to: Atomic<UInt16>.self)
}

/// An entry of a table of descriptors, read once.
struct Descriptor {
    let address: UInt64
    let length: UInt32
    let next: UInt16
    private let flags: UInt16

    var hasNextDescriptor: Bool { flags & 1 != 0 }
    /// True if the buffer is device-writable.
    var isDeviceWritable: Bool { flags & 2 != 0 }
    /// True for an indirect descriptor, which refers to a separate table.
    var isIndirect: Bool { flags & 4 != 0 }

    init(at entry: UnsafeRawPointer) {
        address = entry.load(as: UInt64.self)
        let rest = entry.load(fromByteOffset: 8, as: UInt64.self)
        length = UInt32(truncatingIfNeeded: rest)
        flags = UInt16(truncatingIfNeeded: rest >> 32)
        next = UInt16(truncatingIfNeeded: rest >> 48)
    }
}
