/// What a store must have in memory to do something without waiting for its disk. A need for a clone includes the record
/// of its head.
public enum StoreNeed: Sendable {
    /// Whether the object exists, its size and its attributes.
    case record(ObjectID)
    /// The same, and which parts of a range hold data.
    case extents(ObjectID, offset: UInt64, length: UInt64)
    /// Everything that a write of this range reads.
    case write(ObjectID, offset: UInt64, length: UInt64)
    /// Everything that these operations read when they are applied, except omaps.
    case operations([Transaction.Operation])
}
