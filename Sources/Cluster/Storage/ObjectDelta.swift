/// How an object differs from another version, with which it shares blocks in the store.
public struct ObjectDelta: Equatable, Sendable {
    public var base: ObjectID
    /// The ranges in which the two have neither the same block nor both a hole, in order. They end at the object's size.
    public var differences: [Range<UInt64>]

    public init(base: ObjectID, differences: [Range<UInt64>]) { (self.base, self.differences) = (base, differences) }
}
