/// How many objects are in a part of a range, and how large they are.
public struct ObjectCount: Hashable, Sendable {
    /// Their number.
    public var objects = 0
    /// The sum of their sizes.
    public var bytes: UInt64 = 0
    /// The last of them, to continue after it; nil when the range is done.
    public var last: ObjectID?

    /// An empty count, with nothing left to count.
    public init() {}
}
