extension ObjectOperation {
    /// The last steps of a write that may exceed its pool's quota, and use the space that full OSDs keep for recovery.
    /// Its sender limits the amount. An OSD that does not know this refuses the write like any other.
    package static let usingReserve: [ObjectOperation] = [.tryWhenFull, .tryWhenFull]
}

extension OperationRequest {
    /// See `ObjectOperation.usingReserve`.
    package var usesReserve: Bool {
        dialect == nil && steps.suffix(ObjectOperation.usingReserve.count).elementsEqual(ObjectOperation.usingReserve)
    }
}
