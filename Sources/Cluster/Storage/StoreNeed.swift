/// The state that a store must have cached to serve an operation without waiting for its disk. For a clone, this
/// includes the record of its head.
public enum StoreNeed: Sendable {
    /// Whether the object exists, its size and its attributes.
    case record(ObjectID)
    /// The object's record, and which parts of a range hold data.
    case extents(ObjectID, offset: UInt64, length: UInt64)
    /// Everything that a write of this range reads.
    case write(ObjectID, offset: UInt64, length: UInt64)
    /// Everything that these operations read when they are applied, except omaps.
    case operations([Transaction.Operation])
    /// Like `operations`, for data that recovery writes. If its pool is compressed, it is compressed beforehand.
    case recovery([Transaction.Operation])
}
