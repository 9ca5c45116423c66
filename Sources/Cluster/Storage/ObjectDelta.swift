/// How an object differs from another version, with which it shares blocks in the store.
public struct ObjectDelta: Equatable, Sendable {
    public var base: ObjectID
    /// The ranges in which the two versions differ, in order and clipped to the object's size. Shared blocks and common
    /// holes count as equal.
    public var differences: [Range<UInt64>]

    public init(base: ObjectID, differences: [Range<UInt64>]) { (self.base, self.differences) = (base, differences) }
}
